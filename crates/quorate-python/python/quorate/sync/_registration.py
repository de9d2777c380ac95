"""The registrations of the blocking client."""

from collections.abc import Callable
from typing import Self

from .. import _native
from .._bridge._blocking import wait

#: Keeps a started registration alive, even if the program doesn't.
_started: set["Registration"] = set()


class Registration:
    """See `quorate.Keys.register`. Use it in a `with` block, or call `start` in each worker."""

    def __init__(self, call: Callable[[], _native.Call]) -> None:
        self._call = call
        self._native: _native.Registration | None = None

    def __enter__(self) -> None:
        self._native = wait(self._call())

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> Self:
        """Keeps the key until `stop` or the exit. A fork doesn't inherit that."""
        self.__enter__()
        _started.add(self)
        return self

    def stop(self) -> None:
        """Withdraws the key."""
        _started.discard(self)
        if self._native and (withdrawal := self._native.withdraw()):
            withdrawal.wait()
