"""Calls the function of an update whenever Rust's loop asks for it."""

import inspect
from collections.abc import Callable
from typing import Any, TypeAlias

from . import _arguments, _bridge, _json, _native
from ._arguments import Data
from ._blocking import wait
from ._misuse import FunctionCall
from ._runs import is_raised_by_handler

#: Computes the bytes to store from the stored ones.
Transform: TypeAlias = Callable[[bytes | None], bytes]


def of_bytes(function: Callable[[bytes | None], Data]) -> Transform:
    _arguments.function("function", function, "value")
    return lambda stored: _arguments.data("the new value", _new_value(function(stored)))


def of_json(function: Callable[[Any], object], default: object) -> Transform:
    _arguments.function("function", function, "value")
    # Each call gets its own copy, because it may change the value in place.
    absent = _json.encode(default)

    def transform(stored: bytes | None) -> bytes:
        value = _json.decode(absent if stored is None else stored)
        return _json.encode(_new_value(function(value)))

    return transform


def _new_value(result: object) -> object:
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("the function of an update can't be async: use transact for that")
    if result is None:
        raise TypeError("the function of an update must return the new value, not None")
    return result


class Update:
    """One call of `update`."""

    def __init__(self, key: Data, transform: Transform, ttl: float | None) -> None:
        self._key = _arguments.data("key", key)
        self._ttl = _arguments.ttl(ttl)
        self._transform = transform
        #: The result of the latest attempt.
        self._outcome: bytes | Exception = b""

    async def run(self, state: _native.State) -> bytes:
        with state.update(self._key, self._ttl) as attempts:
            while attempt := await _bridge.run(attempts.next()):
                self._answer(attempts, attempt)
        return self._result()

    def run_blocking(self, state: _native.State) -> bytes:
        with state.update(self._key, self._ttl) as attempts:
            while attempt := wait(attempts.next()):
                self._answer(attempts, attempt)
        return self._result()

    def _answer(self, attempts: _native.Attempts, attempt: _native.UpdateAttempt) -> None:
        try:
            with FunctionCall(attempts):
                self._outcome = self._transform(attempt.value())
        except Exception as error:
            if is_raised_by_handler(error):
                raise
            # The value may be the result of another update that is never committed.
            self._outcome = error
            attempt.refuse()
        else:
            attempt.write(self._outcome)

    def _result(self) -> bytes:
        if isinstance(self._outcome, Exception):
            raise self._outcome
        return self._outcome
