"""Jobs and the primary's function, which run in one process at a time."""

import asyncio
import contextlib
import contextvars
import inspect
import os
import threading
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeAlias

from . import _bridge, _native
from ._common import _deferred, _runs
from ._common._signals import SIGNAL_POLL, stop_at_signal, take_back_signals
from ._locks import Run
from ._plain_run import PlainRun
from ._tasks import _leftover_tasks
from ._tasks._cancellation import CLEANUP, Cancellation
from .sync import _locks as _sync_locks

#: An async function gets a `quorate.Run`, and a plain one a `quorate.sync.Run`.
Work: TypeAlias = Callable[[Run], object] | Callable[[_sync_locks.Run], object]

#: The same for `jobs_for`, where it gets the key first.
KeyWork: TypeAlias = Callable[[str, Run], object] | Callable[[str, _sync_locks.Run], object]

#: How long after `finish_within` a shutdown stops waiting for a run, as in `offer.rs`.
_LEFT_BEHIND_AFTER = 3.0


class Job:
    """An offer to run a function whenever it is this process's turn. Pass it to `serve`."""

    def __init__(
        self,
        settings: _runs.JobSettings,
        work: Callable[..., object],
        call: Callable[[], _native.Call],
        offers: dict[str, "Offer"],
        connect: Callable[[str], Awaitable[None]],
    ) -> None:
        self.name = settings.name
        self._settings = settings
        self._zone = settings.find_zone()
        self._work = work
        self._call = call
        self._offers = offers
        self._connect = connect

    def __repr__(self) -> str:
        return f"<quorate.Job {self.name!r}>"

    async def run(self) -> None:
        """Like `serve`, for a framework that handles signals itself: cancel it to shut it down."""
        await self._connect(self.name)
        await Offer(self).ended()

    async def _run_until(self, stop: asyncio.Event) -> None:
        offer = Offer(self)
        stopping = asyncio.create_task(stop.wait())
        stopping.add_done_callback(lambda _: offer.wind_down())
        try:
            await offer.ended()
        finally:
            stopping.cancel()


class Offer:
    """A job while it is being offered. Rust keeps its lock until the current attempt has ended."""

    def __init__(self, job: Job) -> None:
        if (earlier := job._offers.get(job.name)) and earlier._is_active():
            raise _runs.already_running(job._settings)
        self.job = job
        self.is_winding_down = False
        self.context = contextvars.copy_context()
        self._call = job._call()
        self._loop = asyncio.get_running_loop()
        self._outcome: asyncio.Future[_bridge.Outcome] = self._loop.create_future()
        #: The attempts that may be running, by the key of their job if it has one.
        self._attempts: dict[str | None, _Attempt] = {}
        _bridge.start(self._call, self._handle)
        job._offers[job.name] = self

    @property
    def runs(self) -> list[Run]:
        # Another thread may ask, so this copies the attempts in one step.
        return [attempt.run for attempt in list(self._attempts.values())]

    @property
    def is_working(self) -> bool:
        return _runs.are_working(self.runs)

    def wind_down(self) -> None:
        """Rust then ends the call within a bounded time."""
        self.is_winding_down = True
        self._call.wind_down()

    async def ended(self) -> None:
        try:
            _bridge.unwrap(await asyncio.shield(self._outcome))
        except asyncio.CancelledError:
            self.wind_down()
            await asyncio.shield(self._outcome)
            raise
        cancelled = [it.task for it in self._attempts.values() if it.task and not it.run.is_held]
        if cancelled:
            await asyncio.wait(cancelled, timeout=CLEANUP)

    def _is_active(self) -> bool:
        return self.is_working or not (self._outcome.done() or self._loop.is_closed())

    def _handle(self, kind: str, value: Any) -> None:
        if kind == "begin":
            self._attempts[value.job] = _Attempt(self, value)
        elif kind not in _bridge.EVENTS:
            _bridge.settle(self._outcome, (kind, value))
        elif attempt := self._attempts.get(value):
            attempt.end(at_once=kind == "lost")
            if attempt.run._loan.is_returned():
                del self._attempts[value]


class _Attempt:
    """One call of a job's function: in a task if it is async, and otherwise in a thread."""

    def __init__(self, offer: Offer, loan: _native.Loan) -> None:
        job = offer.job
        is_async = inspect.iscoroutinefunction(job._work)
        self.run = (Run if is_async else PlainRun)(loan.job or job.name, loan, job._zone)
        self.task: asyncio.Task[BaseException | None] | None = None
        self._offer = offer
        self._loop = asyncio.get_running_loop()
        self._cancellation: Cancellation | None = None
        self._is_cancelled = False
        self._is_overdue = False
        context = _runs.context_of(self.run, offer.context)
        if is_async:
            context.run(self._start_task, self._call)
            return
        name = f"quorate {self.run.name}"
        # Unlike the threads of an executor, a daemon can't keep the interpreter from exiting.
        thread = threading.Thread(target=context.run, name=name, args=[self._block], daemon=True)
        try:
            thread.start()
        except RuntimeError as error:
            self.run._close(_runs.describe(error))

    def end(self, *, at_once: bool) -> None:
        if self.run._loan.is_returned():
            return
        if at_once:
            self._enforce_end()
            return
        settings = self._offer.job._settings
        # A continuous function never returns by itself, unless it waits for `ends`.
        if settings.is_continuous and not self.run._waiters:
            self._cancel()
        else:
            self._loop.call_later(settings.finish_within, self._cancel)
        self._loop.call_later(settings.finish_within + _LEFT_BEHIND_AFTER, self._enforce_end)

    def _enforce_end(self) -> None:
        self._is_overdue = True
        self._cancel()

    def _cancel(self) -> None:
        self._is_cancelled = True
        if self._cancellation is None:
            return  # A thread decides its own outcome.
        if self._is_overdue:
            self._cancellation.enforce()
        else:
            self._cancellation.request()

    def _call(self) -> Any:
        self.run.check()
        job = self._offer.job
        return job._settings.call(job._work, self.run)

    def _block(self) -> None:
        """Returns the lock from this thread, so that the outcome outlasts the event loop."""
        process = os.getpid()
        failure = None
        try:
            result = self._call()
            if inspect.isawaitable(result):
                self._loop.call_soon_threadsafe(self._start_task, lambda: result)
                return
            self._check_result(result)
        except BaseException as error:  # noqa: BLE001 - it is the outcome of the run
            failure = error
        if os.getpid() == process:
            _runs.conclude(self.run, failure, self.run._close)

    def _check_result(self, result: object) -> None:
        _deferred.refuse("work", self._offer.job._work, result, self.run)

    def _start_task(self, begin: Callable[[], Awaitable[object]]) -> None:
        async def work() -> None:
            self.run._enter(asyncio.current_task())
            self._check_result(await begin())

        self.task = task = asyncio.create_task(_error_of(work), name=f"quorate {self.run.name}")
        task.add_done_callback(self._ended)
        self._cancellation = Cancellation(task)
        if self._is_cancelled:
            self._loop.call_soon(self._cancel)

    def _ended(self, task: asyncio.Task[BaseException | None]) -> None:
        _leftover_tasks.report_later(self.run)
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if error is None:
            error = task.result()
        is_expected = self._is_cancelled or self._offer.is_winding_down
        if not (isinstance(error, asyncio.CancelledError) and is_expected):
            _runs.conclude(self.run, error, self.run._close)
        elif self._offer.job._settings.is_continuous:
            self.run._close(None)
        else:
            self.run._close("the run was cancelled")


async def _error_of(begin: Callable[[], Awaitable[object]]) -> BaseException | None:
    """A task that raises `SystemExit` would end the event loop, so this returns the exception."""
    _runs.note_signal_handlers()
    try:
        await begin()
    except (Exception, SystemExit, asyncio.CancelledError) as error:
        if _runs.is_from_signal(error):
            raise
        return error
    return None


async def serve(connect: Callable[[], Awaitable[_native.State]], jobs: Sequence[Job]) -> None:
    for job in jobs:
        if not isinstance(job, Job):
            if asyncio.iscoroutine(job):
                job.close()
            raise TypeError("serve takes jobs: wrap the function in job(..) or as_primary(..)")
    for job in jobs:
        await job._connect(job.name)
    state = await connect()
    loop = asyncio.get_running_loop()
    stop = asyncio.Event()
    finish_within = max((job._settings.finish_within for job in jobs), default=0)
    with stop_at_signal(lambda: loop.call_soon_threadsafe(stop.set), finish_within):
        stopped = asyncio.create_task(_bridge.run(state.stopped()))
        offers = [asyncio.create_task(job._run_until(stop)) for job in jobs]
        for task in (stopped, *offers):
            task.add_done_callback(lambda _: stop.set())
        try:
            while not stop.is_set():
                take_back_signals()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(SIGNAL_POLL):
                        await stop.wait()
        finally:
            stop.set()
            stopped.cancel()
            outcomes = await asyncio.gather(*offers, stopped, return_exceptions=True)
    for outcome in outcomes:
        if isinstance(outcome, Exception):
            raise outcome
