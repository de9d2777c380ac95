"""Locks that are lost, cancelled or held by a blocked loop."""

import asyncio
import threading
import time

import quorate
from support import DEADLINE, Case, soon, until

FOREVER = 3600


def block_while(condition):
    end = time.monotonic() + DEADLINE
    while condition():
        assert time.monotonic() < end
        time.sleep(0.01)


class Locks(Case):
    async def is_free(self, link, timeout):
        try:
            async with link.lock("l", timeout=timeout):
                return True
        except quorate.LockHeld:
            return False

    async def test_p2_a_lost_lock_cancels_the_body(self):
        node, client = await self.links()
        with self.assertRaises(quorate.LockLost):
            async with asyncio.timeout(DEADLINE), client.lock("l", ttl=2):
                await node.close()
                await asyncio.Event().wait()
        self.assertEqual(asyncio.current_task().cancelling(), 0)

    async def test_p2_a_loss_is_raised_while_the_exit_waits_for_a_thread(self):
        node, client = await self.links()

        async def close_after_the_body(lock):
            await lock.ends()
            await node.close()

        with self.assertRaises(quorate.LockLost):
            async with client.lock("l", ttl=4) as lock:
                thread = lock.in_thread(block_while, lambda: lock.is_held)
                tasks = asyncio.gather(thread, close_after_the_body(lock))
                await asyncio.sleep(0)
        await soon(tasks)

    async def test_p2_p5_a_blocked_body_loses_its_lock_and_its_writes_are_refused(self):
        node = await self.node()
        client = await self.client(node, max_stall=1)
        with (
            self.assertLogs("quorate", "ERROR"),
            self.assertRaisesRegex(quorate.LockLost, "max_stall"),
        ):
            async with client.lock("l", ttl=FOREVER) as lock:
                block_while(lambda: lock.is_held)
                self.assertRaises(quorate.LockLost, lock.check)
        async with node.lock("l", timeout=DEADLINE) as later:
            self.assertGreater(later.token, lock.token)
            with self.assertRaises(quorate.LockLost):
                await lock.state.set("k", "late")
        self.assertIsNone(await node.get("k"))

    async def test_p3_cancelled_waits_leave_no_lock_behind(self):
        for link in await self.links():

            async def hold(link=link):
                async with link.lock("l", ttl=FOREVER, timeout=FOREVER):
                    await asyncio.Event().wait()

            kept = []
            for number in range(500):
                task = asyncio.create_task(hold())
                await asyncio.sleep(0)
                # With the loop blocked, the lock may arrive before the task hears of it.
                time.sleep(number % 20 / 5000)  # noqa: ASYNC251
                task.cancel()
                try:
                    await task
                except asyncio.CancelledError as error:
                    kept.append(error)
            self.assertEqual(len(kept), 500)
            self.assertTrue(await self.is_free(link, DEADLINE))

    async def test_p3_the_release_waits_for_a_thread_even_if_it_is_cancelled(self):
        node, started, go = await self.node(), threading.Event(), threading.Event()
        self.addCleanup(go.set)

        async def hold():
            async with node.lock("l", ttl=FOREVER) as lock:
                await lock.in_thread(lambda: started.set() or go.wait())

        task = asyncio.create_task(hold())
        await until(started.is_set)
        for is_done in (False, True):
            task.cancel()
            self.assertFalse(await self.is_free(node, 0.3))
            self.assertEqual(task.done(), is_done)
        go.set()
        self.assertTrue(await self.is_free(node, DEADLINE))

    async def assert_thread_keeps_lock(self, node, hold, cancellations):
        """The task `hold(work)` ends when it is cancelled, but "l" is held until `work` returns."""
        started, go = threading.Event(), threading.Event()
        task = asyncio.create_task(hold(lambda: started.set() or go.wait()))
        try:
            await until(started.is_set)
            for _ in range(cancellations):
                task.cancel()
                self.assertFalse(await self.is_free(node, 0.3))
            await until(task.done)
        finally:
            go.set()
        self.assertTrue(await self.is_free(node, DEADLINE))

    async def test_p3_a_thread_of_an_outer_lock_keeps_the_inner_one(self):
        node = await self.node()
        async with node.lock("outer", ttl=FOREVER) as outer:

            async def hold(work):
                async with node.lock("l", ttl=FOREVER):
                    await outer.in_thread(work)

            await self.assert_thread_keeps_lock(node, hold, 1)

    async def test_p3_a_thread_of_an_inner_lock_keeps_the_outer_one(self):
        node = await self.node()

        async def hold(work):
            async with node.lock("l", ttl=FOREVER), node.lock("inner", ttl=FOREVER) as inner:
                await asyncio.shield(inner.in_thread(work))

        await self.assert_thread_keeps_lock(node, hold, 2)

    async def test_p3_a_thread_in_a_subtask_of_a_run_keeps_the_lock_around_it(self):
        node, runs = await self.node(), asyncio.Queue()

        async def hold(work):
            async def job(run):
                runs.put_nowait(asyncio.current_task())
                async with node.lock("l", ttl=FOREVER):
                    await asyncio.gather(run.in_thread(work))

            offer = asyncio.create_task(node.job("j", job, every=FOREVER, attempts=1).run())
            self.addCleanup(offer.cancel)
            await (await runs.get())

        await self.assert_thread_keeps_lock(node, hold, 1)

    async def test_a_background_thread_keeps_only_its_own_lock(self):
        node, started, go = await self.node(), threading.Event(), threading.Event()
        async with node.lock("outer", ttl=FOREVER) as outer:
            try:
                async with node.lock("l", ttl=FOREVER):
                    task = asyncio.create_task(outer.in_thread(lambda: started.set() or go.wait()))
                    await until(started.is_set)
                async with node.lock("l", ttl=FOREVER, timeout=DEADLINE):
                    task.cancel()
                    await asyncio.wait([task])
                self.assertTrue(await self.is_free(node, DEADLINE))
            finally:
                go.set()

    async def test_p3_a_closed_loop_leaves_the_lock_to_its_thread(self):
        node, go = await self.node(), threading.Event()
        self.addCleanup(go.set)

        async def hold(started):
            async with node.lock("l", ttl=FOREVER) as lock:
                started.set()
                await lock.in_thread(go.wait)

        async def main():
            task = asyncio.create_task(hold(started := asyncio.Event()))
            await started.wait()
            task.cancel()
            await asyncio.wait([task], timeout=0.1)

        await asyncio.to_thread(asyncio.run, main())
        self.assertFalse(await asyncio.to_thread(asyncio.run, self.is_free(node, 0.5)))
        go.set()
        self.assertTrue(await self.is_free(node, DEADLINE))

    async def test_exceptions_and_outer_timeouts_pass_through_and_release(self):
        node = await self.node()
        with self.assertRaises(ZeroDivisionError):
            async with node.lock("l", ttl=FOREVER) as lock:
                self.assertEqual(await lock.in_thread(int, "ff", base=16), 255)
                await lock.in_thread(lambda: 1 / 0)
        with self.assertRaises(TimeoutError):
            async with asyncio.timeout(None) as limit, node.lock("l", ttl=FOREVER):
                limit.reschedule(0)
                await asyncio.Event().wait()
        self.assertTrue(await self.is_free(node, 0))

    async def test_a_stopping_node_tells_its_holders(self):
        node = await self.node()
        async with node.lock("l") as lock:
            closing = asyncio.create_task(node.close())
            await soon(lock.ends())
        await closing


class Jobs(Case):
    async def serve(self, link, *jobs):
        task = asyncio.create_task(link.serve(*jobs))
        self.addAsyncCleanup(asyncio.gather, task, return_exceptions=True)
        self.addCleanup(task.cancel)
        return task

    async def test_p4_a_failed_run_is_logged_and_tried_again_with_the_same_key(self):
        _, client = await self.links()
        runs = []

        async def work(run):
            runs.append((run.due, run.key("pay")))
            if len(runs) == 1:
                raise OSError("no bank")

        with self.assertLogs("quorate", "ERROR") as logs:
            await self.serve(client, client.job("j", work, cron="* * * * * *"))
            await until(lambda: len(runs) >= 3)
        self.assertRegex(logs.output[0], "(?s)Traceback.*no bank")
        self.assertEqual(runs[0], runs[1])
        self.assertEqual(runs[0][1], f"j/{runs[0][0].timestamp():.0f}000/pay")
        self.assertLess(runs[1][0], runs[2][0])

    async def test_p4_p5_a_run_that_has_lost_its_lock_does_not_overlap_the_next(self):
        node, runs, go = await self.node(), [], threading.Event()
        self.addCleanup(go.set)
        client = await self.client(node, max_stall=1)
        await self.serve(client, client.job("j", lambda run: runs.append(run) or go.wait()))
        await until(lambda: runs)
        block_while(lambda: runs[0].is_held)
        # The job goes to a process that can run it.
        elsewhere = asyncio.Event()

        async def work(run):
            elsewhere.set()
            await run.ends()

        other = await self.serve(node, node.job("j", work))
        await soon(elsewhere.wait())
        other.cancel()
        await asyncio.wait([asyncio.create_task(until(lambda: len(runs) > 1))], timeout=2.5)
        self.assertEqual(len(runs), 1)
        go.set()
        await until(lambda: len(runs) > 1)
        self.assertGreater(runs[1].token, runs[0].token)

    async def test_p3_a_shutdown_keeps_the_job_until_its_thread_has_ended(self):
        node, client = await self.links()
        runs, go = [], threading.Event()
        self.addCleanup(go.set)
        job = client.job(
            "j", lambda run: runs.append(run) or go.wait(), every=FOREVER, finish_within=0
        )
        task = asyncio.create_task(job.run())
        await until(lambda: runs)
        task.cancel()
        await asyncio.wait([task], timeout=1)
        self.assertTrue(runs[0].is_held and runs[0].is_ending and not task.done())
        with self.assertRaisesRegex(quorate.Failed, "already running"):
            await job.run()
        go.set()
        await soon(asyncio.wait([task]))
        # The run has succeeded, so it is not repeated.
        with self.assertLogs("quorate") as logs:
            await asyncio.wait(
                [await self.serve(node, node.job("j", runs.append, every=FOREVER))], timeout=2
            )
        self.assertEqual(len(runs), 1, logs.output)

    async def test_what_a_run_has_closed_can_be_opened_again(self):
        for link in reversed(await self.links()):

            async def work(run, link=link):
                await link.close()

            await soon(link.serve(link.job(type(link).__name__, work, every=FOREVER)))
            async with link, link.lock("l", ttl=FOREVER, timeout=DEADLINE) as lock:
                self.assertFalse(lock.is_ending)

    async def test_a_node_stops_although_a_thread_does_not(self):
        node, runs, go = await self.node(), [], threading.Event()
        await self.serve(
            node, node.job("j", lambda run: runs.append(run) or go.wait(), finish_within=0)
        )
        self.addCleanup(go.set)
        await until(lambda: runs)
        await soon(node.close())

    async def test_p3_a_cancelled_serve_keeps_the_job_until_its_function_has_cleaned_up(self):
        node, steps = await self.node(), []

        async def work(run):
            try:
                steps.append("began")
                await asyncio.Event().wait()
            finally:
                await run.state.set("k", "cleaned up")

        task = await self.serve(node, node.job("j", work, every=FOREVER, finish_within=0.1))
        await until(lambda: steps)
        task.cancel()
        await soon(asyncio.wait([task]))
        self.assertEqual(await node.get("k"), b"cleaned up")


class Owners(Case):
    async def test_an_owner_shares_its_locks_and_does_not_wait_in_a_cycle(self):
        async def cross(owner, first, second):
            async with node.lock(first, owner=owner), node.lock(first, owner=owner, timeout=0):
                await both.wait()
                async with node.lock(second, owner=owner, timeout=DEADLINE):
                    pass

        node, both = await self.node(), asyncio.Barrier(2)
        crossing = cross("x", "a", "b"), cross("y", "b", "a")
        ends = await asyncio.gather(*crossing, return_exceptions=True)
        [error] = filter(None, ends)
        self.assertIsInstance(error, quorate.Deadlock)
        self.assertRegex(str(error), "deadlock of (x, y|y, x)")
