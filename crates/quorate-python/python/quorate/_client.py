"""What a node and a remote client have in common."""

import os
from collections.abc import Callable, Generator
from contextlib import AbstractAsyncContextManager
from typing import Any, Self

from . import _bridge, _jobs, _native
from ._common import _arguments, _runs
from ._common._arguments import Data, seconds
from ._common._cached_property import cached_property
from ._common._held_lock import lock_arguments
from ._common._mirror_cache import Mirrors
from ._errors import Failed
from ._job_commands import Jobs
from ._keys import Keys
from ._locks import Lock, LockRequest
from ._mirror import Mirror
from ._spread import Spread
from ._watch import Watch, item_of


class Client(Keys):
    """Keys, watches, locks and jobs. `async with` opens and closes it."""

    _KIND = "client"

    def __init__(self, opening: Callable[[], _native.Call], max_stall: float | None) -> None:
        super().__init__(self._open_state)
        self._opening = opening
        self._max_stall = None if max_stall is None else seconds("max_stall", max_stall)
        self._native: _native.State | None = None
        self._process: int | None = None
        self._is_closed_by_run = False
        self._offers: dict[str, _jobs.Offer] = {}
        self._mirrors = Mirrors()

    @cached_property
    def jobs(self) -> Jobs:
        """Lists and controls the jobs of all processes."""
        return Jobs(self._ready)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Self:
        if self._is_closed_by_run:
            await self.close()
        if self._native is None:
            self._adopt(await self._open())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends the jobs, and stops the node or disconnects. It does nothing in a forked child."""
        state = self._native
        if state is None or self._process != os.getpid():
            return
        stopped = _bridge.begin(state.stop())
        # The stop waits for the runs, so one of them must not wait for it.
        if any(_runs.is_calling(offer.runs) for offer in self._offers.values()):
            self._is_closed_by_run = True
            return
        try:
            outcome = await stopped
        finally:
            self._native = None
            self._is_closed_by_run = False
        _bridge.unwrap(outcome)

    def watch(self, prefix: Data = "") -> Watch:
        """Watches the keys that begin with `prefix`: `async with`, and then `async for`."""
        start = _arguments.data("prefix", prefix)

        async def opening() -> _native.Call:
            return (await self._ready()).watch(start)

        return Watch(opening, item_of)

    def mirror(self, prefix: Data = "") -> Mirror:
        """A local copy of the keys that begin with `prefix`. Create it once, and keep it."""
        mirror = Mirror(self._opened, prefix)
        self._mirrors.add(mirror, self._native)
        return mirror

    def lock(
        self, name: str, *, ttl: float = 10, timeout: float = 5, owner: str | None = None
    ) -> AbstractAsyncContextManager[Lock]:
        """Holds a lock during an `async with` block. Raises `LockHeld` after `timeout`.

        If this process dies, the lock is free after `ttl`. If it is lost, the block is cancelled
        and raises `LockLost`.

        Calls with the same `owner` share their locks, and raise `Deadlock` rather than wait in a
        cycle. Tasks that must exclude one another need different owners, or none.
        """
        return self._request(name, ttl, timeout, owner)

    def job(
        self,
        name: str,
        work: _jobs.Work,
        *,
        every: float | None = None,
        cron: str | None = None,
        zone: str = "UTC",
        takeover: float = 10,
        finish_within: float = 10,
        timeout: float | None = None,
        attempts: int | None = None,
        missed: _runs.Missed = "once",
    ) -> _jobs.Job:
        """A job that runs in one process at a time: periodically, by `cron`, or continuously.

        An async `work` is called with a `Run`, and a plain one in a thread with a `sync.Run`. If it
        raises or takes longer than `timeout`, the run is retried, until `attempts` have failed.
        Another process continues `takeover` after a crash. At a shutdown, a run has
        `finish_within` to end. For the due times that a cron job has `missed`, it runs "once", for
        "all" of them, or not at all ("skip").
        """
        settings = _runs.JobSettings(
            name, every, cron, zone, takeover, finish_within, timeout, attempts, missed
        )
        return self._job(settings, work)

    def spread(self, name: str) -> Spread:
        """A set of jobs that spread evenly over the processes that offer them."""
        return Spread(name, self._job)

    def _job(self, settings: _runs.JobSettings, work: Callable[..., object]) -> _jobs.Job:
        settings.check_work(work)

        def offer() -> _native.Call:
            return self._state().job(settings, self._max_stall)

        return _jobs.Job(settings, work, offer, self._offers, self._keep_connecting)

    async def serve(self, *jobs: _jobs.Job) -> None:
        """Offers the jobs until SIGTERM or Ctrl-C, and then lets their current runs finish."""
        await _jobs.serve(self._ready, jobs)

    def _request(self, name: str, ttl: float, timeout: float, owner: str | None) -> LockRequest:
        arguments = lock_arguments(name, ttl, timeout, owner)

        async def call() -> _native.Call:
            return (await self._ready()).lock(*arguments, self._max_stall)

        return LockRequest(name, call)

    def _adopt(self, state: _native.State) -> None:
        self._native = state
        self._process = os.getpid()
        self._mirrors.start(state)

    async def _opened(self) -> _native.State:
        """Like `_ready`, for local reads, which the function of a transaction may make."""
        return self._open_state()

    async def _keep_connecting(self, job: str) -> None:
        """Returns when the job can be offered."""

    async def _open(self) -> _native.State:
        state: _native.State = await _bridge.run(self._opening())
        return state

    def _open_state(self) -> _native.State:
        if self._native is None:
            raise Failed(f"this {self._KIND} is not open: use it inside its `async with` block")
        return self._native
