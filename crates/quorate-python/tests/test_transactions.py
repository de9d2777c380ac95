"""Transactions, and the ways in which their functions can end."""

import asyncio
import contextlib
import contextvars
import functools
import signal
from concurrent.futures import ThreadPoolExecutor

import quorate
from backends import BackendCase, blocking, on_each_backend
from support import DEADLINE, soon


async def transfer(tx):
    await asyncio.gather(
        tx.json.update("a", lambda it: it - 1, default=0),
        tx.json.update("b", lambda it: it + 1, default=0),
    )


class Rival:
    """Makes transfers in a task that is no part of the transaction that asks for them."""

    def __init__(self, state):
        self._state = state

    async def transfer(self):
        await asyncio.create_task(self._state.transact(transfer), context=contextvars.Context())


class Transactions(BackendCase):
    @on_each_backend
    async def test_concurrent_transfers_count_once_and_no_function_sees_half_of_one(self, state):
        sums = set()

        async def audit(tx):
            sums.add((await tx.get("a") or 0) + (await tx.get("b") or 0))

        async def work(state):
            for _ in range(5):
                await state.transact(transfer)
                await state.json.transact(audit)

        await asyncio.gather(*map(work, [state, await self.connect()] * 6))
        self.assertEqual(await state.json.list(), {"a": -60, "b": 60})
        self.assertEqual(sums, {0})

    @on_each_backend
    async def test_reads_see_earlier_writes_and_only_set_replaces_a_deadline(self, state):
        async def work(tx):
            await tx.set(b"\xff", b"\xfe", ttl=6000)
            await tx.set("set", "2")
            await tx.json.update("updated", lambda it: it + 1, ttl=6000)
            await tx.json.update("created", lambda it: it + 1, default=0, ttl=6000)
            return await tx.get(b"\xff"), await tx.delete("gone"), await tx.json.delete("gone")

        for key in ("set", "updated", "gone"):
            await state.set(key, "1", ttl=600)
        self.assertEqual(await state.transact(work), (b"\xfe", True, False))
        expected = {b"\xff": b"\xfe", b"set": b"2", b"updated": b"2", b"created": b"1"}
        self.assertEqual(await state.list(), expected)
        self.assertIsNone(await state.ttl("set"))
        for key, ttl in [(b"\xff", 6000), ("updated", 600), ("created", 6000)]:
            self.assert_ttl(await state.ttl(key), ttl)

    @on_each_backend
    async def test_a_conflict_is_retried_however_the_function_treats_it(self, state):
        async def ignore(tx):
            with contextlib.suppress(BaseException):
                return await tx.json.get("b")

        async def wrap(tx):
            try:
                return await tx.json.get("b")
            except BaseException as error:
                raise LookupError from error

        async def group(tx):
            async with asyncio.TaskGroup() as tasks:
                read = tasks.create_task(tx.json.get("b"))
            return read.result()

        async def work(read_b, seen, tx):
            seen.append(await tx.json.get("a"))
            await tx.set(f"attempt/{len(seen)}", "")
            if len(seen) == 1:
                await rival.transfer()
            return seen[-1], await read_b(tx)

        rival = Rival(state)
        for count, read_b in enumerate([lambda tx: tx.json.get("b"), ignore, wrap, group], 1):
            result = await state.transact(functools.partial(work, read_b, []))
            self.assertEqual(result, (-count, count))
            self.assertEqual(await state.list("attempt/"), {b"attempt/2": b""})
            self.assertEqual(asyncio.current_task().cancelling(), 0)

    @on_each_backend
    async def test_an_exception_or_a_cancellation_writes_nothing_and_frees_the_keys(self, state):
        async def fail():
            raise LookupError

        async def cancel():
            call.cancel()
            await asyncio.Future()

        async def ignore_cancellation():
            with contextlib.suppress(asyncio.CancelledError):
                await cancel()

        async def work(steps, tx):
            await transfer(tx)
            await steps.pop(0)()

        rival, errors = Rival(state), []
        patient = await self.connect(timeout=10 * DEADLINE)
        for end in (fail, cancel, ignore_cancellation):
            # The second attempt holds the turns of both keys.
            function = functools.partial(work, [rival.transfer, end])
            call = asyncio.create_task(patient.transact(function))
            errors += await asyncio.gather(call, return_exceptions=True)
            await soon(patient.transact(transfer))
        self.assertEqual(list(map(type, errors)), [LookupError] + [asyncio.CancelledError] * 2)
        self.assertEqual(await state.json.list(), {"a": -6, "b": 6})

    async def test_a_conflict_does_not_swallow_a_cancellation(self):
        async def work(tx):
            if await tx.get("a") is None:
                await rival.transfer()
                try:
                    await tx.get("b")
                finally:
                    asyncio.current_task().cancel()
                    await asyncio.sleep(0)

        node = await self.node()
        rival = Rival(node)
        with self.assertRaises(asyncio.CancelledError):
            await asyncio.create_task(node.transact(work))

    @on_each_backend
    async def test_a_cancellation_at_any_moment_leaves_all_writes_or_none(self, state):
        async def total(tx):
            return await tx.get("a") + await tx.get("b")

        for number in range(30):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(number / 3000):
                    await state.transact(transfer)
            await state.transact(transfer)
            self.assertEqual(await state.json.transact(total), 0)

    async def test_a_function_is_cancelled_at_the_timeout(self):
        async def hang(tx):
            await tx.set("k", "v")
            await never

        never = asyncio.Future()
        node = await self.use("node")
        client = await self.connect(timeout=3)
        with self.assertRaisesRegex(quorate.Failed, "deadline"):
            await soon(client.transact(hang))
        self.assertTrue(never.cancelled())
        self.assertEqual(await node.list(), {})

    async def test_a_transaction_that_loses_until_the_timeout_names_the_key(self):
        async def lose(tx):
            await tx.set("copy", await tx.get("a") or "")
            await steps.pop(0)()

        steps = [Rival(await self.use("node")).transfer, asyncio.Future]
        client = await self.connect(timeout=10)
        with self.assertRaisesRegex(quorate.Contended, '"a"'):
            await client.transact(lose)

    @on_each_backend
    async def test_a_lock_fences_the_commit(self, state):
        async with state.lock("l", ttl=DEADLINE, timeout=DEADLINE) as lock:
            await lock.state.transact(transfer)
        with self.assertRaises(quorate.LockLost):
            await lock.state.transact(transfer)
        self.assertEqual(await state.json.list(), {"a": -1, "b": 1})

    async def test_misuse_fails_the_whole_transaction(self):
        async def ignored(call):
            with contextlib.suppress(BaseException):
                await call

        async def forget_await(tx):
            tx.json.set("b", 1).close()

        async def return_the_rest(tx):
            await tx.set("c", "1")
            return transfer(tx)

        async def read_too_much(tx):
            await asyncio.gather(*(tx.get(str(number)) for number in range(200)))

        async def work(mistake, tx):
            await tx.set("a", "1")
            await mistake(tx)

        node = await self.node()
        for mistake, error, text in [
            (lambda _: node.json.get("b"), quorate.Failed, "go through `tx`"),
            (lambda _: node.transact(transfer), quorate.Failed, "go through `tx`"),
            (lambda _: ignored(node.set("b", "1")), quorate.Failed, "go through `tx`"),
            (lambda tx: ignored(tx.set("\0quorate/b", "1")), quorate.Failed, "reserved"),
            (read_too_much, quorate.Failed, "128"),
            (forget_await, TypeError, "not awaited"),
        ]:
            with self.assertRaisesRegex(error, text):
                await node.transact(functools.partial(work, mistake))
        with self.assertRaisesRegex(TypeError, "must be async"):
            await node.transact(lambda _: None)
        with self.assertRaisesRegex(TypeError, r"transfer\(\) without awaiting"):
            await node.transact(return_the_rest)
        kept = await node.transact(lambda tx: asyncio.sleep(0, tx))
        with self.assertRaisesRegex(quorate.Failed, "after its function had ended"):
            await kept.set("a", "1")
        self.assertEqual(await node.list(), {})


class Blocking(BackendCase):
    @blocking
    def test_threads_commit_each_transaction_once_unless_it_raises(self, cluster):
        def work(number, tx):
            count = tx.update("count", lambda it: it + 1, default=0, ttl=600)
            tx.delete(f"last/{count - 1}")
            tx.set(f"last/{count}", tx.get("count"), ttl=6000)
            if number % 2:
                raise LookupError
            return count

        with ThreadPoolExecutor(8) as pool:
            functions = (functools.partial(work, number) for number in range(40))
            calls = [pool.submit(cluster.json.transact, function) for function in functions]
        self.assertEqual(sorted(it.result() for it in calls[::2]), list(range(1, 21)))
        self.assertEqual({type(it.exception()) for it in calls[1::2]}, {LookupError})
        self.assertEqual(cluster.json.list(), {"count": 20, "last/20": 20})
        self.assert_ttl(cluster.ttl("count"), 600)
        self.assert_ttl(cluster.ttl("last/20"), 6000)
        self.assertRaisesRegex(TypeError, "quorate.connect", cluster.transact, transfer)

    async def test_ctrl_c_inside_a_function_writes_nothing_and_frees_the_key(self):
        source = """
            cluster = quorate.sync.connect(url, timeout=600)
            def hang(_):
                print("inside")
                while True:
                    time.sleep(0.01)
            def work(tx):
                tx.set("partial", "")
                if tx.get("k") == b"changed":  # The second attempt holds the key's turn.
                    hang(None)
                rival = threading.Thread(target=cluster.set, args=["k", "changed"])
                rival.start()
                rival.join()
            kept = []
            for call in (lambda: cluster.transact(work), lambda: cluster.update("k", hang)):
                try:
                    call()
                except KeyboardInterrupt as error:
                    kept.append(error)
            cluster.transact(lambda tx: tx.set("k", "free"))
            cluster.update("k", lambda it: it + b"!")"""
        for backend in ("node", "postgres"):
            state = await self.use(backend)
            program = await self.program(source, url=self.url)
            for _ in range(2):
                self.assertEqual(await program.line(), "inside")
                program.process.send_signal(signal.SIGINT)
            await self.succeeds(program)
            self.assertEqual(await state.list(), {b"k": b"free!"})

    async def test_a_signal_at_any_moment_tears_nothing_and_blocks_no_later_call(self):
        source = """
            cluster = quorate.sync.connect(url, timeout=600)
            def work(tx):
                a, b = (tx.json.update(key, lambda it: it + 1, default=0) for key in "ab")
                assert a == b
            def both():
                cluster.transact(work)
                cluster.json.update("n", lambda it: it + 1, default=0)
            def interrupt(frame, event, _):
                global steps
                is_ours = frame.f_globals["__name__"].startswith("quorate.")
                # Python runs signal handlers at these events.
                if event in ("call", "c_return") and is_ours:
                    steps += 1
                    if steps > len(kept):
                        raise KeyboardInterrupt
            kept = []
            while True:
                both()
                steps = 0
                try:
                    sys.setprofile(interrupt)
                    both()
                    sys.setprofile(None)
                    break
                except KeyboardInterrupt as error:
                    kept.append(error)
            assert len(kept) > 100, len(kept)"""
        await self.use("node")
        await self.succeeds(await self.program(source, url=self.url))

    async def test_the_exception_of_a_signal_handler_outranks_the_timeout_of_an_update(self):
        source = """
            import signal
            def soft_limit(number, frame):
                raise LookupError("soft limit")
            def slow(_):
                signal.alarm(4)
                while True:
                    time.sleep(0.01)
            signal.signal(signal.SIGALRM, soft_limit)
            try:
                quorate.sync.connect(url, timeout=3).update("k", slow)
            except LookupError as error:
                print(error)"""
        await self.use("node")
        program = await self.program(source, url=self.url)
        self.assertEqual(await self.succeeds(program), "soft limit\n")
