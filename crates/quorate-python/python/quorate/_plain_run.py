"""The argument of a plain job function in the asyncio API."""

import functools
from typing import Any

from . import _locks
from ._bridge._blocking import is_in_event_loop
from ._keys import Keys
from .sync import _keys as _sync_keys
from .sync import _locks as _sync_locks


class PlainRun(_locks.Run, _sync_locks.Run):
    """A blocking run, which is async when it is used in an event loop.

    A plain function may only wrap an async one, as `lambda run: send(run, mailer)` or a decorator
    does. Nothing reveals that before the function has been called with its run.
    """

    @property
    def state(self) -> Any:
        return _EitherKeys(_sync_keys.Keys(self._loan.state), Keys(self._loan.state))

    def ends(self, timeout: float | None = None) -> Any:
        if is_in_event_loop():
            return _locks.Run.ends(self, timeout)
        return _sync_locks.Run.ends(self, timeout)


class _Either:
    """Calls the blocking or the async method, depending on the calling thread."""

    def __init__(self, blocking: Any, awaited: Any) -> None:
        self._blocking = blocking
        self._awaited = awaited

    def __getattr__(self, name: str) -> Any:
        blocking = getattr(self._blocking, name)
        awaited = getattr(self._awaited, name)

        # A method may be looked up in one thread and called in another, as by `asyncio.to_thread`.
        @functools.wraps(blocking)
        def call(*arguments: object, **named: object) -> Any:
            return (awaited if is_in_event_loop() else blocking)(*arguments, **named)

        return call


class _EitherKeys(_Either):
    @property
    def json(self) -> Any:
        return _EitherKeys(self._blocking.json, self._awaited.json)

    def unfenced(self) -> Any:
        return _EitherKeys(self._blocking.unfenced(), self._awaited.unfenced())

    def collection(self, *arguments: object, **named: object) -> Any:
        """A collection may be created in one thread and used in another."""
        blocking = self._blocking.collection(*arguments, **named)
        return _Either(blocking, self._awaited.collection(*arguments, **named))
