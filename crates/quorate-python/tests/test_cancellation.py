"""Functions and blocks that miss a cancellation."""

import asyncio
import contextlib

import quorate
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
