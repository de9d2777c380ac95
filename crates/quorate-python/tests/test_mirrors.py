"""Mirrors and registrations."""

import asyncio
import contextlib
import signal

import quorate
from backends import BackendCase, blocking, eventually, on_each_backend
from support import DEADLINE, address, soon


class Mirrors(BackendCase):
    @on_each_backend
    async def test_a_mirror_follows_its_prefix_in_whole_transactions(self, state):
        async def rename(tx):
            await tx.delete("m/a")
            await tx.json.set("m/b", {"on": True})

        await state.set("m/a", b"\xff")
        await state.set("other", "")
        mirror = state.mirror("m/")
        self.assertEqual(await mirror.list(), {b"m/a": b"\xff"})
        quick, slow = mirror.changes(), mirror.changes()
        await soon(asyncio.gather(anext(quick), anext(slow)))
        await state.transact(rename)
        await soon(anext(quick))
        await soon(anext(slow))
        self.assertEqual(await mirror.json.list(), {"m/b": {"on": True}})
        self.assertEqual(await state.transact(lambda _: mirror.json.get("m/b")), {"on": True})
        self.assertIsNone(await mirror.get("m/a"))
        with self.assertRaisesRegex(ValueError, "prefix 'm/'"):
            await mirror.get("b")
        waiting = asyncio.ensure_future(anext(quick, "ended"))
        await state.get("other")
        await state.close()
        self.assertEqual(await soon(waiting), "ended")

    async def test_a_mirror_loads_before_its_first_read(self):
        node = await self.use("node")
        await node.set("k", "v")
        client, cluster = quorate.connect(self.url, timeout=DEADLINE), self.connect_blocking()
        mirrors = [client.mirror(), cluster.mirror()]
        await self.enterAsyncContext(client)
        await asyncio.to_thread(cluster.get, "k")
        mirrors += [client.mirror(), cluster.mirror()]
        for mirror in mirrors:
            # Any public call would start the mirror.
            await asyncio.to_thread(mirror._started.native.loaded().wait)
        await node.close()
        self.assertEqual(await mirrors[0].get("k"), b"v")

    async def test_a_mirror_outlasts_an_outage_and_a_restart_of_its_own_node(self):
        async def is_stale():
            [error] = await asyncio.gather(remote.check(), return_exceptions=True)
            return isinstance(error, quorate.Failed)

        self.url = address()
        node = quorate.Node("n1", data_dir=self.directory, bind=self.url, timeout=DEADLINE)
        own = node.mirror()
        async with node:
            await node.set("k", "old")
            remote = (await self.connect()).mirror()
            await eventually(lambda: own.get("k"), b"old")
            self.assertFalse(await is_stale())
        await eventually(is_stale, True)
        self.assertEqual(await remote.get("k"), b"old")
        async with node:
            await node.set("k", "new")
            await eventually(lambda: own.get("k"), b"new")
            await eventually(lambda: remote.get("k"), b"new")

    @blocking
    def test_a_blocking_mirror_sees_a_registration_come_and_go(self, cluster):
        with cluster.json.register("web/a", [1]):
            mirror = cluster.mirror("web/")
            changes = mirror.changes()
            next(changes)
            self.assertEqual(mirror.json.get("web/a"), [1])
            mirror.check()
        self.assertIsNone(cluster.get("web/a"))
        next(changes)
        self.assertEqual(mirror.json.list(), {})

    async def test_a_forked_child_has_its_own_mirror_and_leaves_a_registration_alone(self):
        source = """
            cluster = quorate.sync.connect(url, timeout=40)
            mirror = cluster.mirror()
            with cluster.register("parent", ""):
                mirror.list()
                if os.fork() == 0:
                    cluster.update("child", lambda _: "")
                    next(_ for _ in mirror.changes() if mirror.get("child") is not None)
                    print(*mirror.json.list())
                    sys.exit()
                print(os.wait()[1], *cluster.json.list())"""
        for backend in ("node", "postgres"):
            await self.use(backend)
            program = await self.program(source, url=self.url)
            self.assertEqual(await self.succeeds(program), "child parent\n0 child parent\n")


class Registrations(BackendCase):
    @on_each_backend
    async def test_a_key_is_kept_from_the_start_of_its_block_to_the_end(self, state):
        with self.assertRaises(LookupError):
            async with state.json.register("web/a", 1):
                self.assertTrue(await state.delete("web/a"))
                await eventually(state.json.list, {"web/a": 1})
                raise LookupError
        self.assertEqual(await state.list(), {})
        with self.assertRaisesRegex(quorate.Failed, "reserved"):
            async with state.register("\0quorate/a", ""):
                self.fail("the block has begun")

    @on_each_backend
    async def test_a_cancellation_at_any_moment_withdraws_the_key(self, state):
        for number in range(20):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(number / 1000), state.register(str(number), ""):
                    await asyncio.Future()
        await eventually(state.list, {})

    async def test_a_key_is_withdrawn_while_a_critical_check_fails(self):
        node, results = await self.node(), [True]
        node.add_check("db", lambda: results[-1], critical=True, every=0.05)
        async with node.register("k", "v"):
            for is_healthy, value in [(True, b"v"), (False, None), (True, b"v")]:
                results.append(is_healthy)
                await eventually(lambda: node.get("k"), value)

    async def test_the_key_of_a_killed_process_expires(self):
        source = """
            with quorate.sync.connect(url, timeout=40).register("k", "v"):
                input("registered\\n")"""
        node = await self.use("node")
        program = await self.program(source, url=self.url)
        await program.line()
        self.assertEqual(await node.get("k"), b"v")
        await program.exit(signal.SIGKILL)
        await eventually(node.list, {})

    async def test_a_started_registration_lasts_until_the_exit(self):
        source = """
            quorate.sync.connect(url, timeout=40).register("k", "v").start()
            input("registered\\n")"""
        node = await self.use("node")
        program = await self.program(source, url=self.url)
        await program.line()
        await node.delete("k")
        await eventually(lambda: node.get("k"), b"v")
        program.go()
        await self.succeeds(program)
        await eventually(node.list, {})

    async def test_a_key_is_withdrawn_while_its_event_loop_hangs(self):
        source = """
            async def main():
                async with quorate.connect(url, timeout=40, max_stall=1) as client:
                    async with client.register("k", "v"):
                        input("registered\\n")
                        await asyncio.Future()"""
        node = await self.use("node")
        program = await self.program(source, url=self.url)
        await program.line()
        await eventually(node.list, {})
        program.go()
        await eventually(node.list, {b"k": b"v"})
