"""The jobs of the blocking client, which run in background threads."""

import contextlib
import contextvars
import logging
import os
import queue
import threading
import time
from collections.abc import Callable, Sequence
from typing import Self

from .. import _native
from .._bridge import _log
from .._bridge._blocking import refuse_event_loop, wait
from .._common import _deferred, _runs
from .._common._connecting import Opener
from .._common._mirror_cache import Mirrors
from .._common._signals import SIGNAL_POLL, stop_at_signal
from .._errors import Error, Failed
from ._locks import Run

#: How often a job that can't start yet notices that it was stopped.
_POLL = 0.05

#: The pause between two attempts to connect.
_RECONNECT_AFTER = 1.0


class Connection:
    """The part of a client that belongs to one process."""

    def __init__(self, new_opener: Callable[[], Opener], mirrors: Mirrors) -> None:
        self._new_opener = new_opener
        self._opener = new_opener()
        self._mirrors = mirrors
        self._opened: dict[str, _native.State] = {}
        #: The latest offer of each job, by name.
        self.offers: dict[str, _Offer] = {}
        self.offering = threading.RLock()

    @property
    def open_state(self) -> _native.State | None:
        return self._opened.get("state")

    def state(self) -> _native.State:
        """Connects if necessary. Threads that do so at the same time keep the first result."""
        if state := self.open_state:
            return state
        _log.forward_in_background()
        opener = self._opener
        state = wait(opener())
        if opener is not self._opener:
            return self.state()  # Another thread has closed the client, and perhaps this state.
        kept = self._opened.setdefault("state", state)
        self._mirrors.start(kept)
        return kept

    def close(self) -> None:
        offers = list(self.offers.values())
        for offer in offers:
            offer.wind_down()
        self._opener = self._new_opener()
        state = self._opened.pop("state", None)
        if any(_runs.is_calling(offer.runs) for offer in offers):
            if state:
                _native.Inbox(state.stop())
            return
        try:
            if state:
                state.stop().wait()
        except Failed:
            pass  # The client has failed before, and has logged why.
        for offer in offers:
            offer.wait()


class Job:
    """A job whose runs take place in a background thread."""

    def __init__(
        self,
        settings: _runs.JobSettings,
        work: Callable[..., object],
        connection: Callable[[], Connection],
    ) -> None:
        self.name = settings.name
        self._settings = settings
        self._zone = settings.find_zone()
        self._work = work
        self._connection = connection

    def __repr__(self) -> str:
        return f"<quorate.sync.Job {self.name!r}>"

    def start(self) -> Self:
        """Offers the job in this process, until `stop` or the exit. A fork doesn't inherit that."""
        connection = self._connection()
        with connection.offering:
            earlier = connection.offers.get(self.name)
            if earlier is None or not earlier.is_offered:
                self._offer(lambda: None)
            elif earlier.job is not self:
                _log.logger.error("%s", _runs.already_running(self._settings))
        return self

    def stop(self) -> None:
        """Leaves the job to the other processes, and waits for the current run.

        It waits for at most `finish_within` plus 3 s, and not at all if that run calls it.
        """
        refuse_event_loop()
        offer = self._connection().offers.get(self.name)
        if offer and offer.job is self:
            offer.wind_down()
            offer.wait()

    def _offer(self, ended: Callable[[], None]) -> "_Offer":
        connection = self._connection()
        with connection.offering:
            earlier = connection.offers.get(self.name)
            if earlier and earlier.is_offered:
                raise _runs.already_running(self._settings)
            offer = connection.offers[self.name] = _Offer(self, connection, earlier, ended)
            offer.thread.start()
        return offer


class _Offer:
    """A job while it is being offered. Its thread starts another one for each run."""

    def __init__(
        self, job: Job, connection: Connection, earlier: "_Offer | None", ended: Callable[[], None]
    ) -> None:
        self.job = job
        self._running: set[Run] = set()
        self.error: Error | None = None
        self._earlier = earlier
        self._context = contextvars.copy_context()
        self._call: _native.Call | None = None
        self._is_winding_down = False
        name = f"quorate {job.name}"
        arguments = (connection, ended)
        self.thread = threading.Thread(target=self._serve, name=name, args=arguments, daemon=True)

    @property
    def is_offered(self) -> bool:
        return self.thread.is_alive() and not self._is_winding_down

    @property
    def runs(self) -> list[Run]:
        return list(self._running)

    @property
    def is_working(self) -> bool:
        return _runs.are_working(self.runs)

    def wind_down(self) -> None:
        self._is_winding_down = True
        if call := self._call:
            call.wind_down()

    def wait(self) -> None:
        """After `wind_down`, Rust ends the call within a bounded time."""
        if self._call and not _runs.is_calling(self.runs):
            self.thread.join()

    def _is_busy(self) -> bool:
        earlier = self._earlier
        return self.thread.is_alive() or self.is_working or bool(earlier and earlier._is_busy())

    def _serve(self, connection: Connection, ended: Callable[[], None]) -> None:
        try:
            self._wait_for_earlier()
            if state := self._connect(connection):
                self._compete(state)
        except Error as error:
            self.error = error
            _log.from_background(logging.ERROR, "the job %r has stopped: %s", self.job.name, error)
        finally:
            self._call = None
            ended()

    def _wait_for_earlier(self) -> None:
        """A run that was left behind must not overlap the next one."""
        while self._earlier and not self._is_winding_down:
            if self._earlier._is_busy():
                time.sleep(_POLL)
            else:
                self._earlier = None

    def _connect(self, connection: Connection) -> _native.State | None:
        # A worker may start before its node.
        while not self._is_winding_down:
            try:
                return connection.state()
            except Failed as error:
                text = "the job %r can't connect, and will try again: %s"
                _log.from_background(logging.WARNING, text, self.job.name, error)
                time.sleep(_RECONNECT_AFTER)
        return None

    def _compete(self, state: _native.State) -> None:
        self._call = call = state.job(self.job._settings, None)
        # `wind_down` sets the flag and then reads the call, so one of the two sees the other.
        if self._is_winding_down:
            return
        inbox = _native.Inbox(call)
        while loan := inbox.next_loan():
            run = Run(loan.job or self.job.name, loan, self.job._zone)
            self._running.add(run)
            context = _runs.context_of(run, self._context)
            worker = threading.Thread(
                target=context.run, name=f"quorate {run.name}", args=(self._work, run), daemon=True
            )
            try:
                worker.start()
            except RuntimeError as error:
                loan.finish(_runs.describe(error))
                self._running.discard(run)

    def _work(self, run: Run) -> None:
        process = os.getpid()
        failure = None
        try:
            run.check()
            result = self.job._settings.call(self.job._work, run)
            _deferred.refuse_coroutine("work", result)
            _deferred.refuse("work", self.job._work, result, run)
        except BaseException as error:  # noqa: BLE001 - it is the outcome of the run
            failure = error
        if os.getpid() == process:
            _runs.conclude(run, failure, run._loan.finish)
            self._running.discard(run)


def serve(connection: Connection, jobs: Sequence[Job]) -> None:
    for job in jobs:
        if not isinstance(job, Job):
            raise TypeError("serve takes jobs: wrap the function in job(..)")
    refuse_event_loop()
    connection.state()
    # Unlike an event, this queue is safe to use in a signal handler.
    stops: queue.SimpleQueue[None] = queue.SimpleQueue()
    offers: list[_Offer] = []

    def stop() -> None:
        stops.put(None)

    finish_within = max((job._settings.finish_within for job in jobs), default=0)
    with stop_at_signal(stop, finish_within):
        try:
            for job in jobs:
                offers.append(job._offer(stop))
            while True:
                with contextlib.suppress(queue.Empty):
                    stops.get(timeout=SIGNAL_POLL)
                    break
        finally:
            for offer in offers:
                offer.wind_down()
            for offer in offers:
                offer.wait()
    for offer in offers:
        if offer.error:
            raise offer.error
