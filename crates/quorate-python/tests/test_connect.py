"""The URLs of `connect`."""

import asyncio
import contextlib
import logging
import socket
import traceback
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import quorate
from backends import PASSWORD, BackendCase
from support import DEADLINE, address, soon, until


class Urls(BackendCase):
    async def test_a_url_names_the_token_the_nodes_and_the_cluster(self):
        token = "0123456789abcdef/0123456789abcdef"
        node = await self.node(options={"cluster.name": "shop", "cluster.client_token": token})
        self.url = f"quorate://{token}@{address()},{node.info().address}/shop\n"
        await (await self.connect()).set("k", "v")
        self.assertEqual(await node.get("k"), b"v")

    async def test_the_timeout_says_how_long_to_wait_for_a_cluster(self):
        bind = address()
        self.url = f"quorate://{bind}"
        patient = asyncio.create_task(self.connect())
        with self.assertRaises(quorate.Failed):
            await quorate.connect(bind, timeout=6)  # Longer than the default.
        await self.node(bind=bind)
        self.assertIsNone(await (await patient).get("k"))

    def test_no_argument_beside_a_url_is_ignored(self):
        for name in ("token", "tls_ca", "cluster_name"):
            with self.assertRaisesRegex(quorate.ConfigError, "write them into it"):
                quorate.connect(f"quorate://{address()}", timeout=DEADLINE, **{name: "x"})

    async def test_no_error_or_log_line_quotes_a_password(self):
        database, closed = self.database(), address()
        for target, advice in [
            (database.replace(PASSWORD, "swordfish"), "password"),
            (f"{database}_missing", "does not exist"),
            (f"{database}?sslmode=sometimes", "sslmode"),
            (f"postgresql://app:swordfish@{closed}/db", "refused"),
            (f"postgresql+asyncpg://app:swordfish@{closed}/db", "postgresql://"),
            (f"quorate://swordfish@{closed}", closed),
            (f"app:swordfish@{closed}", "postgresql://"),
            ("host=127.0.0.1 password=swordfish", "postgresql://"),
            ([database], "one string"),
        ]:
            with self.subTest(target), self.assertLogs("quorate") as logs:
                with self.assertRaisesRegex(quorate.Error, advice) as caught:
                    await quorate.connect(target, timeout=3 if closed in target else DEADLINE)
                logging.getLogger("quorate").info(traceback.format_exception(caught.exception))
                self.assertNotRegex(str(logs.output), r"\bsword|fish")


class FirstCall(BackendCase):
    async def test_each_kind_of_call_connects(self):
        async def enter(manager):
            async with manager:
                pass

        async def transact(tx):
            await tx.set("k", "v")

        await self.use("node")
        for call in (
            lambda client: client.json.update("n", lambda count: count + 1, default=0),
            lambda client: client.transact(transact),
            lambda client: client.jobs.list(),
            lambda client: client.mirror().list(),
            lambda client: enter(client.watch()),
            lambda client: enter(client.lock("l")),
            lambda client: enter(client.register("r", "")),
        ):
            client = quorate.connect(self.url, timeout=DEADLINE)
            await call(client)
            await client.close()
        self.assertEqual(await client.get("k"), b"v", "it connects again")
        await client.close()

    async def test_serve_waits_for_a_cluster_that_starts_later(self):
        source = """
            async def main():
                client = quorate.connect(bind, timeout=0.5)
                await client.serve(client.job("j", lambda run: print("ran"), every=600))"""
        bind = address()
        program = await self.program(source, bind=bind)
        await program.logs("can't connect")
        await self.node(bind=bind)
        self.assertEqual(await program.line(), "ran")

    async def test_a_client_and_its_job_may_start_during_an_outage(self):
        bind, ran = address(), asyncio.Event()

        async def work(run):
            ran.set()

        client = quorate.connect(bind, timeout=0.5)
        with self.assertLogs("quorate", "WARNING") as logs:
            job = asyncio.create_task(client.job("j", work).run())
            with self.assertRaises(quorate.Failed):
                await client.get("k")
            await until(lambda: "can't connect" in str(logs.output))
        await self.node(bind=bind)
        await soon(ran.wait())
        await client.close()
        await soon(job)

    async def test_a_block_connects_at_once_and_its_end_is_final(self):
        with self.assertRaises(quorate.Failed):
            await self.enterAsyncContext(quorate.connect(address(), timeout=0.1))
        async with quorate.connect("memory://") as client:
            await client.set("k", "v")
        with self.assertRaisesRegex(quorate.Failed, "client is not open"):
            await client.get("k")

    async def test_the_first_calls_share_a_connection_even_if_one_is_cancelled(self):
        client = quorate.connect("memory://")
        cancelled, *calls = [asyncio.create_task(client.set(str(n), "")) for n in range(9)]
        await asyncio.sleep(0)
        cancelled.cancel()
        await asyncio.gather(*calls)
        self.assertEqual(len(await client.list()), 8)
        self.assertEqual(await quorate.connect("memory://").list(), {})

    async def test_closing_ends_a_job_that_is_still_connecting(self):
        client = quorate.connect(address(), timeout=0.1)
        job = asyncio.create_task(client.job("j", print).run())
        await asyncio.sleep(0)
        await client.close()
        with self.assertRaisesRegex(quorate.Failed, "was closed"):
            await soon(job)

    async def test_a_forked_child_connects_by_itself(self):
        await self.use("node")
        source = """
            client = quorate.connect(url, timeout=40)
            asyncio.run(client.set("k", "v"))
            if os.fork() == 0:
                print(asyncio.run(client.get("k")))
            else:
                os.wait()"""
        self.assertEqual(await self.succeeds(await self.program(source, url=self.url)), "b'v'\n")


class Postgres(BackendCase):
    async def proxy(self, refusals=0):
        """Points `url` at a proxy that drops its first connections. Returns the list of all."""
        url, connections = urlsplit(self.database()), []

        async def copy(reader, writer):
            with contextlib.suppress(OSError), contextlib.closing(writer):
                while data := await reader.read(65536):
                    writer.write(data)

        async def serve(reader, writer):
            connections.append(writer)
            if len(connections) <= refusals:
                return writer.close()
            responses, requests = await asyncio.open_connection(url.hostname, url.port)
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.gather(copy(reader, requests), copy(responses, writer))

        host, port = address().split(":")
        self.addCleanup((await asyncio.start_server(serve, host, port)).close)
        self.url = url.geturl().replace(f":{url.port}", f":{port}") + "?sslmode=disable"
        return connections

    async def test_threads_that_connect_together_share_one_client_until_it_is_closed(self):
        connections = await self.proxy()
        cluster, pool = self.connect_blocking(), self.enterContext(ThreadPoolExecutor(32))
        for _ in range(2):
            calls = (pool.submit(cluster.set, "k", "v") for _ in range(32))
            await asyncio.gather(*map(asyncio.wrap_future, calls))
            self.assertIn(len(connections), range(1, 6))
            await asyncio.to_thread(cluster.close)
            connections.clear()

    async def test_the_first_call_waits_for_a_server_that_is_restarting(self):
        await self.proxy(refusals=6)
        self.assertIsNone(await asyncio.to_thread(self.connect_blocking().get, "k"))

    async def test_the_timeout_covers_a_server_that_is_silent(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            self.url = f"postgresql://app@127.0.0.1:{silent.getsockname()[1]}?connect_timeout=600"
            with self.assertRaisesRegex(quorate.Failed, "within 100ms"):
                await self.connect(timeout=0.1)
