"""Detects calls that look like part of a transaction or an update, but would not be atomic."""

import contextvars
from collections.abc import Callable
from typing import Self

from .. import _native
from .._errors import Failed

_current: contextvars.ContextVar["FunctionCall | None"] = contextvars.ContextVar("quorate function")


class FunctionCall:
    """The `with` block around one call of such a function. The tasks that it starts belong to it."""

    def __init__(self, attempts: _native.Attempts) -> None:
        self._attempts = attempts
        self._has_ended = False
        self._is_misused = False

    def __enter__(self) -> Self:
        _current.set(self)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._has_ended = True
        _current.set(None)
        if self._is_misused and error is None:
            raise _direct_call()  # The function has ignored it.

    @property
    def is_running(self) -> bool:
        # A signal handler can raise before `__exit__`, but not before that of `Attempts`.
        return not self._has_ended and self._attempts.is_open()


def guarded(state: Callable[[], _native.State]) -> Callable[[], _native.State]:
    """Wraps the function through which all calls of a client get their state."""

    def outside_of_functions() -> _native.State:
        if (call := _current.get(None)) and call.is_running:
            call._is_misused = True
            raise _direct_call()
        return state()

    return outside_of_functions


def _direct_call() -> Failed:
    return Failed(
        "quorate was called directly inside the function of a transaction or an update: go through "
        "`tx`, as in tx.get(key), or make the call outside of that function"
    )
