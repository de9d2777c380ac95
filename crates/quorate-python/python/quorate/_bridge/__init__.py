"""Connects Python to the native module: its calls, its log, and its shutdown at exit.

This file runs native calls for asyncio. Rust fills a queue, and each event loop drains its own.
"""

import asyncio
import contextvars
import itertools
import os
from collections import deque
from collections.abc import Callable
from typing import Any, TypeAlias

from .. import _errors, _native
from . import _log

Handler: TypeAlias = Callable[[str, Any], None]
Outcome: TypeAlias = tuple[str, Any]

#: Every other message ends its call, and is "ok" or the name of an exception.
EVENTS = frozenset({"begin", "ending", "lost", "check", "recover"})


class _Dispatcher:
    """A signal handler may raise at any line, so what is left of a batch stays queued."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.queue = _native.Queue()
        self.handlers: dict[int, Handler | asyncio.Future[Outcome]] = {}
        self.batch: deque[tuple[_native.Call, asyncio.Future[Outcome]]] = deque()
        self._messages: deque[tuple[int, str, Any]] = deque()
        # The handlers must not inherit the context variables of whoever made the first call.
        contextvars.Context().run(loop.add_reader, self.queue.fileno(), self._drain)

    def start(self, call: _native.Call, handler: Handler | asyncio.Future[Outcome]) -> None:
        number = next(_numbers)
        self.handlers[number] = handler
        try:
            call.start(self.queue, number)
        except _errors.Error:
            del self.handlers[number]
            raise

    def start_batch(self) -> None:
        try:
            while self.batch:
                call, future = self.batch.popleft()
                try:
                    if not future.cancelled():
                        self.start(call, future)
                except _errors.Forked as error:
                    future.set_exception(error)
        finally:
            if self.batch:
                asyncio.get_running_loop().call_soon(self.start_batch)

    def _drain(self) -> None:
        try:
            self._messages.extend(self.queue.drain())
            while self._messages:
                self._deliver(*self._messages.popleft())
        finally:
            if self._messages:
                asyncio.get_running_loop().call_soon(self._drain)
        _log.forward()

    def _deliver(self, number: int, kind: str, value: Any) -> None:
        # A job that was left behind still sends events after its result.
        handler = self.handlers.get(number) if kind in EVENTS else self.handlers.pop(number, None)
        if callable(handler):
            handler(kind, value)
        elif handler and not handler.done():
            handler.set_result((kind, value))


_dispatchers: dict[asyncio.AbstractEventLoop, _Dispatcher] = {}
_numbers = itertools.count()


def start(call: _native.Call, handler: Handler | asyncio.Future[Outcome]) -> None:
    """Starts a call. Its messages go to a handler that never raises, or its result to a future."""
    _dispatcher_of(asyncio.get_running_loop()).start(call, handler)


def begin(call: _native.Call) -> asyncio.Future[Outcome]:
    future: asyncio.Future[Outcome] = asyncio.Future()
    start(call, future)
    return future


async def run(call: _native.Call) -> Any:
    loop = asyncio.get_running_loop()
    dispatcher, future = _dispatcher_of(loop), loop.create_future()
    # The calls of one turn of the loop start together, so that Rust's threads wake up only once.
    if not dispatcher.batch:
        loop.call_soon(dispatcher.start_batch)
    dispatcher.batch.append((call, future))
    try:
        kind, value = outcome = await future
    except BaseException:
        call.cancel()
        raise
    return value if kind == "ok" else unwrap(outcome)


def settle(future: asyncio.Future[Any], value: object) -> None:
    if not future.done():
        future.set_result(value)


def unwrap(outcome: Outcome) -> Any:
    kind, value = outcome
    if kind != "ok":
        raise getattr(_errors, kind)(value)
    return value


def _dispatcher_of(loop: asyncio.AbstractEventLoop) -> _Dispatcher:
    dispatcher = _dispatchers.get(loop)
    if dispatcher is None:
        # The calls of closed loops are left alone, because a thread may still work under a lock.
        for other in list(_dispatchers):
            if other.is_closed():
                _dispatchers.pop(other, None)
        dispatcher = _dispatchers[loop] = _Dispatcher(loop)
    return dispatcher


def _after_fork() -> None:
    """Lets go of the parent's sockets and data directories, so that the parent can restart."""
    _native.note_fork()
    _dispatchers.clear()
    for number, device, inode in _native.descriptors():
        try:
            found = os.fstat(number)
        except OSError:
            continue
        if (found.st_dev, found.st_ino) == (device, inode):
            os.close(number)


os.register_at_fork(after_in_child=_after_fork)
