"""The replicated keys, with values as bytes or as JSON."""

import builtins
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, TypeVar

from . import _bridge, _native, _transactions
from ._collections import Collection
from ._common import _arguments, _json, _misuse, _scope, _updates
from ._common._arguments import Data, data, optional_data
from ._transactions import JsonTx, Tx
from ._typed._schema import Schema

T = TypeVar("T")


class Keys:
    """Reads and writes bytes. Text is encoded as UTF-8.

    A write raises `Failed` if it had no effect, and `Unknown` if it may have had one. The outcome
    of a cancelled write is unknown, too. In a job, the primary or the block of a lock, writes are
    fenced: they raise `LockLost` once that lock is lost.
    """

    def __init__(self, state: Callable[[], _native.State]) -> None:
        self._state = _misuse.guarded(_scope.fenced(state))
        self._max_stall: float | None = None

    @property
    def json(self) -> "JsonKeys":
        """The same calls for dicts, lists, text, numbers and None."""
        return JsonKeys(self)

    def collection(self, prefix: str, model: type[T], *, ttl: float | None = None) -> Collection[T]:
        """The dataclasses or Pydantic models below `prefix`. With `ttl`, their keys expire."""
        return Collection(self, Schema(prefix, model, ttl))

    def unfenced(self) -> "Keys":
        """The same keys, for writes that don't depend on any lock around the caller."""
        return _UnfencedKeys(self)

    async def get(self, key: Data) -> bytes | None:
        """The value, or None. It includes every write that was acknowledged before the call."""
        state = await self._ready()
        value: bytes | None = await _bridge.run(state.get(data("key", key)))
        return value

    async def get_many(self, keys: Iterable[Data]) -> builtins.list[bytes | None]:
        """The value of each key at one moment. Raises `Failed` above 1,000 keys or 2 MiB."""
        wanted = _arguments.keys(keys)
        state = await self._ready()
        values: list[bytes | None] = await _bridge.run(state.get_many(wanted))
        return values

    async def get_dirty(self, key: Data) -> bytes | None:
        """Like `get`, but also sees `eventual` writes, which may yet be rolled back."""
        state = await self._ready()
        value: bytes | None = await _bridge.run(state.get_dirty(data("key", key)))
        return value

    async def get_local(self, key: Data) -> bytes | None:
        """The value in the copy of the queried node. It needs no leader, and may be stale."""
        state = await self._ready()
        value: bytes | None = await _bridge.run(state.get_local(data("key", key)))
        return value

    async def set(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        """Sets the key. It expires after `ttl`, and is otherwise permanent."""
        arguments = data("key", key), data("value", value), _arguments.ttl(ttl)
        state = await self._ready()
        await _bridge.run(state.set(*arguments))

    async def ttl(self, key: Data) -> float | None:
        """The time until the key expires, or None if it is permanent or absent."""
        state = await self._ready()
        left: float | None = await _bridge.run(state.ttl(data("key", key)))
        return left

    async def touch(self, key: str, ttl: float) -> bool:
        """Restarts the TTL, and returns whether the key exists. A permanent key stays permanent."""
        arguments = _arguments.text("key", key), _arguments.seconds("ttl", ttl)
        state = await self._ready()
        return bool(await _bridge.run(state.touch(*arguments)))

    async def persist(self, key: str) -> bool:
        """Makes the key permanent, and returns whether it exists."""
        state = await self._ready()
        return bool(await _bridge.run(state.persist(_arguments.text("key", key))))

    async def delete(self, key: Data) -> bool:
        """Deletes the key, and returns whether it existed."""
        state = await self._ready()
        return bool(await _bridge.run(state.delete(data("key", key))))

    async def delete_prefix(self, prefix: Data) -> int:
        """Deletes all keys that begin with `prefix`, which can't be empty. Returns their number.

        The call is not atomic, and is safe to repeat. After `Unknown`, some keys may be gone.
        """
        prefix = data("prefix", prefix)
        state = await self._ready()
        return int(await _bridge.run(state.delete_prefix(prefix)))

    async def list(self, prefix: Data = "") -> dict[bytes, bytes]:
        """All keys that begin with `prefix`, in order, with their values.

        The result shows them as they were at one moment.
        """
        state = await self._ready()
        items: dict[bytes, bytes] = await _bridge.run(state.list(data("prefix", prefix)))
        return items

    async def compare_and_swap(
        self, key: Data, expected: Data | None, new: Data | None, *, ttl: float | None = None
    ) -> bool:
        """Sets the key if it has the `expected` value. None stands for an absent key.

        `ttl` applies only if the call creates the key.
        """
        old = optional_data("expected", expected)
        swapped, _ = await self._swap(key, old, optional_data("new", new), ttl)
        return swapped

    async def update(
        self, key: Data, function: Callable[[bytes | None], Data], *, ttl: float | None = None
    ) -> bytes:
        """Atomically replaces the value with `function(value)`, and returns the new one.

        `function` may run several times, so it should have no side effects. If it raises, nothing
        is written. `ttl` applies only if the call creates the key.
        """
        state = await self._ready()
        return await _updates.update(state, key, _updates.of_bytes(function), ttl)

    async def transact(self, function: Callable[[Tx], Awaitable[T]]) -> T:
        """Runs `function(tx)` as a strictly serializable transaction, and returns its result.

        Its writes are committed together when it returns, and not at all if it raises. It runs
        again if a key that it has read changes first, so it should have no side effects.
        """
        _arguments.function("function", function, "tx")
        state = await self._ready()
        return await _transactions.transact(state, function)

    @asynccontextmanager
    async def register(self, key: Data, value: Data) -> AsyncIterator[None]:
        """Keeps the key during an `async with` block, while this process is alive and healthy.

        The key disappears 10 s after a crash, while a critical check fails, and while the event
        loop is blocked beyond `max_stall`. The block begins once the key is written, or else after
        the timeout; outages are logged and retried.

        To change the value, register again: this process's own writes of the key raise `Failed`.
        A write by another process makes the key permanent.
        """
        state = await self._ready()
        call = state.register(data("key", key), data("value", value), self._max_stall)
        registration = await _bridge.run(call)
        try:
            yield
        finally:
            if withdrawal := registration.withdraw():
                await _bridge.run(withdrawal)

    async def _ready(self) -> _native.State:
        """The state for one call. A remote client connects here."""
        return self._state()

    async def _swap(
        self, key: Data, expected: bytes | None, new: bytes | None, ttl: float | None
    ) -> tuple[bool, bytes | None]:
        state = await self._ready()
        call = state.compare_and_swap(data("key", key), expected, new, _arguments.ttl(ttl))
        swapped, current = await _bridge.run(call)
        return swapped, current


class _UnfencedKeys(Keys):
    def __init__(self, keys: Keys) -> None:
        super().__init__(keys._state)
        self._keys = keys
        self._max_stall = keys._max_stall

    async def _ready(self) -> _native.State:
        return (await self._keys._ready()).unfenced()


class JsonKeys:
    """Like `Keys`, for objects. A stored value that is not JSON is returned as text."""

    def __init__(self, keys: Keys) -> None:
        self._keys = keys

    def unfenced(self) -> "JsonKeys":
        return JsonKeys(self._keys.unfenced())

    async def get(self, key: Data) -> Any:
        return _json.decode(await self._keys.get(key))

    async def get_many(self, keys: Iterable[Data]) -> builtins.list[Any]:
        return [_json.decode(value) for value in await self._keys.get_many(keys)]

    async def get_dirty(self, key: Data) -> Any:
        return _json.decode(await self._keys.get_dirty(key))

    async def get_local(self, key: Data) -> Any:
        return _json.decode(await self._keys.get_local(key))

    async def set(self, key: Data, value: object, *, ttl: float | None = None) -> None:
        await self._keys.set(key, _json.encode(value), ttl=ttl)

    async def ttl(self, key: Data) -> float | None:
        return await self._keys.ttl(key)

    async def touch(self, key: str, ttl: float) -> bool:
        return await self._keys.touch(key, ttl)

    async def persist(self, key: str) -> bool:
        return await self._keys.persist(key)

    async def delete(self, key: Data) -> bool:
        return await self._keys.delete(key)

    async def delete_prefix(self, prefix: Data) -> int:
        return await self._keys.delete_prefix(prefix)

    async def list(self, prefix: Data = "") -> dict[str, Any]:
        return _json.decode_all(await self._keys.list(prefix))

    async def compare_and_swap(
        self, key: Data, expected: object, new: object, *, ttl: float | None = None
    ) -> bool:
        value = _json.encode_optional(new)
        swapped, current = await self._keys._swap(key, _json.encode_expected(expected), value, ttl)
        if not swapped and _json.is_same(current, expected):
            swapped, _ = await self._keys._swap(key, current, value, ttl)
        return swapped

    async def update(
        self,
        key: Data,
        function: Callable[[Any], object],
        *,
        default: object = None,
        ttl: float | None = None,
    ) -> Any:
        """If the key is absent, `function` gets a copy of `default`."""
        transform = _updates.of_json(function, default)
        return _json.decode(await self._keys.update(key, transform, ttl=ttl))

    async def transact(self, function: Callable[[JsonTx], Awaitable[T]]) -> T:
        """`function` gets `tx.json`."""
        _arguments.function("function", function, "tx")
        return await self._keys.transact(lambda tx: function(tx.json))

    def register(self, key: Data, value: object) -> AbstractAsyncContextManager[None]:
        return self._keys.register(key, _json.encode(value))
