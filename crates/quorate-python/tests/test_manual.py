"""The programs of the manual and of `examples/python`."""

import asyncio
import importlib.util
import re
import resource
import signal
from pathlib import Path

from support import Case, address, fetch

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples/python"
PAGES = [ROOT / "docs/guides/python.md", ROOT / "crates/quorate-python/README.md"]
BLOCKS = re.findall(r"```python\n(.*?)```", "".join(it.read_text() for it in PAGES), re.DOTALL)


def block_with(word):
    [block] = [it for it in BLOCKS if word in it]
    return block


class Manual(Case):
    def need(self, *modules):
        for module in modules:
            if not importlib.util.find_spec(module):
                self.skip_loudly(f"{module} is not installed")

    async def assert_visits_count(self, web, visits):
        pages = await asyncio.gather(*(fetch(f"http://{web}/") for _ in range(visits)))
        self.assertEqual(sorted(map(int, pages)), list(range(1, visits + 1)))

    async def test_gunicorn_counts_and_runs_a_job_once_per_due_time(self):
        self.need("gunicorn")
        node, web = await self.node(), address()
        options = ["--preload", "--workers=3", f"--bind={web}", f"--pythonpath={EXAMPLES}"]
        server = await self.python(
            *["-m", "gunicorn", *options, f"--config={EXAMPLES}/web.py", "web:app"],
            CLUSTER_SEED_NODES=node.info().address,
            HOME=self.directory,
        )
        dues = [await server.line() for _ in range(3)]
        await self.assert_visits_count(web, 300)
        dues += (await self.succeeds(server, signal.SIGTERM)).splitlines()
        self.assertEqual(len(dues), len(set(dues)), dues)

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

    async def test_the_fastapi_app_counts_and_shuts_down_with_one_worker_or_several(self):
        self.need("fastapi", "uvicorn")
        embedded = block_with("FastAPI").replace("127.0.0.1:7946", address())
        client = f"node = quorate.connect({(await self.node()).info().address!r})"
        connected = re.sub("node = quorate.Node.*", client, embedded)
        for workers, source in [(1, embedded), (2, connected)]:
            Path(self.directory, "shop.py").write_text(source)
            web = address()
            options = [f"--workers={workers}", f"--port={web.partition(':')[2]}", "--no-access-log"]
            server = await self.python("-m", "uvicorn", *options, "shop:app")
            self.assertEqual(await server.line(), "visits so far: None")
            # The port is open before the workers start, but a single process opens it last.
            for _ in range(workers):
                await server.logs("startup complete" if workers > 1 else "Uvicorn running")
            await self.assert_visits_count(web, 30)
            _, output, errors = await server.exit(signal.SIGTERM)
            self.assertEqual(output, "")
            self.assertEqual(errors.count("Application shutdown complete"), workers, errors)
            self.assertNotIn("Traceback", errors)

    async def test_the_fastapi_app_exits_when_its_node_fails(self):
        self.need("fastapi", "uvicorn")
        source = block_with("FastAPI").replace("127.0.0.1:7946", address())
        Path(self.directory, "shop.py").write_text(source)
        web = address()
        server = await self.python("-m", "uvicorn", f"--port={web.partition(':')[2]}", "shop:app")
        await server.logs("Uvicorn running")
        resource.prlimit(server.process.pid, resource.RLIMIT_FSIZE, (0, 0))
        with self.assertRaises(OSError):
            await fetch(f"http://{web}/")
        code, _, errors = await server.exit()
        self.assertEqual(code, -signal.SIGTERM, errors)

    async def test_the_pytest_example_passes(self):
        self.need("pytest", "pytest_asyncio")
        Path(self.directory, "test_shop.py").write_text(block_with("pytest"))
        program = await self.python("-m", "pytest", f"--basetemp={self.directory}/tmp")
        code, output, _ = await program.exit()
        self.assertEqual(code, 0, output)
        self.assertIn("2 passed", output)
