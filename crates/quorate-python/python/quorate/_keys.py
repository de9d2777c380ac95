"""The replicated keys, with values as bytes or as JSON."""

from collections.abc import Callable
from typing import Any

from . import _bridge, _json, _native
from ._arguments import Data, data, optional_data


class Keys:
    """Reads and writes bytes. Text is encoded as UTF-8.

    A write raises `Failed` if it had no effect, and `Unknown` if it may have had one. The outcome
    of a cancelled write is unknown, too.
    """

    def __init__(self, state: Callable[[], _native.State]) -> None:
        self._state = state

    @property
    def json(self) -> "JsonKeys":
        """The same calls for dicts, lists, text, numbers and None."""
        return JsonKeys(self)

    async def get(self, key: Data) -> bytes | None:
        """The value, or None. It includes every write that was acknowledged before the call."""
        value: bytes | None = await _bridge.run(self._state().get(data("key", key), False))
        return value

    async def get_dirty(self, key: Data) -> bytes | None:
        """Like `get`, but also sees `eventual` writes, which may yet be rolled back."""
        value: bytes | None = await _bridge.run(self._state().get(data("key", key), True))
        return value

    async def set(self, key: Data, value: Data) -> None:
        """Sets the key."""
        await _bridge.run(self._state().set(data("key", key), data("value", value)))

    async def delete(self, key: Data) -> bool:
        """Deletes the key, and returns whether it existed."""
        return bool(await _bridge.run(self._state().delete(data("key", key))))

    async def list(self, prefix: Data = "") -> dict[bytes, bytes]:
        """All keys that begin with `prefix`, in order, with their values.

        The result shows them as they were at one moment.
        """
        return dict(await _bridge.run(self._state().list(data("prefix", prefix))))

    async def compare_and_swap(self, key: Data, expected: Data | None, new: Data | None) -> bool:
        """Sets the key if it has the `expected` value. None stands for an absent key."""
        old = optional_data("expected", expected)
        swapped, _ = await self._swap(key, old, optional_data("new", new))
        return swapped

    async def _swap(
        self, key: Data, expected: bytes | None, new: bytes | None
    ) -> tuple[bool, bytes | None]:
        call = self._state().compare_and_swap(data("key", key), expected, new)
        swapped, current = await _bridge.run(call)
        return swapped, current


class JsonKeys:
    """Like `Keys`, for objects. A stored value that is not JSON is returned as text."""

    def __init__(self, keys: Keys) -> None:
        self._keys = keys

    async def get(self, key: Data) -> Any:
        return _json.decode(await self._keys.get(key))

    async def get_dirty(self, key: Data) -> Any:
        return _json.decode(await self._keys.get_dirty(key))

    async def set(self, key: Data, value: object) -> None:
        await self._keys.set(key, _json.encode(value))

    async def delete(self, key: Data) -> bool:
        return await self._keys.delete(key)

    async def list(self, prefix: Data = "") -> dict[str, Any]:
        return _json.decode_all(await self._keys.list(prefix))

    async def compare_and_swap(self, key: Data, expected: object, new: object) -> bool:
        value = _json.encode_optional(new)
        swapped, current = await self._keys._swap(key, _json.encode_optional(expected), value)
        if not swapped and _json.is_same(current, expected):
            swapped, _ = await self._keys._swap(key, current, value)
        return swapped
