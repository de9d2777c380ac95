"""Jobs and the primary's function, which run in one process at a time."""

import asyncio
import contextlib
import inspect
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from . import _bridge, _native, _threads
from ._errors import Failed
from ._locks import Run

#: How long `serve` waits for a function that has lost its lock.
_CLEANUP = 2.0


class Job:
    """An offer to run a function whenever it is this process's turn. Pass it to `serve`."""

    def __init__(
        self,
        name: str,
        work: Callable[[Run], object],
        call: Callable[[], _native.Call],
        offers: dict[str, "Offer"],
        is_continuous: bool,
        finish_within: float,
    ) -> None:
        self.name = name
        self._work, self._call, self._offers = work, call, offers
        self._is_continuous, self._finish_within = is_continuous, finish_within

    def __repr__(self) -> str:
        return f"<quorate.Job {self.name!r}>"

    async def run(self) -> None:
        """Like `serve`, for a framework that handles signals itself: cancel it to shut it down."""
        await Offer(self).ended()

    async def _run_until(self, stop: asyncio.Event) -> None:
        offer, stopping = Offer(self), asyncio.create_task(stop.wait())
        stopping.add_done_callback(lambda _: offer.call.wind_down())
        try:
            await offer.ended()
        finally:
            stopping.cancel()


class Offer:
    """A job while it is being offered. Rust keeps its lock until the current attempt has ended."""

    def __init__(self, job: Job) -> None:
        if (earlier := job._offers.get(job.name)) and earlier._is_active():
            raise Failed(f"{job.name!r} is already running in this process: serve it only once")
        self._job, self.call, self._loop = job, job._call(), asyncio.get_running_loop()
        self._outcome: asyncio.Future[_bridge.Outcome] = self._loop.create_future()
        self._attempt: _Attempt | None = None
        _bridge.start(self.call, self._handle)
        job._offers[job.name] = self

    async def ended(self) -> None:
        try:
            _bridge.unwrap(await asyncio.shield(self._outcome))
        except asyncio.CancelledError:
            self.call.wind_down()
            await asyncio.shield(self._outcome)
            raise
        if self._attempt:
            await asyncio.wait([self._attempt.task], timeout=_CLEANUP)

    def _is_active(self) -> bool:
        is_working = self._attempt is not None and self._attempt.run._users > 0
        return is_working or not (self._outcome.done() or self._loop.is_closed())

    def _handle(self, kind: str, value: Any) -> None:
        if kind == "begin":
            self._attempt = _Attempt(self._job, Run(self._job.name, value))
        elif kind not in _bridge.EVENTS:
            _bridge.settle(self._outcome, (kind, value))
        elif self._attempt:
            self._attempt.end(at_once=kind == "lost")


class _Attempt:
    """One call of a job's function."""

    def __init__(self, job: Job, run: Run) -> None:
        self._job, self.run = job, run
        self._is_cancelled = self._is_in_thread = False
        self.task = asyncio.create_task(self._work(), name=f"quorate {run.name}")
        self.task.add_done_callback(lambda _: run._close(self._error()))

    def end(self, *, at_once: bool) -> None:
        # A continuous function never returns by itself, unless it waits for `ends`.
        if at_once or self._job._is_continuous and not self.run._waiters:
            self._cancel()
        elif not self.task.done():
            timer = self.task.get_loop().call_later(self._job._finish_within, self._cancel)
            self.task.add_done_callback(lambda _: timer.cancel())
        self.run._ending.set()

    def _cancel(self) -> None:
        # Only once, so that the function can clean up. A plain one decides its own outcome.
        if not self._is_cancelled and not self._is_in_thread:
            self.task.cancel()
        self._is_cancelled = True

    async def _work(self) -> None:
        self.run.check()
        await _threads.invoke(self._job._work, self._in_thread, self.run)

    async def _in_thread(self, call: Callable[[], object]) -> object:
        self._is_in_thread = True
        result = await self.run.in_thread(call)
        self._is_in_thread = False
        if self._is_cancelled and inspect.isawaitable(result):
            self.task.cancel()
        return result

    def _error(self) -> str | None:
        if self.task.cancelled():
            return None if self._job._is_continuous else "the run was cancelled"
        if (error := self.task.exception()) is None:
            return None
        _bridge.logger.error("%r failed, and will be tried again", self._job.name, exc_info=error)
        return ascii(error)


async def serve(state: _native.State, jobs: Sequence[Job]) -> None:
    for job in jobs:
        if not isinstance(job, Job):
            if asyncio.iscoroutine(job):
                job.close()
            raise TypeError("serve takes jobs: wrap the function in job(..) or as_primary(..)")
    stop = asyncio.Event()
    stopped = asyncio.create_task(_bridge.run(state.stopped()))
    offers = [asyncio.create_task(job._run_until(stop)) for job in jobs]
    for task in (stopped, *offers):
        task.add_done_callback(lambda _: stop.set())
    try:
        with _stop_signals(stop):
            await stop.wait()
    finally:
        stop.set()
        stopped.cancel()
        outcomes = await asyncio.gather(*offers, stopped, return_exceptions=True)
    for outcome in outcomes:
        if isinstance(outcome, Exception):
            raise outcome


_SIGNALS = (signal.SIGTERM, signal.SIGINT)
_listeners: list[asyncio.Event] = []
_replaced: dict[int, Any] = {}


@contextlib.contextmanager
def _stop_signals(stop: asyncio.Event) -> Iterator[None]:
    """Sets `stop` at the first SIGTERM or Ctrl-C. A second one has its usual effect."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    loop, process = asyncio.get_running_loop(), os.getpid()

    def handle(number: int, _: object) -> None:
        _restore_handlers()
        if os.getpid() != process:  # A forked child has inherited this handler.
            return signal.raise_signal(number)
        for listener in _listeners:
            loop.call_soon_threadsafe(listener.set)

    _listeners.append(stop)
    for number in _SIGNALS:
        if number not in _replaced:
            _replaced[number] = signal.signal(number, handle)
    try:
        yield
    finally:
        _listeners.remove(stop)
        if not _listeners:
            _restore_handlers()


def _restore_handlers() -> None:
    while _replaced:
        number, handler = _replaced.popitem()
        signal.signal(number, signal.SIG_DFL if handler is None else handler)
