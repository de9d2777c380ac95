"""The blocking client, `python -m quorate`, and the programs of the manual."""

import asyncio
import importlib.util
import re
import signal
import urllib.request
from pathlib import Path

import quorate
import quorate.sync
from support import DEADLINE, Case, address, soon

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples/python"


class Blocking(Case):
    async def sidecar(self):
        bind = address()
        program = await self.python("-m", "quorate", CLUSTER_PORT=bind.partition(":")[2])
        while b"its data is in quorate-data/" not in (
            line := await soon(program.process.stderr.readline())
        ):
            self.assertTrue(line)
        return program, bind

    async def test_p6_forked_workers_reconnect_and_exclude_each_other(self):
        node, bind = await self.sidecar()
        source = """
            cluster = quorate.sync.connect(bind, timeout=40)
            cluster.json.set("n", 0)
            for _ in range(3):
                if os.fork() == 0:
                    for _ in range(20):
                        with cluster.lock("l", timeout=40) as lock:
                            lock.state.json.set("n", cluster.json.get("n") + 1)
                    sys.exit()
            print([os.wait()[1] for _ in range(3)], cluster.json.get("n"))"""
        self.assertEqual(
            await self.succeeds(await self.program(source, bind=bind)), "[0, 0, 0] 60\n"
        )
        await self.succeeds(node, signal.SIGTERM)

    async def test_p7_ctrl_c_ends_a_wait_and_gives_up_its_place(self):
        node = await self.node()
        source = """
            cluster = quorate.sync.connect(bind)
            cluster.get("k")
            try:
                threading.Timer(0.3, print, ["waiting"]).start()
                with cluster.lock("l", ttl=600, timeout=600):
                    print("locked")
            except KeyboardInterrupt:
                print("interrupted")
            time.sleep(600)"""
        async with node.lock("l"):
            program = await self.program(source, bind=node.info().address)
            self.assertEqual(await program.line(), "waiting")
            program.process.send_signal(signal.SIGINT)
            self.assertEqual(await program.line(), "interrupted")
        async with node.lock("l", timeout=DEADLINE):
            pass

    async def test_p2_a_blocking_holder_learns_of_its_loss(self):
        node, bind = await self.sidecar()
        source = """
            with quorate.sync.connect(bind).lock("l", ttl=2) as lock:
                print("locked")
                while lock.is_held:
                    time.sleep(0.01)"""
        holder = await self.program(source, bind=bind)
        self.assertEqual(await holder.line(), "locked")
        await node.exit(signal.SIGKILL)
        self.assertIn("quorate.LockLost", (await holder.exit())[2])

    async def test_p7_the_exit_lets_a_run_finish(self):
        node = await self.node()
        source = """
            def work(run):
                began.set()
                while not run.is_ending:
                    time.sleep(0.01)
                time.sleep(2)
                run.state.set("k", "finished")
            began = threading.Event()
            quorate.sync.connect(bind).job("j", work, every=600).start()
            began.wait()"""
        await self.succeeds(await self.program(source, bind=node.info().address))
        self.assertEqual(await node.get("k"), b"finished")

    async def test_a_blocking_call_in_a_running_loop_is_refused(self):
        with self.assertRaisesRegex(quorate.Failed, "use `await`"):
            quorate.sync.connect(address()).get("k")

    async def test_gunicorn_counts_under_a_lock_and_runs_a_job_once_per_due_time(self):
        if not importlib.util.find_spec("gunicorn"):
            self.skip_loudly("gunicorn is not installed")
        node, web = await self.node(), address()
        options = ["--preload", "--workers=3", f"--bind={web}", f"--pythonpath={EXAMPLES}"]
        server = await self.python(
            *["-m", "gunicorn", *options, f"--config={EXAMPLES}/web.py", "web:app"],
            CLUSTER_SEED_NODES=node.info().address,
            HOME=self.directory,
        )
        dues = [await server.line() for _ in range(3)]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def visit():
            with opener.open(f"http://{web}/") as response:
                return int(response.read())

        counts = await asyncio.gather(*(asyncio.to_thread(visit) for _ in range(300)))
        self.assertEqual(sorted(counts), list(range(1, 301)))
        dues += (await self.succeeds(server, signal.SIGTERM)).splitlines()
        self.assertEqual(len(dues), len(set(dues)), dues)

    async def test_the_programs_of_the_manual_run(self):
        blocks = re.findall(
            r"```python\n(.*?)```", (ROOT / "docs/PYTHON.md").read_text(), re.DOTALL
        )
        self.assertGreaterEqual(len(blocks), 4)
        for source in [*blocks, (EXAMPLES / "service.py").read_text()]:
            with self.subTest(source):
                await self.asyncSetUp()
                bind = (await self.node()).info().address if "connect(" in source else address()
                source = source.replace("127.0.0.1:7946", bind)
                program = await self.python("-c", source, CLUSTER_PORT=bind.partition(":")[2])
                await program.line()
                await self.succeeds(program, signal.SIGTERM if ".serve(" in source else None)
