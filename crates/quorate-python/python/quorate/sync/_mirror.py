"""The mirrors of the blocking client."""

from collections.abc import Callable, Iterator
from typing import Any

from .. import _native
from .._bridge._blocking import wait
from .._common import _json
from .._common._arguments import Data
from .._common._mirror_cache import Cache, MirrorBase


class Mirror(MirrorBase):
    """See `quorate.Mirror`. Like its client, it can be created before a fork."""

    def __init__(self, state: Callable[[], _native.State], prefix: Data) -> None:
        super().__init__(prefix)
        self._state = state

    @property
    def json(self) -> "JsonMirror":
        return JsonMirror(self)

    def get(self, key: Data) -> bytes | None:
        return self._loaded().get(key)

    def list(self) -> dict[bytes, bytes]:
        return self._loaded().list()

    def check(self) -> None:
        self._loaded().native.check()

    def changes(self) -> Iterator[None]:
        position = self._cache_of(self._state()).native
        while position := wait(position.changed()):
            yield

    def _loaded(self) -> Cache:
        cache = self._cache_of(self._state())
        if not cache.is_loaded:
            wait(cache.native.loaded())
            cache.is_loaded = True
        return cache


class JsonMirror:
    """See `quorate.JsonMirror`."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def get(self, key: Data) -> Any:
        return _json.decode(self._mirror.get(key))

    def list(self) -> dict[str, Any]:
        return _json.decode_all(self._mirror.list())
