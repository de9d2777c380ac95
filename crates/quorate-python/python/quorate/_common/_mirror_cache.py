"""What the mirrors of both APIs have in common."""

import weakref

from .. import _native
from ._arguments import Data, data


class MirrorBase:
    """Starts again after a fork, or when its client has been reopened."""

    def __init__(self, prefix: Data) -> None:
        self._prefix = data("prefix", prefix).decode()
        self._started: Cache | None = None

    def _cache_of(self, state: _native.State) -> "Cache":
        if self._started is None or self._started.state is not state:
            self._started = Cache(state, self._prefix)
        return self._started


class Mirrors:
    """Starts the mirrors of a client as soon as it is open, so that they are ready for an outage."""

    def __init__(self) -> None:
        # Unlike a `WeakSet`, this can be copied while another thread adds to it.
        self._all: set[weakref.ref[MirrorBase]] = set()

    def add(self, mirror: MirrorBase, state: _native.State | None) -> None:
        self._all.add(weakref.ref(mirror, self._all.discard))
        if state:
            mirror._cache_of(state)

    def start(self, state: _native.State) -> None:
        for reference in self._all.copy():
            if mirror := reference():
                mirror._cache_of(state)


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
