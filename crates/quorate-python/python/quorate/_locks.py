"""Held locks, and the context manager that acquires them."""

import asyncio
import inspect
import os
import threading
from collections.abc import Callable
from datetime import UTC, datetime
from types import TracebackType
from typing import Any, ParamSpec, TypeVar

from . import _bridge, _native, _threads
from ._arguments import function as check_function
from ._arguments import text
from ._errors import Failed, LockLost
from ._keys import Keys

P = ParamSpec("P")
T = TypeVar("T")


class Lock:
    """A held lock. Rust extends it, also while Python is busy."""

    def __init__(self, name: str, loan: _native.Loan) -> None:
        self.name = name
        #: The fencing token. Each later holder has a higher one.
        self.token: int = loan.token
        #: The keys, for writes that take effect only while this lock is held.
        self.state = Keys(loan.state)
        self._loan = loan
        self._ending = asyncio.Event()
        self._waiters = 0
        # The body and its threads. The last of them returns the loan.
        self._users = 1
        self._counting = threading.Lock()
        self._error: str | None = None
        self._returned: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def __repr__(self) -> str:
        return f"<quorate.{type(self).__name__} {self.name!r} token={self.token}>"

    @property
    def is_held(self) -> bool:
        """Whether the lock is held right now. It needs no event loop, and works in any thread."""
        return self._loan.is_held()

    @property
    def is_ending(self) -> bool:
        """Whether `ends` would return at once."""
        return self._ending.is_set() or not self.is_held

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held. Call it between the steps of blocking work."""
        if not self.is_held:
            if self._users:
                raise LockLost(f"the lock {self.name!r} was lost, and somebody else may hold it")
            raise LockLost(f"the lock {self.name!r} has been released: use it only in its block")

    async def ends(self) -> None:
        """Returns when the holder should finish: the process is stopping, or the role is moving."""
        if self.is_ending:
            return
        self._waiters += 1
        try:
            await self._ending.wait()
        finally:
            self._waiters -= 1

    async def in_thread(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a blocking function in a thread. The lock is not released before it returns."""
        if inspect.iscoroutinefunction(function):
            raise TypeError("in_thread takes a blocking function: await an async one directly")
        if not callable(function):
            check_function("function", function)
        self.check()
        with self._counting:
            self._users += 1
        return await _threads.in_thread(lambda: function(*args, **kwargs), self._leave)

    def _close(self, error: str | None = None) -> None:
        """The body has ended."""
        self._error = error
        self._ending.set()
        self._leave()

    def _leave(self) -> None:
        with self._counting:
            self._users -= 1
            if self._users:
                return
        self._loan.finish(self._error)
        _threads.settle_from_any_thread(self._returned, None)


class Run(Lock):
    """The lock of a job or of the primary, during one call of its function."""

    @property
    def due(self) -> datetime:
        """When this run of a cron job was due. It stays the same when the run is retried."""
        return datetime.fromtimestamp(self._scheduled()[0], UTC)

    def key(self, step: str) -> str:
        """An idempotency key for one step of this run of a cron job."""
        return self._scheduled()[1] + text("step", step)

    def _scheduled(self) -> tuple[float, str]:
        if self._loan.run is None:
            raise Failed("only the runs of a job with cron= have a due time and keys")
        return self._loan.run


class LockRequest:
    """Acquires a lock for an `async with` block, and cancels the block if the lock is lost."""

    def __init__(self, name: str, call: _native.Call) -> None:
        self._name, self._call = name, call
        self._process: int | None = None
        self._lock: Lock | None = None
        self._body: asyncio.Task[Any] | None = None
        self._has_cancelled = False

    async def __aenter__(self) -> Lock:
        lock = await self.acquire()
        self._body = asyncio.current_task()
        self._cancels_before = self._body.cancelling() if self._body else 0
        return lock

    async def __aexit__(
        self, kind: object, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self._process != os.getpid():
            return  # A forked child must not release the lock of its parent.
        body, self._body = self._body, None
        is_ours = self._has_cancelled and body and body.uncancel() <= self._cancels_before
        lost = await self.release()
        if isinstance(error, asyncio.CancelledError) and is_ours:
            raise lost or self._loss() from error
        if lost and isinstance(error, Exception | None) and not isinstance(error, LockLost):
            raise lost from error

    async def acquire(self) -> Lock:
        if self._process is not None:
            raise Failed("this request for a lock has been used: call lock() for each block")
        self._process, loop = os.getpid(), asyncio.get_running_loop()
        self._answered: asyncio.Future[None] = loop.create_future()
        self._ended: asyncio.Future[_bridge.Outcome] = loop.create_future()
        _bridge.start(self._call, self._handle)
        try:
            await self._answered
            if self._lock is None or not self._lock.is_held:
                kind, reason = await self._ended
                # The block has not begun, so nothing was done under the lock.
                _bridge.unwrap(("Failed" if kind == "LockLost" else kind, reason))
                raise Failed(f"the lock {self._name!r} expired as it arrived: raise its ttl")
        except BaseException:
            self.abandon()
            raise
        return self._lock

    def abandon(self) -> None:
        """Gives back the lock, or the place in its queue. The body must not have begun."""
        self._call.cancel()

    async def release(self) -> LockLost | None:
        """Returns the exception to raise if the lock was lost. Cancelling it changes nothing."""
        assert self._lock
        was_held = self._lock.is_held
        self._lock._close()
        await asyncio.shield(self._lock._returned)
        kind, reason = await asyncio.shield(self._ended)
        if was_held:
            return None
        return LockLost(reason) if kind == "LockLost" and "max_stall" in reason else self._loss()

    def _loss(self) -> LockLost:
        return LockLost(f"the lock {self._name!r} was lost, and somebody else may hold it")

    def _handle(self, kind: str, value: Any) -> None:
        if kind == "begin":
            self._lock = Lock(self._name, value)
        elif self._lock:
            self._lock._ending.set()
        if kind == "lost" and self._body:
            self._has_cancelled = self._body.cancel()
        if kind not in _bridge.EVENTS:
            _bridge.settle(self._ended, (kind, value))
        _bridge.settle(self._answered, None)
