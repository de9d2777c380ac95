"""Runs native calls for asyncio. Rust fills a queue, and each event loop drains its own."""

import asyncio
import itertools
import logging
import os
from collections.abc import Callable
from typing import Any, TypeAlias

from . import _errors, _native

logger = logging.getLogger("quorate")

Handler: TypeAlias = Callable[[str, Any], None]
Outcome: TypeAlias = tuple[str, Any]

#: Every other message ends its call, and is "ok" or the name of an exception.
EVENTS = frozenset({"begin", "ending", "lost", "check", "recover"})


class _Dispatcher:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.queue = _native.Queue()
        self.calls: dict[int, tuple[_native.Call, Handler]] = {}
        loop.add_reader(self.queue.fileno(), self._drain)

    def _drain(self) -> None:
        for number, kind, value in self.queue.drain():
            _, handler = self.calls[number] if kind in EVENTS else self.calls.pop(number)
            handler(kind, value)
        forward_log()


_dispatchers: dict[asyncio.AbstractEventLoop, _Dispatcher] = {}
_numbers = itertools.count()


def start(call: _native.Call, handler: Handler) -> None:
    """Starts a call. The running loop passes its messages to a handler that never raises."""
    loop = asyncio.get_running_loop()
    dispatcher = _dispatchers.get(loop)
    if dispatcher is None:
        _forget_closed_loops()
        dispatcher = _dispatchers[loop] = _Dispatcher(loop)
    number = next(_numbers)
    dispatcher.calls[number] = (call, handler)
    call.start(dispatcher.queue, number)


def begin(call: _native.Call) -> asyncio.Future[Outcome]:
    """Starts a call that has no events."""
    future = asyncio.get_running_loop().create_future()
    start(call, lambda *outcome: settle(future, outcome))
    return future


async def run(call: _native.Call) -> Any:
    try:
        outcome = await begin(call)
    except BaseException:
        call.cancel()
        raise
    return unwrap(outcome)


def settle(future: asyncio.Future[Any], value: object) -> None:
    if not future.done():
        future.set_result(value)


def unwrap(outcome: Outcome) -> Any:
    kind, value = outcome
    if kind != "ok":
        raise getattr(_errors, kind)(value)
    return value


def forward_log() -> None:
    lines, dropped = _native.log_lines()
    for level, text in lines:
        logger.log(level, "%s", text)
    if dropped:
        logger.warning("dropped %d log lines, because no event loop was reading them", dropped)


def _forget_closed_loops() -> None:
    # Their calls are left alone, because a thread may still be working under a lock.
    for loop in list(_dispatchers):
        if loop.is_closed():
            _dispatchers.pop(loop, None)


def _after_fork() -> None:
    """Lets go of the parent's sockets and data directories, so that the parent can restart."""
    _dispatchers.clear()
    for number, device, inode in _native.descriptors():
        try:
            found = os.fstat(number)
        except OSError:
            continue
        if (found.st_dev, found.st_ino) == (device, inode):
            os.close(number)


os.register_at_fork(after_in_child=_after_fork)
