"""Keys, watches, the status of a node, and bad input."""

import asyncio
import collections
import contextlib
import json
import math
import sys
import threading
import time

import quorate
from support import DEADLINE, Case, address, fetch, soon, until


class Keys(Case):
    async def test_bytes_and_objects_over_both_links(self):
        for link in await self.links():
            await link.set("a/é", "10")
            await link.set(b"a/\xff", b"\0")
            self.assertEqual(await link.list("a/"), {"a/é".encode(): b"10", b"a/\xff": b"\0"})
            self.assertFalse(await link.compare_and_swap("a/é", None, "9"))
            self.assertTrue(await link.compare_and_swap("a/é", "10", None))
            self.assertIsNone(await link.get("a/é"))
            self.assertEqual([await link.delete(b"a/\xff") for _ in "12"], [True, False])
            await link.json.set("o", {"b": [1.5], "a": None})
            self.assertEqual(await link.get("o"), b'{"a":null,"b":[1.5]}')
            self.assertEqual(await link.json.list("o"), {"o": {"a": None, "b": [1.5]}})

    async def test_whatever_json_get_returns_can_be_swapped(self):
        node = await self.node()
        for stored, read in [
            ('{ "b": 1, "a": 2 }', {"a": 2, "b": 1}),
            ("NaN", "NaN"),
            ("null", None),
        ]:
            await node.set("k", stored)
            self.assertEqual(await node.json.get("k"), read)
            self.assertFalse(await node.json.compare_and_swap("k", "other", 1))
            self.assertTrue(await node.json.compare_and_swap("k", read, 1))

    async def test_a_json_swap_compares_number_keys_as_text(self):
        node = await self.node()
        await node.set("k", '{"2": 0, "10": 0}')
        self.assertTrue(await node.json.compare_and_swap("k", {2: 0, 10: 0}, 1))

    async def test_p3_a_cancelled_read_of_a_watch_loses_no_change(self):
        for link in await self.links():

            async def write(first, link=link):
                for number in range(first, 2000, 20):
                    await link.set(f"w/{number}", "")

            seen, timeouts = [], 0
            async with link.watch("w/") as changes, asyncio.timeout(DEADLINE):
                writers = asyncio.gather(*map(write, range(20)))
                while len(seen) < 2000:
                    try:
                        async with asyncio.timeout(0.0003 * (len(seen) % 2)):
                            seen.append(await anext(changes))
                    except TimeoutError:
                        timeouts += 1
                await writers
            self.assertEqual({it.key for it in seen}, {b"w/%d" % it for it in range(2000)})
            self.assertEqual(seen, sorted(seen, key=lambda it: it.revision))
            self.assertGreater(timeouts, 0)

    async def test_a_watch_reports_a_deletion_and_a_gap(self):
        node = await self.node()
        await node.set("k", "before")
        async with node.watch() as changes:
            await node.delete("k")
            change = await soon(anext(changes))
            self.assertEqual((change.key, change.value), (b"k", None))
            for _ in range(80):
                await node.set("k", bytes(500_000))
            read_ahead = []
            while not isinstance(change := await soon(anext(changes)), quorate.Gap):
                read_ahead.append(change)
            self.assertLessEqual(len(read_ahead), 3)

    async def test_a_watch_yields_many_changes_in_one_turn_but_lets_the_loop_turn(self):
        for link in await self.links():
            async with link.watch("w/") as changes:
                for _ in range(2):
                    await asyncio.gather(*(link.set(f"w/{it}", "") for it in range(1000)))
                turns = 0

                def turn():
                    nonlocal turns, ticker
                    turns += 1
                    time.sleep(0.002)
                    ticker = asyncio.get_running_loop().call_soon(turn)

                ticker = asyncio.get_running_loop().call_soon(turn)
                for _ in range(1000):
                    await anext(changes)
                self.assertLess(turns, 500)
                turns = 0
                for _ in range(20):
                    await anext(changes)
                    time.sleep(0.01)  # noqa: ASYNC251 - the reader is slow
                ticker.cancel()
                self.assertGreaterEqual(turns, 19)

    async def test_the_watches_of_a_loop_share_their_time_slice(self):
        node = await self.node()
        turn, handled = 0, collections.Counter()

        async def follow(changes):
            for _ in range(10):
                await anext(changes)
                handled[turn] += 1
                time.sleep(0.001)  # noqa: ASYNC251

        async with contextlib.AsyncExitStack() as stack:
            watches = [await stack.enter_async_context(node.watch()) for _ in range(20)]
            for _ in range(20):
                await node.set("k", "")
            readers = asyncio.gather(*map(follow, watches))
            while not readers.done():
                turn += 1
                await asyncio.sleep(0)
        # Each gets one change, and the slice has room for five more.
        self.assertLessEqual(max(handled.values()), 26)

    async def test_a_closed_watch_lets_go_of_its_changes_although_it_is_still_referenced(self):
        node = await self.node()
        async with node.watch() as changes:
            native = changes._watch
        await node.set("k", "")
        await asyncio.to_thread(native.ready().wait)
        await until(lambda: native.take() is False)
        await node.set("k", "")
        await node.get("k")
        self.assertIs(native.take(), False)

    async def test_leaving_the_block_ends_each_waiting_read_of_a_watch(self):
        node = await self.node()
        async with node.watch() as changes:
            reads = [asyncio.ensure_future(anext(changes, "ended")) for _ in range(3)]
            await node.get("k")
        self.assertEqual(await soon(asyncio.gather(*reads)), ["ended"] * 3)

    async def test_threads_with_their_own_loops_share_a_node(self):
        node = await self.node()

        async def count():
            for _ in range(10):
                async with node.lock("count", timeout=DEADLINE) as lock:
                    await lock.state.json.set("n", (await node.json.get("n") or 0) + 1)

        await asyncio.gather(*(asyncio.to_thread(asyncio.run, count()) for _ in range(4)))
        self.assertEqual(await node.json.get("n"), 40)


class Status(Case):
    async def test_a_node_that_never_asks_for_a_primary_is_healthy(self):
        api = address()
        node = await self.node(api=api)
        await node.ready()
        info = node.info()
        self.assertEqual((info.leader.node_id, info.nodes), ("n1", {"n1": "LEADER"}))
        self.assertEqual(f"{info.leader.address}:{info.leader.port}", info.address)
        self.assertEqual((await node.replication()).lag_seconds, {"n1": 0})
        async with asyncio.timeout(DEADLINE):
            while (await node.failover.status()).state != "FAILED":
                await asyncio.sleep(0.05)
        self.assertTrue(json.loads(await fetch(f"http://{api}/v1/cluster"))["is_healthy"])

    async def test_options_of_an_api_that_is_off_cause_a_warning(self):
        with self.assertLogs("quorate", "WARNING") as logs:
            await self.node(options={"api.drain_grace": 1})
            await until(lambda: any("set api.port" in line for line in logs.output))

    async def test_a_listing_of_json_includes_keys_that_are_not_text(self):
        node = await self.node()
        await node.json.set(b"\xff", 1)
        self.assertEqual(await node.json.list(b"\xff"), {"\udcff": 1})

    async def test_a_check_may_return_a_status_or_exit(self):
        node = await self.node()
        checks = {
            "zero": (lambda: 0, "unhealthy"),
            "word": (lambda: "UNHEALTHY", "unhealthy"),
            "degraded": (lambda: "degraded", "degraded"),
            "true": (lambda: True, "healthy"),
            "exit 0": (sys.exit, "healthy"),
            "exit 2": (lambda: sys.exit(2), "unhealthy"),
        }
        for name, (check, _) in checks.items():
            node.add_check(name, check, every=0.02)
        wanted = {name: status for name, (_, status) in checks.items()}
        await until(lambda: {k: v.status for k, v in node.health().components.items()} == wanted)

    async def test_multi_master_data_needs_its_mode(self):
        with self.assertRaisesRegex(quorate.Failed, "multi_master"):
            await (await self.node()).merged.add("n")
        node = await self.node("n2", options={"replication.mode": "multi_master"})
        await node.ready()
        merged = node.merged.at_level("strong")
        await merged.set("k", "v")
        await merged.add("k", -2)
        for element in "ba":
            await merged.insert("k", element)
        self.assertEqual(await merged.get("k"), b"v")
        self.assertEqual(await merged.count("k"), -2)
        self.assertEqual(await merged.elements("k"), [b"a", b"b"])
        await merged.delete("k")
        await merged.remove("k", "a")
        self.assertIsNone(await merged.get("k"))
        self.assertEqual([await merged.contains("k", it) for it in "ab"], [False, True])
        self.assertIsNone(await node.get("k"))
        self.assertRaisesRegex(ValueError, "eventual, quorum", merged.at_level, "all")
        with self.assertRaisesRegex(quorate.Failed, "nothing was written"):
            await merged.set("", "v")

    async def test_checks_fail_by_false_or_an_exception_and_a_stuck_one_is_not_repeated(self):
        node, calls, go = await self.node(), [], threading.Event()
        self.addCleanup(go.set)

        async def raises():
            raise OSError("no route")

        node.add_check("good", lambda: None, every=0.02)
        node.add_check("false", lambda: False, every=0.02, type="cache")
        node.add_check("raises", raises, every=0.02, critical=True)
        node.add_check("stuck", lambda: calls.append(1) or go.wait(), every=0.02, timeout=0.05)
        wanted = dict.fromkeys(["false", "raises", "stuck"], "unhealthy") | {"good": "healthy"}
        await until(lambda: {k: v.status for k, v in node.health().components.items()} == wanted)
        self.assertIn("no route", node.health().components["raises"].detail)
        await until(lambda: calls)
        self.assertEqual(len(calls), 1)
        with self.assertRaisesRegex(quorate.Failed, "not ready.*raises"):
            await node.ready(0)

    async def test_a_component_that_becomes_unhealthy_is_recovered(self):
        node, is_up = await self.node(), threading.Event()
        is_up.set()
        node.add_check("db", is_up.is_set, recover=is_up.set, every=0.02)
        await until(lambda: node.health().status == "healthy")
        is_up.clear()
        await until(is_up.is_set)


class BadInput(Case):
    async def test_settings_are_refused_with_the_fix(self):
        for settings, text in [
            ({"config": {"CLUSTER_SEED_NODE": "a"}}, "did you mean 'CLUSTER_SEED_NODES'"),
            ({"config": {"cluster_port": 1}}, "did you mean 'CLUSTER_PORT'"),
            ({"options": {"cluster.nmae": "a"}}, "did you mean .*cluster.name"),
            ({"options": {"store.url": "etcd://127.0.0.1:1", "store.uses": "peers"}}, "in Python"),
            ({}, "^data_dir is not set"),
            ({"config": {}}, "^CLUSTER_DATA_DIR is not set"),
            ({"config": {"CLUSTER_ADDRESS": "0.0.0.0"}}, "CLUSTER_INSECURE"),
        ]:
            with self.assertRaisesRegex(quorate.ConfigError, text):
                quorate.Node(**settings)

    async def test_wrong_arguments_raise_before_anything_is_sent(self):
        node = await self.node()

        async def work(run):
            pass

        for kind, text, call in [
            (TypeError, "use .json", lambda: node.set("k", 1)),
            (TypeError, "not JSON serializable", lambda: node.json.set("k", {1})),
            (ValueError, "not JSON compliant", lambda: node.json.set("k", math.nan)),
            (ValueError, "ttl must be", lambda: node.lock("l", ttl=math.nan)),
            (ValueError, "timeout must be", lambda: node.lock("l", timeout=-1)),
            (TypeError, r"pass work, not work\(\)", lambda: node.job("j", work(None))),
            (TypeError, r"work\(run\)", lambda: node.as_primary(lambda: None)),
            (TypeError, "wrap the function", lambda: node.serve(work)),
            (ValueError, "not both", lambda: node.job("j", work, every=1, cron="* * * * *")),
            (quorate.ConfigError, "schedule", lambda: node.job("j", work, cron="nightly")),
            (quorate.Failed, "python -m quorate", self.node),
        ]:
            with self.subTest(text), self.assertRaisesRegex(kind, text):
                await soon(call())
        self.assertEqual(await node.list(), {})

    async def test_a_handle_after_its_end_says_so(self):
        node = await self.node()
        async with node.lock("l") as lock, node.watch() as changes:
            pass
        with self.assertRaisesRegex(quorate.LockLost, "has been released"):
            lock.check()
        with self.assertRaisesRegex(quorate.Failed, "inside `async with"):
            await anext(changes)
        await node.close()
        with self.assertRaisesRegex(quorate.Failed, "inside its `async with`"):
            await node.get("k")
