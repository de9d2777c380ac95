"""Held locks, and the context manager that acquires them."""

import asyncio
import functools
import inspect
import os
import threading
from collections.abc import Awaitable, Callable, Container
from concurrent.futures import Future
from datetime import UTC, tzinfo
from types import TracebackType
from typing import Any, ParamSpec, TypeVar, cast

from . import _bridge, _native
from ._bridge._log import logger
from ._common import _scope
from ._common._arguments import function as check_function
from ._common._arguments import refuse_generator
from ._common._cached_property import cached_property
from ._common._held_lock import HeldLock, HeldRun, loss_of, released, used_request
from ._common._runs import is_clean_exit
from ._errors import Failed, LockLost
from ._keys import Keys
from ._tasks import _executor, _threads
from ._tasks._cancellation import CLEANUP, Cancellation
from ._tasks._executor import ExecutorCall

P = ParamSpec("P")
T = TypeVar("T")


class Lock(HeldLock):
    """A held lock. Rust extends it, also while Python is busy.

    A block that loses it is cancelled, and after 2 s repeatedly. If an async generator yields
    inside the block, its consumer gets those cancellations, so use `contextlib.aclosing`. A block
    that is also cancelled from outside raises `CancelledError` instead of `LockLost`, as does,
    before Python 3.13, one whose `TaskGroup` has a child that fails during the cleanup.
    """

    def __init__(self, name: str, loan: _native.Loan, zone: tzinfo = UTC) -> None:
        super().__init__(name, loan, zone)
        self._waiters = 0
        # The task that runs the body, until the body ends.
        self._holder: asyncio.Task[Any] | None = None
        # The calls in the default executor that have begun during the body, and have not ended.
        self._executor_calls: set[ExecutorCall] = set()
        # The body and its threads. The end of a block waits for them.
        self._users = 1
        # The users as one, and the threads of executors and other locks. The last returns the loan.
        self._keepers = 1
        self._unused: Future[None] = Future()
        self._counting = threading.Lock()
        self._error: str | None = None
        self._has_raised = False
        # Whether the lock was still held when its last user left.
        self._was_held: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

    @cached_property
    def state(self) -> Keys:
        """The keys, fenced by this lock even in tasks and threads outside of its scope."""
        return Keys(self._loan.state)

    async def ends(self, timeout: float | None = None) -> bool:
        """Returns when the holder should finish: the process is stopping, or the role is moving.

        The result is False if `timeout` passes first.
        """
        if self.is_ending:
            return True
        self._waiters += 1
        try:
            return bool(await _bridge.run(self._ends(timeout)))
        finally:
            self._waiters -= 1

    async def in_thread(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a blocking function in a thread. The lock is not released before it returns.

        `state` and `ends` are async, so the function uses `check`, `token` and `is_ending`. With
        nested locks, call this on the innermost one, so that a cancelled call keeps them all.
        """
        if inspect.iscoroutinefunction(function):
            raise TypeError("in_thread takes a blocking function: await an async one directly")
        if not callable(function):
            check_function("function", function)
        refuse_generator("function", function)
        self.check()
        with self._counting:
            # The last other thread may have returned the loan since the check.
            if not self._users:
                raise released(self.name)
            self._users += 1
        call = functools.partial(function, *args, **kwargs)
        ended: Future[None] = Future()
        holders = (self._holder, asyncio.current_task())

        def leave() -> None:
            ended.set_result(None)
            self._leave()

        try:
            return await _threads.in_thread(lambda: self._call_blocking(call), leave)
        except asyncio.CancelledError:
            # Not earlier, because a background task may be meant to outlive the blocks around it.
            _keep_locks_of(holders, until=ended)
            raise

    def _call_blocking(self, function: Callable[[], T]) -> T:
        return function()

    def _enter(self, holder: asyncio.Task[Any] | None) -> None:
        """The body begins."""
        self._holder = holder
        _executor.follow(asyncio.get_running_loop(), _note_executor_call)

    def _note(self, call: ExecutorCall) -> None:
        self._executor_calls.add(call)
        call.ended.add_done_callback(lambda _: self._executor_calls.discard(call))

    def _may_outlast(self, call: ExecutorCall) -> bool:
        """A background task may wait in a thread forever."""
        return call.is_in_background_of(self._holder) and not self._has_raised

    def _note_exception(self, error: BaseException) -> None:
        """The body has raised. After a cancellation, the tasks that it has started stay fenced."""
        self._has_raised = True
        if not isinstance(error, Exception | GeneratorExit):
            self._loan.interrupt()

    def _warn_if_running(self, call: ExecutorCall) -> None:
        if not call.ended.done() and self.is_held:
            logger.warning(
                "the work of %r has ended, but keeps its lock until a call of asyncio.to_thread or "
                "run_in_executor returns. If a shared task has made it, start that task elsewhere: %r",
                self.name,
                call.task,
            )

    def _close(self, error: str | None = None) -> None:
        """The body has ended."""
        for call in self._executor_calls.copy():
            if not self._may_outlast(call):
                self._keep(call.ended)
                call.result.get_loop().call_later(CLEANUP, self._warn_if_running, call)
        self._holder = None
        self._error = error
        self._loan.end()
        self._leave()

    def _leave(self) -> None:
        with self._counting:
            self._users -= 1
            if self._users:
                return
        was_held = self.is_held
        self._let_go()
        self._unused.set_result(None)
        _threads.settle_from_any_thread(self._was_held, was_held)

    def _keep(self, until: Future[None]) -> None:
        with self._counting:
            if not self._keepers:
                return
            self._keepers += 1
        until.add_done_callback(lambda _: self._let_go())

    def _let_go(self) -> None:
        with self._counting:
            self._keepers -= 1
            if self._keepers:
                return
        self._loan.finish(self._error)


def _open_locks() -> list[Lock]:
    return [lock for lock in _scope.locks() if isinstance(lock, Lock) and lock._holder]


def _note_executor_call(call: ExecutorCall) -> None:
    for lock in _open_locks():
        lock._note(call)


def _keep_locks_of(holders: Container[object], until: Future[None]) -> None:
    """The caller has stopped waiting for a thread, which still relies on the locks around it."""
    for lock in _open_locks():
        if lock._holder in holders:
            lock._keep(until)


class Run(Lock, HeldRun):
    """The lock of a job or of the primary, during one call of its function."""

    def _may_outlast(self, call: ExecutorCall) -> bool:
        """Another process would run the job beside it."""
        return False

    def _call_blocking(self, function: Callable[[], T]) -> T:
        """In a task that the job has spawned, `SystemExit` would end the event loop."""
        try:
            return function()
        except SystemExit as error:
            if is_clean_exit(error):
                return cast(T, None)
            raise RuntimeError(f"the function has exited with {error.code!r}") from error


class LockRequest:
    """Acquires a lock for an `async with` block, and cancels the block if the lock is lost."""

    def __init__(self, name: str, call: Callable[[], Awaitable[_native.Call]]) -> None:
        self._name = name
        self._call = call
        self._process: int | None = None
        self._lock: Lock | None = None
        self._fence = _scope.Fence()
        self._cancellation: Cancellation | None = None

    async def __aenter__(self) -> Lock:
        lock = await self.acquire()
        lock._enter(asyncio.current_task())
        self._fence.lock = lock
        _scope.enter(self._fence)
        if body := asyncio.current_task():
            self._cancellation = Cancellation(body)
        return lock

    async def __aexit__(
        self, kind: object, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self._process != os.getpid():
            return  # A forked child must not release the lock of its parent.
        is_ours = self._cancellation is not None and self._cancellation.withdraw(error)
        self._cancellation = None
        assert self._lock
        if error is not None:
            self._lock._note_exception(error)
        _scope.leave(self._fence, self._lock._holder)
        lost = await self.release()
        if is_ours:
            raise lost or loss_of(self._name) from error
        if lost and isinstance(error, Exception | None) and not isinstance(error, LockLost):
            raise lost from error

    async def acquire(self) -> Lock:
        if self._process is not None:
            raise used_request()
        self._process = os.getpid()
        call = await self._call()
        loop = asyncio.get_running_loop()
        self._answered: asyncio.Future[None] = loop.create_future()
        self._ended: asyncio.Future[_bridge.Outcome] = loop.create_future()
        _bridge.start(call, self._handle)
        try:
            await self._answered
            if self._lock is None or not self._lock.is_held:
                kind, reason = await self._ended
                # The block has not begun, so nothing was done under the lock.
                _bridge.unwrap(("Failed" if kind == "LockLost" else kind, reason))
                raise Failed(f'the lock "{self._name}" expired as it arrived: raise its ttl')
        except BaseException:
            # Gives back the lock, or the place in its queue.
            call.cancel()
            raise
        return self._lock

    async def release(self) -> LockLost | None:
        """Returns the exception to raise if the lock was lost. Cancelling it changes nothing."""
        assert self._lock
        self._lock._close()
        try:
            was_held = await asyncio.shield(self._lock._was_held)
        except asyncio.CancelledError:
            _keep_locks_of([asyncio.current_task()], until=self._lock._unused)
            raise
        if self._lock._keepers:
            # Waiting could deadlock: the code after this block may be what ends that thread.
            return None if was_held else loss_of(self._name)
        kind, reason = await asyncio.shield(self._ended)
        if was_held:
            return None
        is_stall = kind == "LockLost" and "max_stall" in reason
        return LockLost(reason) if is_stall else loss_of(self._name)

    def _handle(self, kind: str, value: Any) -> None:
        if kind == "begin":
            self._lock = Lock(self._name, value)
        if kind == "lost" and self._cancellation:
            self._cancellation.enforce()
        if kind not in _bridge.EVENTS:
            _bridge.settle(self._ended, (kind, value))
        _bridge.settle(self._answered, None)
