"""`update`, and keys with a TTL."""

import asyncio
import contextvars
import itertools
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import quorate
from backends import BackendCase, blocking, eventually, on_each_backend
from support import DEADLINE, address, fetch


def increment(keys, **settings):
    return keys.json.update("n", lambda count: count + 1, default=0, **settings)


class Updates(BackendCase):
    async def test_200_concurrent_increments_write_at_most_250_log_entries(self):
        api = address()
        node = await self.node(api=api, failover=False)
        self.url = node.info().address
        client, cluster = await self.connect(), self.connect_blocking()
        pool = self.enterContext(ThreadPoolExecutor(200))

        async def entries():
            metrics = await fetch(f"http://{api}/metrics")
            return int(re.search(r"^quorate_commit_index (\d+)", metrics, re.MULTILINE)[1])

        for call in (
            lambda: increment(node),
            lambda: increment(client),
            lambda: asyncio.wrap_future(pool.submit(increment, cluster)),
        ):
            await node.delete("n")
            before = await entries()
            counts = await asyncio.gather(*(call() for _ in range(200)))
            self.assertEqual(sorted(counts), list(range(1, 201)))
            self.assertLessEqual(await entries() - before, 250)

    @on_each_backend
    async def test_updates_share_turns_of_the_loop_but_not_contexts_or_exceptions(self, state):
        def function(count):
            # Counts the turns of the loop in which a function runs.
            if not is_counted.is_set():
                is_counted.set()
                next(turns)
                asyncio.get_running_loop().call_soon(is_counted.clear)
            if caller.get() == 150:
                raise SystemExit("150")
            return count + caller.get()

        async def add(number):
            caller.set(number)
            try:
                await state.json.update("n", function, default=0)
            except SystemExit:
                return number

        caller, turns, is_counted = contextvars.ContextVar(""), itertools.count(), asyncio.Event()
        self.assertEqual(set(await asyncio.gather(*map(add, range(200)))), {None, 150})
        self.assertEqual(await state.json.get("n"), sum(range(200)) - 150)
        self.assertLess(next(turns), 50)

    @on_each_backend
    async def test_two_clients_sell_exactly_the_stock(self, state):
        def sell(stock):
            if stock == 0:
                raise LookupError("sold out")
            return stock - 1

        await state.json.set("stock", 30)
        calls = [it.json.update("stock", sell) for it in [state, await self.connect()] * 25]
        results = await asyncio.gather(*calls, return_exceptions=True)
        sold = [it for it in results if not isinstance(it, LookupError)]
        self.assertEqual(sorted(sold), list(range(30)))

    @on_each_backend
    async def test_an_exception_about_a_value_that_is_never_committed_does_not_count(self, state):
        def check(value):
            seen.add(value)
            if value == b"refused":
                raise LookupError
            return "checked"

        async def refused():
            # Only the store rejects this TTL, after the next update has seen the value.
            with self.assertRaises(quorate.Failed):
                await state.update("k", lambda _: "refused", ttl=1e9)

        seen = set()
        async with asyncio.timeout(DEADLINE):
            while b"refused" not in seen:
                await asyncio.gather(state.update("k", check), refused(), state.update("k", check))
        self.assertEqual(await state.get("k"), b"checked")

    @on_each_backend
    async def test_cancelled_updates_count_at_most_once_and_hold_up_nobody(self, state):
        def append(number):
            def function(numbers):
                if number % 3 == 0:  # This one is about to write, and the next one is waiting.
                    tasks[number].cancel()
                    tasks[number + 1].cancel()
                numbers.append(number)
                return numbers

            return state.json.update("k", function, default=empty)

        empty = []
        tasks = [asyncio.create_task(append(number)) for number in range(60)]
        await asyncio.wait(tasks)
        stored = await state.json.get("k")
        self.assertEqual(len(stored), len(set(stored)))
        for number in range(2, 60, 3):
            self.assertEqual(tasks[number].result(), stored[: stored.index(number) + 1])
        self.assertEqual(empty, [])

    async def test_a_function_that_cannot_work_is_refused_and_writes_nothing(self):
        async def is_async(value):
            return value

        node = await self.node()
        await node.json.set("k", [1])
        for keys, function, advice in [
            (node.json, lambda it: it.append(2), "must return the new value"),
            (node.json, is_async, "can't be async"),
            (node.json, lambda: 1, r"function\(value\)"),
            (node, lambda _: 1, "use .json"),
        ]:
            with self.assertRaisesRegex(TypeError, advice):
                await keys.update("k", function)
        self.assertEqual(await node.json.get("k"), [1])

    @on_each_backend
    async def test_keys_and_values_may_be_binary_and_a_lock_fences_the_write(self, state):
        async with state.lock("l", ttl=DEADLINE, timeout=DEADLINE) as lock:
            self.assertEqual(await lock.state.update(b"\xff", lambda _: b"\xfe"), b"\xfe")
        with self.assertRaises(quorate.LockLost):
            await lock.state.update(b"\xff", lambda _: b"late")
        self.assertEqual(await state.update(b"\xff", lambda it: it + b"\0"), b"\xfe\0")

    @blocking
    def test_a_function_that_hangs_loses_its_turn_and_its_write(self, _):
        cluster = self.connect_blocking(timeout=3)
        has_begun, may_end = threading.Event(), threading.Event()

        def hang(_):
            has_begun.set()
            assert may_end.wait(DEADLINE)
            return "late"

        with ThreadPoolExecutor() as pool:
            hanging = pool.submit(cluster.update, "n", hang)
            self.assertTrue(has_begun.wait(DEADLINE))
            try:
                increment(cluster)
            except quorate.Failed:  # Its own deadline is only a moment later.
                increment(cluster)
            finally:
                may_end.set()
            self.assertRaisesRegex(quorate.Failed, '"n": .*deadline', hanging.result)
        self.assertEqual(cluster.get("n"), b"1")

    @blocking
    def test_a_function_must_not_call_the_client(self, cluster):
        with self.assertRaisesRegex(quorate.Failed, "called directly"):
            cluster.json.update("n", lambda _: increment(cluster))
        self.assertEqual(increment(cluster), 1)


class Ttls(BackendCase):
    @on_each_backend
    async def test_set_replaces_a_deadline_and_the_other_writes_keep_it(self, state):
        await increment(state, ttl=600)
        await increment(state, ttl=9000)
        await increment(state)
        self.assertTrue(await state.json.compare_and_swap("n", 3, 4, ttl=9000))
        self.assert_ttl(await state.ttl("n"), 600)
        await state.json.set("n", 5, ttl=6000)
        self.assert_ttl(await state.json.ttl("n"), 6000)
        await state.set("n", "6")
        self.assertFalse(await state.compare_and_swap("n", None, "7", ttl=600))
        self.assertTrue(await state.compare_and_swap("n", "6", "7", ttl=600))
        await increment(state, ttl=600)
        self.assertIsNone(await state.ttl("n"))
        await state.delete("n")
        self.assertTrue(await state.compare_and_swap("n", None, "7", ttl=0.001))
        await eventually(state.list, {})

    @blocking
    def test_each_blocking_write_takes_a_ttl(self, cluster):
        cluster.json.set("a", 1, ttl=600)
        cluster.json.compare_and_swap("b", None, 1, ttl=600)
        cluster.compare_and_swap("c", None, "1", ttl=600)
        increment(cluster, ttl=600)
        for key in "abcn":
            self.assert_ttl(cluster.json.ttl(key), 600)

    async def test_a_plain_job_function_has_ttls_and_transactions(self):
        def work(run):
            run.state.json.set("a", 1, ttl=600)
            run.state.transact(lambda tx: tx.set("b", tx.get("a")))

        node = await self.node()
        job = asyncio.create_task(node.job("j", work, every=600).run())
        await eventually(lambda: node.get("b"), b"1")
        job.cancel()
        self.assert_ttl(await node.ttl("a"), 600)

    async def test_an_impossible_ttl_writes_nothing(self):
        node = await self.node()
        for ttl, error in [(0, ValueError), ("5", TypeError), (1e9, quorate.Failed)]:
            with self.assertRaises(error):
                await node.set("k", "v", ttl=ttl)
        self.assertEqual(await node.list(), {})
