"""What operators use: the job commands, `quoratectl`, and the log of health checks."""

import asyncio
import queue
import signal
import subprocess
import tomllib
from pathlib import Path

import quorate
from backends import BackendCase, blocking, eventually, on_each_backend
from support import DEADLINE, address, soon, until

#: The 29th of February.
RARELY = "0 0 29 2 *"


class JobCommands(BackendCase):
    @on_each_backend
    async def test_each_command_has_its_effect(self, state):
        async def work(run):
            outcome = asyncio.Future()
            await runs.put((run.due, outcome))
            await outcome

        async def becomes(expected):
            async def states():
                return [job.state for job in await jobs.list()]

            await eventually(states, [expected])
            return await jobs.get("mail")

        runs, jobs = asyncio.Queue(), state.jobs
        offer = asyncio.create_task(state.job("mail", work, cron=RARELY, attempts=1).run())
        await becomes("idle")
        with self.assertLogs("quorate", "INFO") as log:
            await jobs.pause("mail")
            await until(lambda: any("sending a command" in line for line in log.output))
        await becomes("paused")
        await jobs.resume("mail")
        await becomes("idle")

        await jobs.run_now("mail")
        due, outcome = await soon(runs.get())
        outcome.set_exception(LookupError("Größe: 接続 \udcff"))
        given_up = (await becomes("gave_up")).given_up_run
        error = r"LookupError('Größe: 接続 \udcff')"
        self.assertEqual((given_up.due, given_up.error), (due, error))
        await jobs.retry("mail")
        retried, outcome = await soon(runs.get())
        self.assertEqual(retried, due)
        outcome.set_result(None)
        status = await becomes("idle")
        self.assertEqual(status.last_success, status.history[0].ended)

        await jobs.run_now("mail")
        due, outcome = await soon(runs.get())
        self.assertEqual((await jobs.get("mail")).run.due, due)
        await jobs.cancel("mail")
        await until(outcome.cancelled)
        status = await becomes("idle")
        self.assertEqual(status.history[0].outcome, "cancelled")
        self.assertEqual(f"{status.next_due:%m-%d %H}", "02-29 00")

        offer.cancel()
        await becomes("not_offered")
        await jobs.forget("mail")
        with self.assertRaisesRegex(quorate.Failed, 'no job named "mail"'):
            await jobs.get("mail")

    @blocking
    def test_the_blocking_client_has_the_same_commands(self, cluster):
        runs, jobs = queue.Queue(), cluster.jobs
        job = cluster.job("mail", runs.put, every=3600).start()
        runs.get(timeout=DEADLINE)
        jobs.run_now("mail")
        runs.get(timeout=DEADLINE)
        job.stop()
        jobs.pause("mail")
        self.assertTrue(jobs.get("mail").is_paused)
        jobs.resume("mail")
        self.assertEqual([job.is_paused for job in jobs.list()], [False])
        self.assertRaisesRegex(quorate.Failed, "no run to cancel", jobs.cancel, "mail")
        self.assertRaisesRegex(quorate.Failed, "no given-up run", jobs.retry, "mail")
        jobs.forget("mail")
        self.assertEqual(jobs.list(), [])


class Quoratectl(BackendCase):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.api = address()
        self.state = await self.node(api=self.api)
        await self.state.ready(DEADLINE)

    async def quoratectl(self, *arguments):
        """Runs the command as the script does that pip generates."""
        project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())
        module, function = project["project"]["scripts"]["quoratectl"].split(":")
        script = f"import sys, {module}; sys.exit({module}.{function}())"
        return await self.python("-P", "-c", script, "--api", self.api, *arguments)

    async def test_it_has_the_output_and_the_exit_codes_of_the_program(self):
        await self.state.set("product/tee", "grün")
        for arguments, expected in [
            (["kv", "get", "product/tee"], (0, "grün\n")),
            (["kv", "get", "missing"], (1, "")),
            (["nonsense"], (64, "")),
        ]:
            code, output, _ = await (await self.quoratectl(*arguments)).exit()
            self.assertEqual((code, output), expected)

    async def test_it_moves_a_backup_into_postgres_and_exports_one_from_there(self):
        await self.state.set("product/tee", "grün")
        url = self.database()
        there, back = (str(Path(self.directory, name)) for name in ("there", "back"))
        for arguments in [
            ["backup", there],
            ["restore", there, "--into", url],
            ["backup", back, "--from", url],
            ["kv", "export", "--from", back],
        ]:
            code, output, errors = await (await self.quoratectl(*arguments)).exit()
            self.assertEqual(code, 0, errors)
        self.assertEqual(output, '{"key":"product/tee","value":"grün"}\n')

    async def test_it_runs_a_command_under_a_lock_in_any_directory(self):
        Path(self.directory, "quorate.py").write_text("raise SystemExit(99)")
        program = await self.quoratectl("lock", "l", "--", "sh", "-c", "echo held; read _; exit 7")
        self.assertEqual(await program.line(), "held")
        with self.assertRaises(quorate.LockHeld):
            await self.enterAsyncContext(self.state.lock("l", timeout=0))
        program.go()
        self.assertEqual((await program.exit())[0], 7)
        await self.enterAsyncContext(self.state.lock("l", timeout=0))

    async def test_ctrl_c_ends_a_command_that_is_waiting(self):
        program = await self.quoratectl("events", "--watch")
        await program.line()
        code, _, errors = await program.exit(signal.SIGINT)
        self.assertEqual((code, errors), (-signal.SIGINT, ""))


class Checks(BackendCase):
    async def test_any_other_result_fails_with_the_fix_and_without_its_content(self):
        results = [(False, "secret"), {"secret": False}, "secret", [], 1, 0, asyncio.Future()]
        results.append(subprocess.CompletedProcess(["login", "secret"], 1))
        node = await self.node()
        for number, result in enumerate(results):
            node.add_check(f"c{number}", lambda result=result: result, every=0.05)

        def checks():
            return [node.health().components[f"c{number}"] for number in range(len(results))]

        await until(lambda: all(check.status == "unhealthy" for check in checks()))
        await until(lambda: all("return None or True" in check.detail for check in checks()))
        self.assertNotIn("secret", str(node.health()))
