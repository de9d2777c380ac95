"""What the mirrors of both APIs have in common."""

from collections.abc import Callable

from . import _native
from ._arguments import Data, data, seconds


class MirrorBase:
    """Starts at its first use, and again after a fork or when its client has been reopened."""

    def __init__(self, state: Callable[[], _native.State], prefix: Data) -> None:
        self._state = state
        self._prefix = data("prefix", prefix).decode()
        self._started: Cache | None = None

    def _cache(self) -> "Cache":
        state = self._state()
        if self._started is None or self._started.state is not state:
            self._started = Cache(state, self._prefix)
        return self._started


class Cache:
    """A running mirror. It can be read once it is loaded."""

    def __init__(self, state: _native.State, prefix: str) -> None:
        self.state = state
        self.native = state.mirror(prefix)
        self.is_loaded = False
        self._prefix = prefix

    def get(self, key: Data) -> bytes | None:
        text = data("key", key).decode()
        if not text.startswith(self._prefix):
            raise ValueError(f"the key {text!r} must begin with the prefix {self._prefix!r}")
        return self.native.get(text.removeprefix(self._prefix))

    def list(self) -> dict[bytes, bytes]:
        return {(self._prefix + key).encode(): value for key, value in self.native.list()}

    def next_change(self, timeout: float | None) -> _native.Call:
        wait = None if timeout is None else seconds("timeout", timeout, may_be_zero=True)
        return self.native.changed(wait)

    def advance(self, changed: _native.Mirror | None) -> bool:
        """Takes the result of `next_change`, and returns whether there was a change."""
        self.native = changed or self.native
        return changed is not None
