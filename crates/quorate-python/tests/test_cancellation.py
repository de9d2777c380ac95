"""Functions and blocks that miss a cancellation, or get several."""

import asyncio
import contextlib

import quorate
from quorate._tasks._cancellation import Cancellation
from support import DEADLINE, Case, soon, until


class MissedCancellations(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.server, self.link = await self.links()
        self.working = set()
        self.is_over = False
        self.addCleanup(setattr, self, "is_over", True)
        self.functions = (self.ignores_two, self.has_a_backlog)

    async def ignores_two(self, lock):
        with self.counted(lock):
            for _ in range(2):
                with contextlib.suppress(asyncio.CancelledError):
                    await self.idle()
            await self.idle()

    async def has_a_backlog(self, lock):
        """On Python 3.11, `wait_for` swallows every cancellation if its call never has to wait."""
        has_item = asyncio.Event()
        has_item.set()

        async def items():
            while not self.is_over:
                yield await asyncio.wait_for(asyncio.create_task(has_item.wait()), DEADLINE)

        with self.counted(lock):
            async for _ in items():
                pass

    async def idle(self):
        while not self.is_over:
            await asyncio.sleep(0.01)

    @contextlib.contextmanager
    def counted(self, lock):
        self.working.add(lock)
        try:
            yield
        finally:
            self.working.remove(lock)

    async def start_jobs(self, **settings):
        jobs = [self.link.job(work.__name__, work, **settings) for work in self.functions]
        task = asyncio.create_task(self.link.serve(*jobs))
        self.addCleanup(task.cancel)
        await until(lambda: len(self.working) == len(jobs))
        return task

    async def test_p2_a_block_ends_after_the_loss_of_its_lock(self):
        async def hold(work):
            with self.assertRaises(quorate.LockLost):
                async with self.link.lock(work.__name__, ttl=4, timeout=DEADLINE) as lock:
                    await work(lock)
            await asyncio.sleep(0.3)  # No cancellation may follow the block.
            return asyncio.current_task().cancelling()

        holders = asyncio.gather(*map(hold, self.functions))
        await until(lambda: len(self.working) == 2)
        await self.server.close()
        self.assertEqual(await soon(asyncio.shield(holders)), [0, 0])

    async def test_p2_a_job_ends_after_the_loss_of_its_lock(self):
        await self.start_jobs(takeover=4, finish_within=600)
        await self.server.close()
        await until(lambda: not self.working)

    async def test_p7_a_job_ends_after_a_shutdown_has_left_it_behind(self):
        task = await self.start_jobs(takeover=600, finish_within=0)
        task.cancel()
        await until(lambda: not self.working)


async def handle_failed_child():
    """Before Python 3.13, this leaves the task's `cancelling()` one too high."""

    async def fail():
        raise OSError

    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())


async def forever():
    await asyncio.Event().wait()


class OtherCancellations(Case):
    async def test_p2_a_block_that_has_handled_a_failed_child_raises_lock_lost(self):
        node, client = await self.links()
        ready = []

        async def waits():
            ready.append(True)
            await forever()

        async def gathers():
            await asyncio.gather(waits(), forever())

        async def misses_the_first():
            with contextlib.suppress(asyncio.CancelledError):
                await waits()
            await handle_failed_child()
            await forever()

        async def handles_a_timeout():
            try:
                await asyncio.wait_for(forever(), 0.01)
            except TimeoutError:
                await waits()

        async def nests():
            await hold(waits, "inner")

        async def hold(work, name):
            async with client.lock(name, ttl=4, timeout=DEADLINE):
                await handle_failed_child()
                await work()

        works = (waits, gathers, misses_the_first, handles_a_timeout, nests)
        holders = asyncio.gather(*(hold(it, it.__name__) for it in works), return_exceptions=True)
        await until(lambda: len(ready) == len(works))
        await node.close()
        self.assertEqual([type(it) for it in await soon(holders)], [quorate.LockLost] * len(works))

    async def test_a_cancellation_from_outside_is_not_taken_for_the_loss_of_a_lock(self):
        async def spins():
            while True:
                await asyncio.sleep(0)

        async def gathers():
            await asyncio.gather(spins())

        async def cleans_up():
            try:
                await forever()
            finally:
                await turns(20)

        async def has_a_child():
            async with asyncio.TaskGroup() as group:
                group.create_task(cleans_up())

        async def turns(count):
            for _ in range(count):
                await asyncio.sleep(0)

        async def is_ours(work, started):
            cancellation = Cancellation(asyncio.current_task())
            await handle_failed_child()
            started.set_result(cancellation)
            try:
                await work()
            except asyncio.CancelledError as error:
                return cancellation.withdraw(error)

        for work, gap in ((forever, 0), (spins, 0), (gathers, 0), (cleans_up, 5), (has_a_child, 5)):
            for order in (["ours"], ["ours", "outside"], ["outside", "ours"]):
                with self.subTest(work=work.__name__, order=order):
                    task = asyncio.create_task(is_ours(work, started := asyncio.Future()))
                    cancel = {"ours": (await started).request, "outside": task.cancel}
                    await turns(5)
                    for source in order:
                        cancel[source]()
                        await turns(gap)
                    self.assertEqual(await soon(task), "outside" not in order)
