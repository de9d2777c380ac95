"""The features in quorate's two Python APIs."""

import asyncio
import contextlib
import functools
import time
import uuid
from collections.abc import Iterable

import quorate
import quorate.sync
from loads import HOLD, HOUR, SETTLE, TURNS, Load, Order, Timer, changed


class Async:
    def __init__(self, url: str) -> None:
        self._url = url
        self._state = self._client()

    def _client(self) -> quorate.Client:
        return quorate.connect(self._url, timeout=60)

    async def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._state.get(load.key)

    async def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await self._state.set(load.key, load.value)

    async def update(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await self._state.update(load.key, changed)

    async def touch(self, load: Load, timer: Timer) -> None:
        await self._state.set(load.key, load.value, ttl=HOUR)
        for _ in timer:
            assert await self._state.touch(load.key, HOUR)

    async def typed(self, load: Load, timer: Timer) -> None:
        orders, order = self._state.collection("", Order), load.order()
        for _ in timer:
            await orders.set(load.key, order)

    async def transact(self, load: Load, timer: Timer) -> None:
        async def rewrite(tx: quorate.Tx) -> None:
            for key, value in zip(load.keys, await tx.get_many(load.keys), strict=True):
                await tx.set(key, changed(value))

        for _ in timer:
            await self._state.transact(rewrite)

    async def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert all(await self._state.get_many(load.keys))

    async def list(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert len(await self._state.list(load.prefix)) == load.size

    async def mirror(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._state.mirror(load.prefix).get(load.key)

    async def watch(self, load: Load, timer: Timer) -> None:
        async with self._client() as writer, contextlib.AsyncExitStack() as stack:
            opened = (self._state.watch(load.prefix) for _ in range(load.size))
            watches = [await stack.enter_async_context(it) for it in opened]
            for _ in timer:
                await asyncio.gather(writer.set(load.key, load.value), *map(anext, watches))

    async def backlog(self, load: Load, timer: Timer) -> None:
        async with self._state.watch(load.prefix) as changes:
            for _ in timer:
                await asyncio.gather(*(self._state.set(key, load.value) for key in load.keys))
                await asyncio.sleep(SETTLE)
                timer.restart_step()
                for _key in load.keys:
                    await anext(changes)

    async def lock(self, load: Load, timer: Timer) -> None:
        async def take(name: str) -> None:
            async with self._state.lock(name):
                pass

        for _ in timer:
            await asyncio.gather(*map(take, load.keys))

    async def hand_over(self, load: Load, timer: Timer) -> None:
        async def take_turns(client: quorate.Client) -> None:
            for _ in range(TURNS):
                async with client.lock(load.key, timeout=60):
                    await asyncio.sleep(HOLD)

        async with contextlib.AsyncExitStack() as stack:
            clients = [await stack.enter_async_context(self._client()) for _ in range(load.size)]
            for _ in timer:
                await asyncio.gather(*map(take_turns, clients))

    async def run_now(self, load: Load, timer: Timer) -> None:
        began: asyncio.Queue[None] = asyncio.Queue()

        async def work(_: quorate.Run) -> None:
            began.put_nowait(None)

        # New names, so that the first runs are due at once.
        names = [uuid.uuid4().hex for _ in range(load.size)]
        jobs = [asyncio.create_task(self._state.job(it, work, every=HOUR).run()) for it in names]
        for _name in names:
            await began.get()
        async with self._client() as operator:
            for _ in timer:
                await asyncio.sleep(0.05)
                timer.restart_step()
                await operator.jobs.run_now(names[0])
                await began.get()
        for job in jobs:
            job.cancel()
        await asyncio.wait(jobs)


class Blocking:
    def __init__(self, url: str) -> None:
        self._state = quorate.sync.connect(url, timeout=60)

    def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert self._state.get(load.key)

    def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            self._state.set(load.key, load.value)

    def update(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            self._state.update(load.key, changed)

    def touch(self, load: Load, timer: Timer) -> None:
        self._state.set(load.key, load.value, ttl=HOUR)
        for _ in timer:
            assert self._state.touch(load.key, HOUR)

    def typed(self, load: Load, timer: Timer) -> None:
        orders, order = self._state.collection("", Order), load.order()
        for _ in timer:
            orders.set(load.key, order)

    def transact(self, load: Load, timer: Timer) -> None:
        def rewrite(tx: quorate.sync.Tx) -> None:
            for key, value in zip(load.keys, tx.get_many(load.keys), strict=True):
                tx.set(key, changed(value))

        for _ in timer:
            self._state.transact(rewrite)

    def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert all(self._state.get_many(load.keys))

    def list(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert len(self._state.list(load.prefix)) == load.size

    def mirror(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert self._state.mirror(load.prefix).get(load.key)

    def watch(self, load: Load, timer: Timer) -> None:
        with contextlib.ExitStack() as stack:
            watches = [stack.enter_context(self._state.watch(load.prefix)) for _ in range(load.size)]
            for _ in timer:
                self._state.set(load.key, load.value)
                for watch in watches:
                    next(watch)

    def backlog(self, load: Load, timer: Timer) -> None:
        def write(keys: Iterable[str], tx: quorate.sync.Tx) -> None:
            for key in keys:
                tx.set(key, load.value)

        with self._state.watch(load.prefix) as changes:
            for _ in timer:
                for batch in load.batches():
                    self._state.transact(functools.partial(write, batch))
                time.sleep(SETTLE)
                timer.restart_step()
                for _key in load.keys:
                    next(changes)

    def lock(self, load: Load, timer: Timer) -> None:
        if load.size > 1:
            return
        for _ in timer:
            with self._state.lock(load.key):
                pass
