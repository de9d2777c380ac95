"""The contract of jobs, which is the same for async functions, plain ones and the blocking client."""

import asyncio
import contextlib
import dataclasses
import functools
import glob
import inspect
import signal
import time
from urllib.request import Request

import quorate
import quorate.sync
from support import DEADLINE, Case, address, fetch, soon, until

# Each defines `serve(**settings)`, which offers `work` until SIGTERM. `cluster` and `job` are global.
BLOCKING = """
def serve(**settings):
    global cluster, job
    cluster = quorate.sync.connect(bind, timeout=40)
    job = cluster.job(name, work, **settings)
    cluster.serve(job)
"""
ASYNCIO = """
def serve(**settings):
    async def run():
        global cluster, job
        async with quorate.connect(bind, timeout=40) as cluster:
            job = cluster.job(name, work, **settings)
            await cluster.serve(job)
    asyncio.run(run())
"""
KINDS = ("blocking", "plain", "async")


class JobCase(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.server = await self.node(failover=False)

    async def worker(self, kind, source):
        """`source` is async. Without `await` and `async`, it is the same program for threads."""
        source = inspect.cleandoc(source)
        if kind != "async":
            source = source.replace("await asyncio.", "time.").replace("await ", "")
            source = source.replace("async def", "def")
        head = BLOCKING if kind == "blocking" else ASYNCIO
        return await self.program(head + source, bind=self.server.info().address, name=kind)

    async def each_kind(self, check, kinds=KINDS):
        async with asyncio.TaskGroup() as checks:
            for kind in kinds:
                checks.create_task(check(kind))

    async def assert_is_not_repeated(self, name):
        """The next holder would resume an unfinished run before it starts the one that is due."""
        dues = asyncio.Queue()

        async def work(run):
            dues.put_nowait(run.due)

        task = asyncio.create_task(self.server.job(name, work, cron="* * * * * *").run())
        due = await soon(dues.get())
        task.cancel()
        await asyncio.wait([task])
        self.assertGreater(due.timestamp(), await self.server.json.get(name))


class Outcomes(JobCase):
    async def test_p4_sys_exit_ends_the_run_with_its_code_and_not_the_worker(self):
        source = """
            codes = [3, 0]
            async def work(run):
                print(run.key(""))
                if codes:
                    sys.exit(codes.pop(0))
            serve(cron="* * * * * *")"""

        async def check(kind):
            worker = await self.worker(kind, source)
            failed, retried, later = [await worker.line() for _ in range(3)]
            self.assertEqual(failed, retried)
            self.assertNotEqual(retried, later)
            code, _, errors = await worker.exit(signal.SIGTERM)
            self.assertEqual((code, errors.count("SystemExit: ")), (0, 1), errors)

        await self.each_kind(check)

    async def test_p4_a_run_is_given_up_after_its_attempts(self):
        source = """
            keys = []
            async def work(run):
                keys.append(run.key(""))
                if keys[-1] == keys[0]:
                    raise ValueError
                print(keys.count(keys[0]))
            serve(cron="* * * * * *", attempts=2)"""

        async def check(kind):
            self.assertEqual(await (await self.worker(kind, source)).line(), "2")

        await self.each_kind(check)

    async def test_p4_no_attempt_is_counted_while_a_cancelled_function_is_still_running(self):
        api = address()
        self.server = await self.node("operated", api=api, failover=False)
        source = """
            def work(run):
                print("called")
                input()
            serve(attempts=1)"""
        worker = await self.worker("blocking", source)
        self.assertEqual(await worker.line(), "called")
        await fetch(Request(f"http://{api}/v1/jobs/blocking/cancel", method="POST"))
        await worker.logs("its function is still running")
        worker.go()
        self.assertEqual(await worker.line(), "called")

    async def test_p4_a_run_that_times_out_is_retried_only_after_its_function_has_ended(self):
        api = address()
        self.server = await self.node("operated", api=api, failover=False)
        source = """
            async def work(run):
                print("began")
                try:
                    await asyncio.sleep(2)
                finally:
                    if name != "async":
                        input()
                    print("ended", run.is_ending, time.monotonic())
            serve(every=3600, timeout=1, takeover=600)"""

        async def check(kind):
            async def retry(run):
                retried.set_result(time.monotonic())

            retried = asyncio.Future()
            worker = await self.worker(kind, source)
            await worker.line()
            other = asyncio.create_task(self.server.job(kind, retry, every=3600).run())
            self.addCleanup(other.cancel)
            if kind != "async":
                async with asyncio.timeout(DEADLINE):
                    while f"job {kind} is stuck" not in await fetch(f"http://{api}/v1/cluster"):
                        await asyncio.sleep(0.1)
                self.assertTrue((await self.server.jobs.get(kind)).is_stuck)
                worker.go()
            _, is_ending, ended = (await worker.line()).split()
            await worker.logs("timed out after 1s")
            await worker.exit(signal.SIGKILL if retried.done() else signal.SIGTERM)
            self.assertEqual(is_ending, "True")
            self.assertGreater(await soon(retried), float(ended))

        await self.each_kind(check)

    async def test_p4_a_run_that_a_shutdown_leaves_behind_is_no_failed_attempt(self):
        source = """
            def work(run):
                print(run.key(""))
                time.sleep(600)
            serve(cron="* * * * * *", attempts=1, finish_within=0, takeover=5)"""
        keys = []
        for _ in range(2):
            worker = await self.worker("blocking", source)
            keys.append(await worker.line())
            await self.succeeds(worker, signal.SIGTERM)
        self.assertEqual(*keys)

    async def test_the_log_names_the_tasks_that_outlive_a_run(self):
        async def poll():
            await asyncio.Event().wait()

        async def work(run):
            self.addCleanup(asyncio.create_task(poll(), name="poller").cancel)
            self.addCleanup(asyncio.create_task(asyncio.sleep(0), name="brief").cancel)

        self.addCleanup(asyncio.create_task(poll(), name="unrelated").cancel)
        with self.assertLogs("quorate", "WARNING") as logs:
            self.addCleanup(asyncio.create_task(self.server.job("j", work, every=600).run()).cancel)
            [line] = await until(lambda: [it for it in logs.output if "still running" in it])
        self.assertRegex(line, r"a run of 'j' has ended.*`: poller \(\S+\.poll\)$")

    async def test_a_cron_job_may_skip_or_make_up_for_its_missed_runs(self):
        async def days_since_first_due(missed):
            dues = asyncio.Queue()
            job = self.server.job(missed, dues.put, cron=cron, missed=missed)
            self.addCleanup(asyncio.create_task(job.run()).cancel)
            async with asyncio.timeout(DEADLINE):
                while dues.empty():
                    if missed == "skip" and (await self.server.jobs.get(missed)).missed == 3:
                        return None
                    await asyncio.sleep(0.05)
            return (time.time() - dues.get_nowait().due.timestamp()) // 86_400

        libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        if not libraries:
            self.skip_loudly("libfaketime is not installed")
        past = {"LD_PRELOAD": libraries[0], "FAKETIME": "-3d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        source = """
            async def main():
                cluster = quorate.connect(bind, timeout=40)
                jobs = [cluster.job(it, print, cron=cron, missed=it) for it in kinds]
                await cluster.serve(*jobs)"""
        kinds, cron = ["once", "all", "skip"], f"0 {(time.gmtime().tm_hour + 12) % 24} * * *"
        bind = self.server.info().address
        earlier = await self.program(source, past, bind=bind, cron=cron, kinds=kinds)
        async with asyncio.timeout(DEADLINE):
            while sum(job.next_due is not None for job in await self.server.jobs.list()) < 3:
                await asyncio.sleep(0.05)
        await self.succeeds(earlier, signal.SIGTERM)
        self.assertEqual(await asyncio.gather(*map(days_since_first_due, kinds)), [0, 2, None])
        self.assertRaisesRegex(ValueError, "once", self.server.job, "j", print, missed="never")
        self.assertRaisesRegex(ValueError, "cron", self.server.job, "j", print, missed="skip")

    async def test_p4_an_error_after_ends_is_an_interruption_that_is_not_counted(self):
        source = """
            async def work(run):
                print(run.key(""))
                await run.ends()
                raise InterruptedError
            serve(cron="* * * * * *", attempts=1)"""

        async def check(kind):
            keys = []
            for _ in range(2):
                worker = await self.worker(kind, source)
                keys.append(await worker.line())
                self.assertIn("was interrupted", (await worker.exit(signal.SIGTERM))[2])
            self.assertEqual(*keys)

        await self.each_kind(check)

    async def test_p4_sys_exit_in_a_thread_of_a_subtask_ends_only_that_thread(self):
        source = """
            async def work(run):
                exits = [run.in_thread(sys.exit, code) for code in (0, 2)]
                print(await asyncio.gather(*exits, return_exceptions=True))
            serve(every=600)"""
        worker = await self.worker("async", source)
        self.assertRegex(await worker.line(), r"\[None, RuntimeError.*exited with 2")
        await self.succeeds(worker, signal.SIGTERM)

    async def test_p4_the_exit_of_a_signal_handler_is_no_success_and_ends_the_process(self):
        source = """
            import functools, signal
            def deletes(number, frame):
                del number, frame
                sys.exit(0)
            class Once:
                def __call__(self, number, frame):
                    del frame
                    signal.signal(number, signal.SIG_DFL)
                    sys.exit(0)
            async def work(run):
                print(run.due)
                signal.raise_signal(signal.SIGTERM)
            async def main():
                signal.signal(signal.SIGTERM, eval(handler))
                async with quorate.connect(bind, timeout=40) as cluster:
                    await cluster.job(handler, work, cron="* * * * * *").run()"""
        for handler in [
            "lambda *_: sys.exit(0)",
            "lambda number, frame: sys.exit()",
            "deletes",
            "functools.partial(Once())",
        ]:
            dues = []
            for _ in range(2):
                worker = await self.program(source, bind=self.server.info().address, handler=handler)
                dues.append(await self.succeeds(worker))
            self.assertEqual(dues[0], dues[1], "the second process resumes the run")

    async def test_p4_a_function_whose_body_would_run_later_is_refused(self):
        def generator(run=None):
            yield

        async def async_generator(run=None):
            yield

        async def coroutine():
            pass

        locked = quorate.sync.connect(self.server.info().address).lock("l")
        for function in (generator, async_generator):
            self.assertRaisesRegex(TypeError, "yield", self.server.job, "j", function)
            self.assertRaisesRegex(TypeError, "yield", self.server.add_check, "c", function)
            self.assertRaisesRegex(TypeError, "yield", locked, function)
        self.assertRaisesRegex(TypeError, "after the release", locked, coroutine)

    async def test_p4_a_stray_cancellation_is_a_failure(self):
        async def work(run):
            raise asyncio.CancelledError

        with self.assertLogs("quorate", "WARNING") as logs:
            task = asyncio.create_task(self.server.job("j", work).run())
            await until(lambda: any("will be retried" in line for line in logs.output))
        task.cancel()
        self.assertRegex("".join(logs.output), "(?s)'j' failed.*CancelledError")


def decorated(function, finish=lambda result: result):
    return functools.wraps(function)(lambda *arguments: finish(function(*arguments)))


def numbers():
    yield 1


class HiddenBodies(JobCase):
    async def test_p4_a_run_fails_if_it_only_creates_a_generator(self):
        source = """
            async def steps(run):
                yield
            async def work(run):
                return steps(run)
            serve(every=600)"""

        async def check(kind):
            await (await self.worker(kind, source)).logs("its body has not run")

        await self.each_kind(check)

    async def test_a_check_fails_if_it_only_creates_a_generator(self):
        self.server.add_check("c", decorated(numbers), every=0.02)
        await until(lambda: "its body has not run" in str(self.server.health()))

    async def test_a_check_fails_with_the_coroutine_that_it_returns(self):
        async def ping():
            raise OSError("the database is down")

        async def check():
            return ping()

        self.server.add_check("c", check, every=0.02)
        await until(lambda: "the database is down" in str(self.server.health()))

    async def test_a_plain_check_never_cancels_what_it_returns(self):
        consumer, shared = asyncio.create_task(asyncio.Event().wait()), asyncio.Future()
        self.addCleanup(consumer.cancel)
        for name, result in [("task", consumer), ("future", shared)]:
            calls = []

            def check(calls=calls, result=result):
                calls.append(None)
                return result

            self.server.add_check(name, check, every=0.02, timeout=0.02)
            await until(lambda calls=calls: len(calls) > 1)
            self.assertFalse(result.done(), name)

    async def test_a_locked_function_fails_only_if_its_body_would_run_later(self):
        async def coroutine():
            return [1]

        locked = quorate.sync.connect(self.server.info().address, timeout=DEADLINE).lock(
            "l", timeout=DEADLINE
        )
        for wrong in (decorated(numbers), decorated(coroutine), contextlib.contextmanager(numbers)):
            with self.assertRaises(TypeError):
                await asyncio.to_thread(locked(wrong))
        for right in (
            decorated(numbers, list),
            decorated(coroutine, asyncio.run),
            lambda: (row for row in [1]),
        ):
            self.assertEqual(list(await asyncio.to_thread(locked(right))), [1])


class Arguments(JobCase):
    async def test_a_run_has_its_zone_fenced_keys_and_the_context_of_its_starter(self):
        source = """
            import contextvars
            tenant = contextvars.ContextVar("tenant", default="none")
            def first_request():
                tenant.set("first request")
                quorate.sync.connect(bind, timeout=40).get("k")
            async def work(run):
                await run.state.json.set(name, [run.due.utcoffset().seconds, tenant.get()])
                tenant.set("an earlier run")
                print(await run.state.json.get(name))
            contextvars.Context().run(first_request)
            tenant.set("starter")
            serve(cron="* * * * * *", zone="Asia/Kolkata")"""

        async def check(kind):
            worker = await self.worker(kind, source)
            self.assertEqual([await worker.line() for _ in "12"], ["[19800, 'starter']"] * 2)

        await self.each_kind(check)

    async def test_a_decorator_may_supply_an_argument(self):
        def work(run, session):
            pass

        self.server.job("j", functools.wraps(work)(lambda run: work(run, "session")))
        self.server.job("j", functools.wraps(work)(lambda *given: work(*given, "session")))
        self.assertRaisesRegex(TypeError, "callable as", self.server.job, "j", work)

    async def test_a_method_of_a_plain_run_blocks_in_the_thread_that_it_is_passed_to(self):
        source = """
            async def swap(run):
                print(await asyncio.to_thread(run.state.compare_and_swap, "k", "old", "new"))
            def work(run):
                asyncio.run(swap(run))
            serve(every=600)"""
        self.assertEqual(await (await self.worker("async", source)).line(), "False")

    async def test_a_plain_function_may_wrap_an_async_one(self):
        async def write(run, keys):
            self.assertIsInstance(run, quorate.Run)
            self.assertFalse(await run.ends(0))
            await keys.json.set(run.name, await run.in_thread(int, "7"))
            written.add(run.name)
            await run.ends()

        written = set()
        jobs = [
            self.server.job("returns", lambda run: write(run, run.state)),
            self.server.job("own loop", lambda run: asyncio.run(write(run, run.state))),
        ]
        task = asyncio.create_task(self.server.serve(*jobs))
        await until(lambda: len(written) == 2)
        task.cancel()
        await soon(asyncio.wait([task]))
        self.assertEqual(await self.server.json.list(), dict.fromkeys(written, 7))


class Shutdown(JobCase):
    async def test_p7_the_exit_finishes_a_run_that_uses_pools_once(self):
        source = """
            def work(run):
                run.state.json.set(name, run.due.timestamp())
                began.set()
                run.ends()
                time.sleep(0.5)
                from concurrent import futures
                for kind in (futures.ThreadPoolExecutor, futures.ProcessPoolExecutor):
                    with kind(1) as pool:
                        print(pool.submit(abs, -1).result())
            began = threading.Event()
            if name == "blocking":
                quorate.sync.connect(bind, timeout=40).job(name, work, cron="* * * * * *").start()
            else:
                cluster = quorate.connect(bind, timeout=40)
                loop = asyncio.new_event_loop()
                loop.run_until_complete(cluster)
                loop.create_task(cluster.job(name, work, cron="* * * * * *").run())
                threading.Thread(target=loop.run_forever, daemon=True).start()
            began.wait()"""

        async def check(kind):
            self.assertEqual(await self.succeeds(await self.worker(kind, source)), "1\n1\n")
            await self.assert_is_not_repeated(kind)

        await self.each_kind(check, ["blocking", "plain"])

    async def test_p7_the_end_of_the_event_loop_leaves_the_outcome_to_the_thread(self):
        source = """
            def work(run):
                run.state.json.set("j", run.due.timestamp())
                began.set()
                run.ends()
                time.sleep(0.5)
            began = threading.Event()
            async def main():
                cluster = await quorate.connect(bind, timeout=40)
                asyncio.create_task(cluster.job("j", work, cron="* * * * * *").run())
                await asyncio.to_thread(began.wait)"""
        await self.succeeds(await self.program(source, bind=self.server.info().address))
        await self.assert_is_not_repeated("j")

    async def test_p7_jobs_continue_while_another_thread_keeps_the_process_alive(self):
        source = """
            def rest():
                threading.main_thread().join()
                for _ in range(2):
                    ran.clear()
                    ran.wait()
                print("still running")
            ran = threading.Event()
            quorate.sync.connect(bind, timeout=40).job(name, lambda run: ran.set(), every=0.1).start()
            ran.wait()
            threading.Thread(target=rest).start()"""
        worker = await self.worker("blocking", source)
        self.assertEqual(await self.succeeds(worker), "still running\n")

    async def test_p7_a_run_that_closes_its_client_does_not_wait_for_itself(self):
        source = """
            async def work(run):
                await run.state.json.set(name, run.due.timestamp())
                if name == "blocking":
                    job.stop()
                await cluster.close()
            serve(cron="* * * * * *", finish_within=600)"""

        async def check(kind):
            await self.succeeds(await self.worker(kind, source))
            await self.assert_is_not_repeated(kind)

        await self.each_kind(check, ["blocking", "async"])

    async def test_p7_serve_notices_a_signal_that_another_thread_receives(self):
        source = """
            import functools, signal
            quorate.connect = functools.partial(quorate.connect, max_stall=None)
            def work(run):
                for _ in range(20):  # Meanwhile, the main thread begins to wait.
                    run.state.set(name, "")
                signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
                run.ends()
            serve()"""

        async def check(kind):
            await self.succeeds(await self.worker(kind, source))

        await self.each_kind(check, ["blocking", "plain"])

    async def test_p7_serve_ends_although_a_library_has_replaced_its_handler(self):
        source = """
            import signal
            async def work(run):
                loop = asyncio.get_running_loop()
                loop.add_signal_handler(signal.SIGTERM, print, "the library has noticed")
                installed = signal.getsignal(signal.SIGTERM)
                while signal.getsignal(signal.SIGTERM) is installed:
                    await asyncio.sleep(0.01)
                print("polling")
                await run.ends()
            serve()"""
        worker = await self.worker("async", source)
        await worker.line()
        self.assertEqual(await self.succeeds(worker, signal.SIGTERM), "the library has noticed\n")

    async def test_p7_a_plain_handler_that_was_replaced_is_called_too(self):
        source = """
            import signal
            async def work(run):
                signal.signal(signal.SIGTERM, library := lambda *_: os.write(1, b"noticed\\n"))
                while signal.getsignal(signal.SIGTERM) is library:
                    await asyncio.sleep(0.01)
                print("polling")
                await run.ends()
            serve()"""
        worker = await self.worker("async", source)
        await worker.line()
        self.assertEqual(await self.succeeds(worker, signal.SIGTERM), "noticed\n")

    async def test_p7_serve_leaves_a_function_behind_that_hangs(self):
        source = """
            def work(run):
                print("working")
                time.sleep(600)
            serve(every=1, finish_within=0)
            print("served")"""

        async def check(kind):
            worker = await self.worker(kind, source)
            await worker.line()
            code, output, errors = await worker.exit(signal.SIGTERM)
            self.assertEqual((code, output), (0, "served\n"))
            self.assertIn("leaving it behind", errors)

        await self.each_kind(check, ["blocking", "plain"])

    async def test_p7_sigterm_ends_a_process_that_a_run_would_keep_alive(self):
        source = """
            import concurrent.futures, contextlib, re, sqlite3
            name = "{way}"
            async def work(run):
                print("working")
                if name == "blocks the loop":
                    time.sleep(600)
                if name == "holds the GIL":
                    re.match("(a+)+b", "a" * 99)
                if name == "waits in C":
                    databases = [sqlite3.connect("db", timeout=600) for _ in "12"]
                    [database.execute("begin exclusive") for database in databases]
                if name == "hangs in a pool":
                    concurrent.futures.ThreadPoolExecutor().submit(time.sleep, 600).result()
                while name == "ignores cancellation":
                    with contextlib.suppress(asyncio.CancelledError):
                        await asyncio.sleep(600)
            serve(every=1, finish_within=0)"""

        async def check(way):
            kind = "blocking" if way in in_threads else "async"
            worker = await self.worker(kind, source.format(way=way))
            await worker.line()
            code, _, errors = await worker.exit(signal.SIGTERM)
            self.assertEqual(code, 128 + signal.SIGTERM, errors)
            self.assertIn("exiting now", errors)

        in_threads = ["hangs in a pool", "holds the GIL"]
        on_the_loop = ["blocks the loop", "waits in C", "ignores cancellation"]
        await self.each_kind(check, in_threads + on_the_loop)

    async def test_p7_the_exit_ends_although_a_run_hangs_in_a_pool(self):
        source = """
            from concurrent.futures import ThreadPoolExecutor
            def work(run):
                ThreadPoolExecutor().submit(lambda: began.set() or time.sleep(600)).result()
            began = threading.Event()
            quorate.sync.connect(bind, timeout=40).job(name, work, finish_within=0).start()
            began.wait()"""
        code, _, errors = await (await self.worker("blocking", source)).exit()
        self.assertEqual((code, "exiting now" in errors), (1, True), errors)

    async def test_p7_a_program_may_go_on_after_a_signal_and_is_ended_by_the_next(self):
        source = """
            async def work(run):
                print("working")
                await run.ends()
            serve(finish_within=0)
            async def work(run):
                await asyncio.sleep(11)  # The first signal would have ended a stuck process by now.
                print("still working")
                time.sleep(600)
            serve(finish_within=0)"""
        worker = await self.worker("async", source)
        await worker.line()
        worker.process.send_signal(signal.SIGINT)
        self.assertEqual(await worker.line(), "still working")
        self.assertEqual((await worker.exit(signal.SIGTERM))[0], 128 + signal.SIGTERM)

    async def test_p4_a_job_starts_again_after_close_but_never_beside_its_last_run(self):
        source = """
            def work(run):
                runs.append(run)
                go.wait()
            def wait_for(count):
                while len(runs) < count:
                    time.sleep(0.01)
            runs, go = [], threading.Event()
            cluster = quorate.sync.connect(bind, timeout=40)
            job = cluster.job(name, work, every=0.1, timeout=0.5, finish_within=0).start().start()
            wait_for(1)
            runs[0].ends()
            cluster.close()
            job.start()
            time.sleep(4)  # Long enough for a retry.
            print(len(runs))
            go.set()
            wait_for(2)"""
        self.assertEqual(await self.succeeds(await self.worker("blocking", source)), "1\n")

    async def test_a_job_may_start_before_its_node(self):
        source = """
            ran = threading.Event()
            quorate.sync.connect(bind, timeout=0.5).job("j", lambda run: ran.set()).start()
            ran.wait()"""
        bind = address()
        worker = await self.program(source, bind=bind)
        self.assertIn(b"can't connect", await soon(worker.process.stderr.readline()))
        await self.node("n2", bind=bind)
        await self.succeeds(worker)


class Spreads(JobCase):
    async def test_jobs_spread_over_a_node_and_a_blocking_client_and_return_when_it_stops(self):
        running = set()

        async def work(shard, run):
            running.add(shard)
            try:
                await run.ends()
            finally:
                running.discard(shard)

        shards = self.server.spread("shards")
        jobs = [shards.job(f"shard/{n}", functools.partial(work, n)) for n in range(4)]
        tasks = [asyncio.create_task(job.run()) for job in jobs]
        await until(lambda: len(running) == 4)
        source = """
            def work(run):
                os.write(1, b"begins\\n")
                run.ends()
            cluster = quorate.sync.connect(bind, timeout=40)
            shards = cluster.spread("shards")
            cluster.serve(*(shards.job(f"shard/{n}", work) for n in range(4)))"""
        worker = await self.worker("blocking", source)
        for _ in range(2):
            await worker.line()
        await until(lambda: len(running) == 2)
        await self.succeeds(worker, signal.SIGTERM)
        await until(lambda: len(running) == 4)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    async def test_a_thread_that_does_not_make_way_is_reported(self):
        source = """
            def work(run):
                os.write(1, b"begins\\n")
                threading.Event().wait()
            serve(finish_within=0)"""
        worker = await self.worker("blocking", source)
        await worker.line()
        await self.server.jobs.pause("blocking")
        await worker.logs("can't move or stop until it returns")


@dataclasses.dataclass
class Tenant:
    plan: str = "free"


class JobsForKeys(JobCase):
    async def tenant_worker(self, kind, work, options=""):
        """The same program in each API, with the tenants below `KIND/`."""
        if kind != "async":
            work = work.replace("await ", "").replace("async def", "def")
        jobs = f"cluster.spread(name).jobs_for(cluster.collection(name + '/', T), work, {options})"
        blocking = f"cluster = quorate.sync.connect(bind, timeout=40)\ncluster.serve({jobs})"
        with_asyncio = f"""
            async def main():
                async with quorate.connect(bind, timeout=40) as cluster:
                    await cluster.serve({jobs})"""
        parts = [
            "import dataclasses\nT = dataclasses.make_dataclass('T', [])",
            inspect.cleandoc(work),
            blocking if kind == "blocking" else inspect.cleandoc(with_asyncio),
        ]
        return await self.program("\n".join(parts), bind=self.server.info().address, name=kind)

    async def until_jobs_are(self, kind, expected):
        async with asyncio.timeout(DEADLINE):
            while True:
                names = [job.name for job in await self.server.jobs.list()]
                if [name for name in names if name.startswith(kind)] == expected:
                    return
                await asyncio.sleep(0.05)

    async def test_each_key_has_a_job_until_it_is_deleted_or_the_process_stops(self):
        work = """
            async def work(tenant, run):
                os.write(1, f"begins {tenant} {run.name}\\n".encode())
                await run.ends()
                os.write(1, f"ends {tenant}\\n".encode())"""

        async def check(kind):
            tenants = self.server.collection(f"{kind}/", Tenant)
            await tenants.set("ada", Tenant())
            await tenants.set("x" * 4_080, Tenant())
            worker = await self.tenant_worker(kind, work)
            self.assertEqual(await worker.line(), f"begins ada {kind}/ada")
            await tenants.set("bob", Tenant())
            self.assertEqual(await worker.line(), f"begins bob {kind}/bob")
            await tenants.delete("ada")
            self.assertEqual(await worker.line(), "ends ada")
            await self.until_jobs_are(kind, [f"{kind}/bob"])
            code, output, errors = await worker.exit(signal.SIGTERM)
            self.assertEqual((code, output.strip()), (0, "ends bob"), errors)
            self.assertIn("this key cannot have a job", errors)

        await self.each_kind(check)

    async def test_the_jobs_may_have_a_schedule_and_fail_one_by_one(self):
        work = """
            async def work(tenant, run):
                if tenant == "broken":
                    raise ValueError("no such customer")
                os.write(1, f"{run.key('mail')}\\n".encode())"""

        async def check(kind):
            tenants = self.server.collection(f"{kind}/", Tenant)
            for tenant in "ada", "broken":
                await tenants.set(tenant, Tenant())
            worker = await self.tenant_worker(kind, work, "cron='* * * * * *'")
            await worker.logs(f"a run of '{kind}/broken' failed")
            first, second = await worker.line(), await worker.line()
            self.assertRegex(first, rf"^{kind}/ada/\d+/mail$")
            self.assertNotEqual(first, second)
            await tenants.clear()
            await self.until_jobs_are(kind, [])

        await self.each_kind(check)

    async def test_a_cancelled_offer_ends_its_jobs_and_can_be_repeated(self):
        running = set()

        async def work(tenant, run):
            running.add(tenant)
            try:
                await asyncio.Event().wait()
            finally:
                running.remove(tenant)

        tenants = self.server.collection("tenant/", Tenant)
        for tenant in "ada", "bob":
            await tenants.set(tenant, Tenant())
        jobs = self.server.spread("tenants").jobs_for(tenants, work)
        for _ in range(2):
            task = asyncio.create_task(jobs.run())
            await until(lambda: running == {"ada", "bob"})
            task.cancel()
            await asyncio.wait([task])
            self.assertEqual(running, set())

    async def test_mistakes_are_refused(self):
        spread = self.server.spread("tenants")
        with self.assertRaisesRegex(TypeError, r"work\(key, run\)"):
            spread.jobs_for(self.server.collection("tenant/", Tenant), lambda run: None)
        with self.assertRaisesRegex(quorate.Failed, "end it with a separator"):
            await spread.jobs_for(self.server.collection("tenant", Tenant), lambda *_: None).run()
        with self.assertRaisesRegex(TypeError, "takes a collection"):
            spread.jobs_for("tenant/", lambda *_: None)
        tenants = self.server.collection("tenant/", Tenant)
        with self.assertRaisesRegex(quorate.Failed, "leaves no time"):
            await spread.jobs_for(tenants, lambda *_: None, takeover=0.05).run()
