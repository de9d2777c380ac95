"""The scope of a lock or a run fences every handle, and the lock lasts as long as the work."""

import asyncio
import contextlib
import contextvars
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import quorate
from backends import BackendCase, blocking, on_each_backend
from quorate import managers
from support import DEADLINE, Case, address, soon, until

FOREVER = 3600


@dataclass
class Count:
    value: int = 0


class Interrupt(BaseException):
    """Like a cancellation, and unlike an ordinary exception, it interrupts the work."""


def take_away(lock):
    """Ends the lock behind its holder's back. Like a loss, that is no clean release."""
    lock._loan.interrupt()
    lock._loan.finish(None)
    lock._loan.released().wait()


async def outcome(write):
    try:
        await write
    except quorate.LockLost as error:
        assert "unfenced()" in str(error), error
        return "refused"
    return "written"


async def outcomes(keys):
    """The distinct results of all kinds of writes."""
    counts = keys.collection("count/", Count)

    async def work(tx):
        await tx.set("k", "v")

    writes = [
        lambda: keys.set("k", "v"),
        lambda: keys.compare_and_swap("k", "v", "w"),
        lambda: keys.json.update("n", lambda n: n + 1, default=0),
        lambda: keys.transact(work),
        lambda: counts.set("a", Count()),
        lambda: keys.delete("k"),
    ]
    return {await outcome(write()) for write in writes}


class Background:
    """A task that writes when it is asked to, like a pool that starts at its first use."""

    def __init__(self, write):
        self._asked = asyncio.Event()
        self._task = asyncio.create_task(self._run(write))

    async def _run(self, write):
        await self._asked.wait()
        return await outcome(write())

    async def write(self):
        self._asked.set()
        return await soon(self._task)


class Blocks(BackendCase):
    @on_each_backend
    async def test_a_block_fences_the_outer_handle_until_it_is_left(self, state):
        with self.assertRaises(quorate.LockLost):
            async with state.lock("l") as lock:
                self.assertEqual(await outcomes(state), {"written"})
                # Unlike the block, this task is not cancelled at the loss.
                after_loss = asyncio.create_task(self.after_loss(state, lock))
                await asyncio.Event().wait()
        self.assertEqual(await soon(after_loss), ({"refused"}, {"written"}))
        self.assertEqual(await outcomes(state), {"written"})

    async def after_loss(self, state, lock):
        take_away(lock)
        await state.collection("count/", Count).unfenced().set("a", Count())
        await state.json.unfenced().set("k", 1)
        return await outcomes(state), await outcomes(state.unfenced())

    @blocking
    def test_a_blocking_block_fences_the_outer_handle_until_it_is_left(self, state):
        counts = state.collection("count/", Count)
        writes = [
            lambda: state.set("k", "v"),
            lambda: state.json.update("n", lambda n: n + 1, default=0),
            lambda: state.transact(lambda tx: tx.set("k", "v")),
            lambda: counts.set("a", Count()),
        ]
        with self.assertRaisesRegex(quorate.LockLost, "somebody else"), state.lock("l") as lock:
            take_away(lock)
            for write in writes:
                self.assertRaisesRegex(quorate.LockLost, "unfenced", write)
            state.unfenced().json.set("k", 1)
            counts.unfenced().set("a", Count())
            left_behind = contextvars.copy_context()
        self.assertRaises(quorate.LockLost, left_behind.run, writes[0])
        for write in writes:
            write()

    @blocking
    def test_each_of_two_nested_locks_fences_in_whichever_order_they_end(self, state):
        for lost in range(2):
            blocks = [state.lock("a"), state.lock("b")]
            locks = [block.__enter__() for block in blocks]
            take_away(locks[lost])
            self.assertRaises(quorate.LockLost, state.set, "k", "v")
            blocks[1 - lost].__exit__(None, None, None)
            self.assertRaises(quorate.LockLost, state.set, "k", "v")
            self.assertRaises(quorate.LockLost, blocks[lost].__exit__, None, None, None)
            state.set("k", "v")

    @blocking
    def test_only_an_interruption_of_a_blocking_block_is_no_clean_release(self, state):
        contexts = []
        for error in (KeyError, GeneratorExit, Interrupt):
            with contextlib.suppress(error), state.lock("l"):
                contexts.append(contextvars.copy_context())
                raise error
        contexts[0].run(state.set, "k", "v")
        contexts[1].run(state.set, "k", "v")
        self.assertRaises(quorate.LockLost, contexts[2].run, state.set, "k", "v")

    @on_each_backend
    async def test_only_a_clean_release_sets_a_background_task_free(self, state):
        async with state.lock("l"):
            released = Background(lambda: state.set("k", "v"))
        with contextlib.suppress(KeyError):
            async with state.lock("l"):
                after_error = Background(lambda: state.set("k", "v"))
                raise KeyError
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(None) as timeout, state.lock("l"):
                interrupted = Background(lambda: state.set("k", "v"))
                timeout.reschedule(0)
                await asyncio.Event().wait()
        self.assertEqual(await released.write(), "written")
        self.assertEqual(await after_error.write(), "written")
        self.assertEqual(await interrupted.write(), "refused")
        await state.set("k", "v")

    async def test_closing_a_generator_releases_its_lock_cleanly(self):
        node = await self.node()

        async def rows():
            async with node.lock("l"):
                yield

        async with contextlib.aclosing(rows()) as generator:
            await anext(generator)
            left_behind = Background(lambda: node.set("k", "v"))
        self.assertEqual(await left_behind.write(), "written")

    async def test_a_block_that_another_task_leaves_no_longer_fences_its_holder(self):
        node = await self.node()
        block = node.lock("l")
        await block.__aenter__()
        await asyncio.create_task(block.__aexit__(Interrupt, Interrupt(), None))
        await node.set("k", "v")

    async def test_a_lock_fences_neither_another_state_nor_multi_master_data(self):
        node = await self.node(options={"replication.mode": "multi_master"})
        other = await self.enterAsyncContext(quorate.connect("memory://"))
        with contextlib.suppress(Interrupt):
            async with node.lock("l"):
                await other.set("k", "v")
                left_behind = Background(lambda: node.merged.add("visits", 1))
                raise Interrupt
        self.assertEqual(await left_behind.write(), "written")

    async def test_a_process_cannot_write_the_key_that_it_has_registered(self):
        node, client = await self.links()
        async with client.json.register("web/a", {"load": 0}):
            with self.assertRaisesRegex(quorate.Failed, "register it again"):
                await client.json.update("web/a", lambda _: {"load": 1})
            await node.json.set("web/a", {"load": 2})
        await client.json.set("web/a", {"load": 3})

    async def test_a_request_over_http_may_write_a_key_that_its_node_has_registered(self):
        api = address()
        node = await self.node(api=api)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        headers = {"Content-Type": "application/octet-stream"}
        request = urllib.request.Request(f"http://{api}/v1/kv/web", b"new", headers, method="PUT")
        async with node.register("web", "old"):
            await asyncio.to_thread(lambda: opener.open(request, timeout=DEADLINE).close())
            self.assertEqual(await node.get("web"), b"new")

    async def test_memory_refuses_the_writes_of_a_lock_after_its_shutdown(self):
        async with quorate.connect("memory://") as state, state.lock("l") as lock:
            await state.close()
            with self.assertRaises(quorate.Failed):
                await lock.state.unfenced().set("k", "v")


class Runs(BackendCase):
    async def run_once(self, job, has_begun):
        """Offers the job until it has begun, and then shuts it down."""
        offer = asyncio.create_task(job.run())
        result = await soon(has_begun)
        offer.cancel()
        await soon(asyncio.wait([offer]))
        return result

    async def leave_task_behind(self, node, offer):
        has_begun = asyncio.Future()

        async def work(run):
            await node.set("k", "held")
            has_begun.set_result(Background(lambda: node.set("k", "late")))
            await run.ends()

        return await self.run_once(offer(work), has_begun)

    async def test_the_task_of_a_job_that_was_told_to_end_stays_fenced(self):
        node = await self.node()
        left_behind = await self.leave_task_behind(node, lambda work: node.job("j", work))
        self.assertEqual(await left_behind.write(), "refused")

    async def test_the_task_of_a_former_primary_stays_fenced(self):
        node = await self.node()
        left_behind = await self.leave_task_behind(node, node.as_primary)
        async with asyncio.timeout(DEADLINE):
            while await asyncio.to_thread(node._open_node().holds_role().wait):
                await asyncio.sleep(0.01)
        self.assertEqual(await left_behind.write(), "refused")

    @blocking
    def test_a_blocking_job_fences_the_outer_handle(self, state):
        contexts = []
        has_begun = threading.Event()

        def work(run):
            state.set("k", "held")
            contexts.append(contextvars.copy_context())
            has_begun.set()
            run.ends()

        job = state.job("j", work).start()
        self.assertTrue(has_begun.wait(DEADLINE))
        job.stop()
        self.assertRaises(quorate.LockLost, contexts[0].run, state.set, "k", "late")

    async def test_a_run_and_a_check_inherit_no_fence_from_their_starter(self):
        node = await self.node()
        by_job, by_check = asyncio.Future(), asyncio.Future()

        async def write(result):
            written = await outcome(node.set("k", "v"))
            if not result.done():
                result.set_result(written)

        async def start():
            await has_ended.wait()
            node.add_check("c", lambda: write(by_check))
            return await self.run_once(node.job("j", lambda _: write(by_job)), by_job)

        has_ended = asyncio.Event()
        with contextlib.suppress(Interrupt):
            async with node.lock("l"):
                starter = asyncio.create_task(start())
                raise Interrupt
        has_ended.set()
        self.assertEqual([await soon(starter), await soon(by_check)], ["written", "written"])


class Executors(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.has_begun, self.may_end = threading.Event(), threading.Event()
        self.addCleanup(self.may_end.set)

    def export(self):
        self.has_begun.set()
        self.may_end.wait(DEADLINE)

    async def assert_held_until_the_thread_ends(self, lock):
        await until(lambda: lock.is_ending)
        self.assertTrue(lock.is_held)
        self.may_end.set()
        await until(lambda: not lock.is_held)

    async def test_a_cancelled_run_keeps_its_lock_until_its_thread_ends(self):
        node = await self.node()
        runs = []

        async def work(run):
            runs.append(run)
            # The program may set its executor at any time.
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1, "own"))
            name = await asyncio.to_thread(lambda: threading.current_thread().name)
            self.assertRegex(name, "^own")
            try:
                await asyncio.to_thread(self.export)
            finally:
                runs.append("ended")

        offer = asyncio.create_task(node.job("j", work).run())
        await until(self.has_begun.is_set)
        offer.cancel()
        await until(lambda: "ended" in runs and not runs[0]._holder)
        await self.assert_held_until_the_thread_ends(runs[0])
        await soon(asyncio.wait([offer]))

    async def test_a_run_waits_for_a_call_that_it_has_not_awaited(self):
        node = await self.node()
        has_run = asyncio.Future()

        async def work(run):
            self.task = asyncio.create_task(asyncio.to_thread(self.export))
            await until(self.has_begun.is_set)
            has_run.set_result(run)

        offer = asyncio.create_task(node.job("j", work, every=FOREVER).run())
        with self.assertLogs("quorate", "WARNING") as log:
            await until(lambda: any("keeps its lock until" in line for line in log.output))
        await self.assert_held_until_the_thread_ends(await soon(has_run))
        offer.cancel()
        await soon(asyncio.wait([offer]))

    async def in_background(self):
        await asyncio.to_thread(self.export)

    async def test_a_block_is_held_until_the_thread_that_it_has_given_up_on_ends(self):
        node = await self.node()
        for way in ("cancels", "stops waiting", "raises"):
            self.has_begun.clear()
            self.may_end.clear()
            with contextlib.suppress(KeyError):
                async with node.lock("l") as lock:
                    is_direct = way == "stops waiting"
                    call = asyncio.to_thread(self.export) if is_direct else self.in_background()
                    task = asyncio.create_task(call)
                    await until(self.has_begun.is_set)
                    if way == "cancels":
                        task.cancel()
                    elif way == "raises":
                        raise KeyError
            await self.assert_held_until_the_thread_ends(lock)

    async def test_a_call_that_never_starts_or_that_a_background_task_awaits_keeps_no_block(self):
        node = await self.node()
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(1))
        async with node.lock("l") as lock:
            background = asyncio.create_task(self.in_background())
            await until(self.has_begun.is_set)
            loop.run_in_executor(None, self.fail).cancel()
        await until(lambda: not lock.is_held)
        self.assertFalse(background.done())

    async def test_a_call_in_the_default_executor_is_in_the_scope(self):
        node = await self.node()
        loop = asyncio.get_running_loop()
        with contextlib.suppress(Interrupt):
            async with node.lock("l"):
                context = await loop.run_in_executor(None, contextvars.copy_context)
                raise Interrupt
        write = asyncio.create_task(outcome(node.set("k", "v")), context=context)
        self.assertEqual(await write, "refused")


class Managers(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        port = address().partition(":")[2]
        managers.configure({"CLUSTER_PORT": port, "CLUSTER_DATA_DIR": self.directory})
        self.addAsyncCleanup(managers.shutdown)
        self.state = managers.DistributedStateManager.get_instance()
        await self.state.enable()

    def lose(self, lock_id):
        take_away(managers._shared.locks._held["l", lock_id].lock)

    async def test_the_lock_pattern_works_again_after_a_loss(self):
        state = self.state
        ways = [
            lambda call: call,
            asyncio.create_task,
            lambda call: asyncio.wait_for(call, DEADLINE),
        ]
        for run in ways:
            lock_id = await run(state.acquire_lock("l"))
            try:
                await state.set_state("balance", 1)
                left_behind = Background(lambda: state.set_state("balance", 2))
                self.lose(lock_id)
                self.assertEqual(await outcome(state.set_state("balance", 2)), "refused")
                self.assertEqual(await outcome(state.delete_state("balance")), "refused")
                await state.unfenced().set_state("log", "lost")
            finally:
                self.assertFalse(await run(state.release_lock("l", lock_id)))
            self.assertEqual(await left_behind.write(), "refused")
            self.assertTrue(await state.compare_and_swap("balance", 1, 3))

    async def test_a_release_by_another_task_ends_the_fence_of_the_holder(self):
        async def release():
            return await self.state.release_lock("l", lock_id)

        lock_id = await self.state.acquire_lock("l")
        self.lose(lock_id)
        self.assertFalse(await asyncio.create_task(release(), context=contextvars.Context()))
        await self.state.set_state("k", 1)

    async def test_a_release_ends_the_fence_although_another_task_has_the_lock_by_now(self):
        lock_id = await self.state.acquire_lock("l")
        self.lose(lock_id)

        async def acquire():
            return await self.state.acquire_lock("l")

        self.assertTrue(await asyncio.create_task(acquire(), context=contextvars.Context()))
        self.assertFalse(await self.state.release_lock("l", lock_id))
        await self.state.set_state("k", 1)

    async def test_only_a_clean_release_sets_a_background_task_free(self):
        for error, expected in [(None, "written"), (KeyError, "written"), (Interrupt, "refused")]:
            lock_id = await self.state.acquire_lock("l")
            with contextlib.suppress(KeyError, Interrupt):
                try:
                    left_behind = Background(lambda: self.state.set_state("k", 1))
                    if error:
                        raise error
                finally:
                    await self.state.release_lock("l", lock_id)
            self.assertEqual(await left_behind.write(), expected)

    async def test_the_cancellation_of_a_task_that_was_handed_a_lock_fences_no_other(self):
        async def process(lock_id):
            try:
                await asyncio.Event().wait()
            finally:
                await self.state.release_lock("l", lock_id)

        worker = asyncio.create_task(process(await self.state.acquire_lock("l")))
        sibling = Background(lambda: self.state.set_state("k", 1))
        await asyncio.sleep(0)
        worker.cancel()
        await soon(asyncio.wait([worker]))
        self.assertEqual(await sibling.write(), "written")

    async def test_a_lock_is_held_until_its_thread_ends(self):
        may_end = threading.Event()
        self.addCleanup(may_end.set)
        lock_id = await self.state.acquire_lock("l")
        call = asyncio.get_running_loop().run_in_executor(None, may_end.wait, DEADLINE)
        self.assertTrue(await self.state.release_lock("l", lock_id))
        self.assertIsNone(await self.state.acquire_lock("l", timeout_seconds=0))
        may_end.set()
        await call
        self.assertTrue(await self.state.acquire_lock("l", timeout_seconds=DEADLINE))

    async def test_the_scope_does_not_grow_with_each_attempt_to_lock(self):
        holder = asyncio.create_task(self.state.acquire_lock("l"))
        await holder
        for _ in range(5):
            self.assertIsNone(await self.state.acquire_lock("l", timeout_seconds=0))
        self.assertEqual(len(quorate._common._scope.current.get()), 2)
