"""Calls the function of an update whenever Rust's loop asks for it."""

import asyncio
import contextlib
import contextvars
import inspect
import itertools
from collections.abc import Callable, Iterator
from typing import Any, TypeAlias

from .. import _bridge, _native
from .._bridge._blocking import wait
from . import _arguments, _json
from ._arguments import Data
from ._misuse import FunctionCall
from ._runs import is_raised_by_handler

#: Computes the bytes to store from the stored ones.
Transform: TypeAlias = Callable[[bytes | None], bytes]

#: The updates in progress by event loop and key, the oldest first.
_queues: dict[tuple[asyncio.AbstractEventLoop, bytes], dict["_Update", None]] = {}

#: How many of them may be next. This covers a round in Rust, and those whose results are arriving.
_CANDIDATES = 128


def of_bytes(function: Callable[[bytes | None], Data]) -> Transform:
    _arguments.function("function", function, "value")
    return lambda stored: _arguments.data("the new value", new_value(function(stored)))


def of_json(function: Callable[[Any], object], default: object) -> Transform:
    _arguments.function("function", function, "value")
    # Each call gets its own copy, because it may change the value in place.
    absent = _json.encode(default)

    def transform(stored: bytes | None) -> bytes:
        value = _json.decode(absent if stored is None else stored)
        new = _json.encode(new_value(function(value)))
        return new if stored is None else _with_stored_text(stored, new)

    return transform


def _with_stored_text(stored: bytes, new: bytes) -> bytes:
    """A number that the function has left alone may have more digits than a float holds."""
    try:
        text = stored.decode()
    except UnicodeDecodeError:
        return new
    before = _reencode_json(text)
    if before is None:
        return new
    return _native.with_unknown_fields(text, before, new.decode(), _reencode_json).encode()


def _reencode_json(text: str) -> str | None:
    try:
        return _json.encode(_json.decode(text.encode())).decode()
    except ValueError:
        return None


def new_value(result: object) -> object:
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("the function of an update can't be async: use transact for that")
    if result is None:
        raise TypeError("the function of an update must return the new value, not None")
    return result


async def update(state: _native.State, key: Data, transform: Transform, ttl: float | None) -> bytes:
    key = _arguments.data("key", key)
    with state.update(key, _arguments.ttl(ttl)) as attempts:
        own = _Update(attempts, transform)
        with _queued(own, key) as queue:
            while await _bridge.run(attempts.next()):
                if own.answer():
                    _answer_round(list(itertools.islice(queue, _CANDIDATES)))
    return own.result()


def update_blocking(
    state: _native.State, key: Data, transform: Transform, ttl: float | None
) -> bytes:
    with state.update(_arguments.data("key", key), _arguments.ttl(ttl)) as attempts:
        own = _Update(attempts, transform)
        while wait(attempts.next()):
            own.answer()
    return own.result()


@contextlib.contextmanager
def _queued(own: "_Update", key: bytes) -> Iterator[dict["_Update", None]]:
    place = asyncio.get_running_loop(), key
    queue = _queues.setdefault(place, {})
    queue[own] = None
    try:
        yield queue
    finally:
        del queue[own]
        if not queue:
            del _queues[place]


def _answer_round(waiting: list["_Update"]) -> None:
    """The updates of a key take turns. If each waited for its own task to be scheduled, a busy
    event loop would get through only a few of them per second.
    """
    while True:
        unanswered = [it for it in waiting if not it.answer()]
        if len(unanswered) == len(waiting):
            return
        waiting = unanswered


class _Update:
    """One call of `update`. Any task of its event loop may run its function."""

    def __init__(self, attempts: _native.Attempts, transform: Transform) -> None:
        self._attempts = attempts
        self._transform = transform
        self._context = contextvars.copy_context()
        #: The result of the latest attempt.
        self._outcome: bytes | BaseException = b""

    def answer(self) -> bool:
        """Runs the function if Rust is waiting for it, and returns whether it has."""
        self._attempts.advance()
        attempt: _native.UpdateAttempt | None = self._attempts.take()
        if attempt is None:
            return False
        try:
            self._outcome = self._context.run(self._call, attempt.value())
        except BaseException as error:
            # Not raised yet, because the value may come from an update that is never committed.
            self._outcome = error
            attempt.refuse()
            if isinstance(error, KeyboardInterrupt) or is_raised_by_handler(error):
                raise
        else:
            attempt.write(self._outcome)
        self._attempts.advance()
        return True

    def result(self) -> bytes:
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome

    def _call(self, stored: bytes | None) -> bytes:
        with FunctionCall(self._attempts):
            return self._transform(stored)
