"""The programs of the manual and of `examples/python`."""

import asyncio
import re
import resource
import signal
from pathlib import Path

import quorate
from support import DEADLINE, ROOT, Case, address, fetch

EXAMPLES = ROOT / "examples/python"
PAGES = [ROOT / "docs/guides/python.md", ROOT / "crates/quorate-python/README.md"]
BLOCKS = re.findall(r"```python\n(.*?)```", "".join(it.read_text() for it in PAGES), re.DOTALL)


def block_with(word):
    [block] = [it for it in BLOCKS if word in it]
    return block


class Manual(Case):
    async def assert_visits_count(self, web, visits):
        pages = await asyncio.gather(*(fetch(f"http://{web}/") for _ in range(visits)))
        self.assertEqual(sorted(map(int, pages)), list(range(1, visits + 1)))

    async def test_gunicorn_counts_and_runs_a_job_once_per_due_time(self):
        self.need("gunicorn")
        node, web = await self.node(), address()
        options = ["--preload", "--workers=3", f"--bind={web}", f"--pythonpath={EXAMPLES}"]
        settings = {"CLUSTER_SEED_NODES": node.info().address, "HOME": self.directory}
        server = await self.python("-m", "gunicorn", *options, "web:app", **settings)
        first, second = [await self.python(EXAMPLES / "web.py", **settings) for _ in range(2)]
        await server.logs("Listening at")
        await self.assert_visits_count(web, 300)
        await self.succeeds(server, signal.SIGTERM)
        reports = [asyncio.create_task(jobs.line()) for jobs in (first, second)]
        [done], [waiting] = await asyncio.wait(reports, return_when=asyncio.FIRST_COMPLETED)
        rest = await self.succeeds((first, second)[reports.index(done)], signal.SIGTERM)
        self.assertNotIn(await waiting, [await done, *rest.splitlines()])

    async def test_the_programs_of_the_manual_run(self):
        blocks = [it for it in BLOCKS if it not in (block_with("FastAPI"), block_with("pytest"))]
        self.assertGreaterEqual(len(blocks), 4)
        for source in blocks:
            with self.subTest(source):
                await self.asyncSetUp()
                bind = (await self.node()).info().address if "connect(" in source else address()
                source = source.replace("127.0.0.1:7946", bind)
                program = await self.python("-c", source, CLUSTER_PORT=bind.partition(":")[2])
                await program.line()
                await self.succeeds(program, signal.SIGTERM if ".serve(" in source else None)

    async def test_three_instances_of_the_service_take_turns_as_the_primary(self):
        async def first_tick(instance):
            while not (line := await instance.line()).startswith("tick"):
                pass
            return instance, int(line.split()[1])

        binds = [address() for _ in range(3)]
        seeds, ticks = ",".join(binds), []
        for bind in binds:
            settings = {"CLUSTER_PORT": bind.partition(":")[2], "CLUSTER_SEED_NODES": seeds}
            instance = await self.python(EXAMPLES / "service.py", **settings)
            ticks.append(asyncio.create_task(first_tick(instance)))
            self.addCleanup(ticks[-1].cancel)
        primaries = asyncio.as_completed(ticks)
        primary, first = await next(primaries)
        await self.succeeds(primary, signal.SIGTERM)
        _, later = await next(primaries)
        self.assertGreater(later, first)

    async def test_no_example_starts_a_node_with_an_empty_seed_list(self):
        self.need("fastapi")
        port = address().partition(":")[2]
        for name in ("service.py", "login.py"):
            for seeds in ({}, {"CLUSTER_SEED_NODES": ""}):
                program = await self.python(EXAMPLES / name, CLUSTER_PORT=port, **seeds)
                code, _, errors = await program.exit()
                self.assertEqual(code, 1)
                self.assertRegex(errors, "^set .*CLUSTER_SEED_NODES")

    async def test_the_fastapi_app_outlasts_an_outage_in_which_its_workers_are_replaced(self):
        self.need("fastapi", "gunicorn", "uvicorn")
        bind, web = address(), address()
        source = block_with("FastAPI").replace("127.0.0.1:7946", bind)
        Path(self.directory, "shop.py").write_text(source)
        options = ["-w1", "-kuvicorn.workers.UvicornWorker", f"--bind={web}", "--max-requests=1"]
        server = await self.python("-m", "gunicorn", *options, "shop:app", HOME=self.directory)
        await server.logs("startup complete")
        with self.assertRaisesRegex(OSError, "500"):
            await fetch(f"http://{web}/")
        await server.logs("startup complete")
        await self.node(bind=bind)
        self.assertEqual(await fetch(f"http://{web}/"), "1")
        jobs = await self.python("shop.py")
        self.assertEqual(await jobs.line(), "visits so far: 1")
        await self.succeeds(jobs, signal.SIGTERM)

    async def test_the_login_service_exits_when_its_node_fails(self):
        self.need("fastapi", "uvicorn")
        bind, web = address(), address()
        options = [f"--port={web.partition(':')[2]}", f"--app-dir={EXAMPLES}", "login:app"]
        settings = {"CLUSTER_PORT": bind.partition(":")[2], "CLUSTER_SEED_NODES": bind}
        server = await self.python("-m", "uvicorn", *options, **settings)
        await self.node(seeds=bind, failover=False)
        await server.logs("Uvicorn running")
        async with quorate.connect(bind, timeout=DEADLINE) as client:
            await client.set("is", "formed")
        # The job renews its lock, so the node writes again.
        resource.prlimit(server.process.pid, resource.RLIMIT_FSIZE, (0, 0))
        code, _, errors = await server.exit()
        self.assertEqual(code, -signal.SIGTERM, errors)

    async def test_the_pytest_example_passes(self):
        self.need("pytest", "pytest_asyncio")
        Path(self.directory, "test_shop.py").write_text(block_with("pytest"))
        program = await self.python("-m", "pytest", f"--basetemp={self.directory}/tmp")
        code, output, _ = await program.exit()
        self.assertEqual(code, 0, output)
        self.assertIn("2 passed", output)
