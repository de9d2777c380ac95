"""Local copies of the keys below a prefix."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from . import _bridge, _native
from ._common import _json
from ._common._arguments import Data
from ._common._mirror_cache import Cache, MirrorBase


class Mirror(MirrorBase):
    """A cache that Rust keeps up to date until you drop it.

    Only the first read waits. Later ones may be stale: usually by milliseconds, but during an
    outage for as long as that lasts. They see each transaction as a whole or not at all.
    """

    def __init__(self, state: Callable[[], Awaitable[_native.State]], prefix: Data) -> None:
        super().__init__(prefix)
        self._state = state

    @property
    def json(self) -> "JsonMirror":
        """The same reads for dicts, lists, text, numbers and None."""
        return JsonMirror(self)

    async def get(self, key: Data) -> bytes | None:
        """The cached value, or None. `key` includes the prefix."""
        return (await self._loaded()).get(key)

    async def list(self) -> dict[bytes, bytes]:
        """All cached keys, in order, with their values."""
        return (await self._loaded()).list()

    async def check(self) -> None:
        """Raises `Failed` if the cache is stale, at most 7 s after an outage has begun."""
        (await self._loaded()).native.check()

    async def changes(self) -> AsyncIterator[None]:
        """Yields once the cache is loaded, and then whenever it has changed since the last time.

        It ends when the node or the client is closed.
        """
        position = self._cache_of(await self._state()).native
        while position := await _bridge.run(position.changed()):
            yield

    async def _loaded(self) -> Cache:
        cache = self._cache_of(await self._state())
        if not cache.is_loaded:
            await _bridge.run(cache.native.loaded())
            cache.is_loaded = True
        return cache


class JsonMirror:
    """The reads of `Mirror`, for objects."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    async def get(self, key: Data) -> Any:
        return _json.decode(await self._mirror.get(key))

    async def list(self) -> dict[str, Any]:
        return _json.decode_all(await self._mirror.list())
