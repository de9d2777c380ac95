"""Three nodes, of which some are processes that hang, stop or are killed."""

import asyncio
import json
import signal
import threading
import time
import urllib.request

from support import DEADLINE, IS_FULL_SIZE, Case, address, soon, until

# Only a release can move the role before the deadline of a test.
LONG_LEASE = {"failover.health_check_interval": 20}
HOME = LONG_LEASE | {"failover.role": "primary"}

# A stall of two seconds causes no election, which would leave writes with an unknown outcome.
LASTING_LEADER = {"election.timeout_min": 2.6, "election.timeout_max": 3}


class Cluster(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.seeds = [address() for _ in range(3)]

    async def member(self, number, body, options=None, **settings):
        settings["options"] = LASTING_LEADER | (options or {})
        settings |= {"data_dir": f"n{number}", "bind": self.seeds[number], "seeds": self.seeds}
        source = f"""
            async def main():
                async with quorate.Node("n{number}", timeout=40, **settings) as node:
                    await node.ready(){body}"""
        return await self.program(source, settings=settings)

    async def local(self, number, options=None, **settings):
        settings["options"] = LASTING_LEADER | (options or {})
        return await self.node(f"n{number}", bind=self.seeds[number], seeds=self.seeds, **settings)

    def offer(self, job):
        task = asyncio.create_task(job.run())
        self.addAsyncCleanup(asyncio.gather, task, return_exceptions=True)
        self.addCleanup(task.cancel)

    async def test_a_node_publishes_its_zone(self):
        api = address()
        node = await self.node(zone="eu-west-1a", api=api)
        await node.ready(DEADLINE)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{api}/v1/members"
        with await asyncio.to_thread(opener.open, url, None, DEADLINE) as response:
            self.assertEqual(json.load(response)["members"][0]["zone"], "eu-west-1a")

    async def test_an_ephemeral_node_hands_over_although_a_thread_does_not_stop(self):
        options = {"cluster.ephemeral": True}
        api = address()
        old = await self.local(0, options, api=api, failover=False)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        response = await asyncio.to_thread(opener.open, f"http://{api}/v1/init", b"", DEADLINE)
        response.close()
        new = await self.local(1, options | {"cluster.leave_timeout": 1}, failover=False)
        await new.ready(DEADLINE)
        runs, go = [], threading.Event()
        job = old.job("j", lambda run: runs.append(run) or go.wait(), finish_within=0)
        task = asyncio.create_task(job.run())
        self.addCleanup(go.set)
        await until(lambda: runs)
        task.cancel()
        await soon(asyncio.wait([task]))
        await soon(old.close())
        await new.set("k", "v")

    async def test_p1_a_held_gil_does_not_stop_the_node_while_a_peer_dies(self):
        body = """
                    import ctypes
                    async with node.lock("l", ttl=10, timeout=40) as lock:
                        print("holding")
                        ctypes.PyDLL(None).sleep(15)
                        await lock.state.set("k", "kept")"""
        holder = await self.member(0, body)
        peer = await self.member(1, "; await node.serve()")
        await self.local(2)
        self.assertEqual(await holder.line(), "holding")
        await peer.exit(signal.SIGKILL)
        await self.succeeds(holder)

    async def test_p5_a_loop_that_hangs_gives_up_its_role_and_job(self):
        body = """
                    async def work(run):
                        print("working")
                        await run.ends()
                    asyncio.create_task(node.serve(node.as_primary(work), node.job("j", work, takeover=600)))
                    await asyncio.to_thread(input)
                    print("hanging")
                    time.sleep(600)"""
        first = await self.member(0, body, max_stall=3, options=HOME)
        nodes = [await self.local(number, options=LONG_LEASE) for number in (1, 2)]
        self.assertEqual([await first.line() for _ in "12"], ["working"] * 2)
        taken = set()

        async def work(run):
            taken.add(run.name)
            await run.ends()

        self.offer(nodes[0].as_primary(work))
        self.offer(nodes[0].job("j", work))
        first.go()
        self.assertEqual((await first.line(), taken), ("hanging", set()))
        began = time.monotonic()
        await until(lambda: len(taken) == 2)
        print(f"role and job moved after {time.monotonic() - began:.1f} s, with max_stall=3")

    async def test_p7_sigterm_in_serve_hands_over_the_role(self):
        body = """
                    async def work(run):
                        try:
                            print("primary")
                            await asyncio.Event().wait()
                        finally:
                            await run.state.set("k", "cleaned up")
                    await node.serve(node.as_primary(work))"""
        first = await self.member(0, body, options=HOME)
        nodes = [await self.local(number, options=LONG_LEASE) for number in (1, 2)]
        self.assertEqual(await first.line(), "primary")
        found = asyncio.Queue()

        async def work(run):
            found.put_nowait(await run.state.get("k"))
            await run.ends()

        self.offer(nodes[0].as_primary(work))
        await self.succeeds(first, signal.SIGTERM)
        self.assertEqual(await soon(found.get()), b"cleaned up")
        self.assertEqual((await nodes[1].failover.status()).primary_node, "n1")
        self.offer(nodes[1].as_primary(work))
        async with asyncio.timeout(40):
            while not (await nodes[0].failover.status()).secondary_nodes:
                await asyncio.sleep(0.05)
        move = await nodes[0].failover.switch_over()
        self.assertEqual((move.previous, move.to), ("n1", "n2"))

    async def test_no_acknowledged_write_is_lost_when_all_nodes_are_killed(self):
        body = """
                    async def write():
                        while True:
                            await node.set(key := os.urandom(8).hex(), "")
                            os.write(1, f"{key}\\n".encode())
                    await asyncio.gather(*(write() for _ in range(8)))"""
        acknowledged = set()
        for _ in range(3 if IS_FULL_SIZE else 1):
            members = [await self.member(number, body) for number in range(3)]
            for member in members * 100:
                acknowledged.add(await member.line())
            for _, rest, _ in await asyncio.gather(*(it.exit(signal.SIGKILL) for it in members)):
                acknowledged.update(rest.split())
        nodes = [await self.local(number) for number in range(3)]
        self.assertEqual(acknowledged - {key.decode() for key in await nodes[0].list()}, set())
        print(f"{len(acknowledged)} acknowledged writes survived")
