"""Typed values below a prefix."""

import builtins
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Generic, TypeVar

from . import _bridge, _native
from ._common import _arguments
from ._rows import ScanPlan, change_of
from ._scans import Scan
from ._transactions import Tx, must_be_awaited
from ._typed._schema import Schema
from ._watch import RowChanges

if TYPE_CHECKING:
    from ._keys import Keys

T = TypeVar("T")


class Collection(Generic[T]):
    """A map from text keys to dataclasses or Pydantic models, each stored as JSON.

    A read raises `Failed` if the stored value doesn't fit the model. A write raises `ValueError`
    if its value would not be read back as it is.
    """

    def __init__(self, keys: "Keys", schema: Schema[T]) -> None:
        self._keys = keys
        self._schema = schema

    def __repr__(self) -> str:
        return f"<quorate.Collection {self._schema!r}>"

    def inside(self, tx: Tx) -> "TxCollection[T]":
        """This collection as a part of the transaction."""
        return TxCollection(tx, self._schema)

    def sub(self, name: str) -> "Collection[T]":
        """The part below `name` and `/`. `name` is escaped, so no part sees the rows of another."""
        return Collection(self._keys, self._schema.sub(name))

    def unfenced(self) -> "Collection[T]":
        """See `Keys.unfenced`."""
        return Collection(self._keys.unfenced(), self._schema)

    async def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, await self._keys.get(self._schema.key(key)))

    async def get_many(self, keys: Iterable[str]) -> builtins.list[T | None]:
        """The value of each key at one moment. Raises `Failed` above 1,000 keys or 2 MiB."""
        wanted = _arguments.many("keys", keys)
        stored = await self._keys.get_many(map(self._schema.key, wanted))
        return self._schema.decode_each(wanted, stored)

    def scan(self) -> Scan[T]:
        """Begins a read in pages or as a stream, as in `await rows.scan().reverse().page(50)`."""
        return Scan(self._keys, ScanPlan(self._schema))

    async def count(self) -> int:
        """The number of keys at one moment. No value is transferred."""
        state = await self._keys._ready()
        return int(await _bridge.run(state.count(self._schema.prefix.encode())))

    def changes(self, position: str | None = None) -> RowChanges[T]:
        """Each change after `position`, or from now: `async with`, and then `async for`.

        The first item is a checkpoint, or a gap if `position` is from another cluster or database.
        Entering the block raises `ValueError` if it is no position at all.
        """
        prefix = self._schema.prefix.encode()
        since = _arguments.optional_text("position", position)

        async def opening() -> _native.Call:
            return (await self._keys._ready()).changes(prefix, since)

        return RowChanges(opening, partial(change_of, self._schema))

    async def list(self) -> dict[str, T]:
        """All values by their keys without the prefix, as they were at one moment."""
        return self._schema.decode_all(await self._keys.list(self._schema.prefix))

    async def set(self, key: str, value: T) -> None:
        """Replaces the whole value, even fields that the model doesn't know, and its deadline."""
        schema = self._schema
        await self._keys.set(schema.key(key), schema.encode(value), ttl=schema.ttl)

    async def create(self, key: str, value: T) -> bool:
        """Sets the key unless it exists, and returns whether it has."""
        schema = self._schema
        new = schema.encode(value)
        return await self._keys.compare_and_swap(schema.key(key), None, new, ttl=schema.ttl)

    async def update(self, key: str, function: Callable[[T], T], *, default: T | None = None) -> T:
        """Like `Keys.update`. An absent key starts as a copy of `default`, or raises `KeyError`.

        A field that `function` leaves alone keeps its stored text. Fields that the model doesn't
        know are kept at the top level and in unchanged nested values. If the update could lose
        one, it writes nothing and raises `Failed`.
        """
        schema = self._schema
        transform = schema.transform(key, function, default)
        stored = await self._keys.update(schema.key(key), transform, ttl=schema.ttl)
        return schema.decode(key, stored)

    async def delete(self, key: str) -> bool:
        return await self._keys.delete(self._schema.key(key))

    async def clear(self) -> int:
        """Like `Keys.delete_prefix`. Raises `Failed` if the prefix ends in a letter or digit."""
        state = await self._keys._ready()
        return int(await _bridge.run(state.clear(self._schema.prefix)))

    async def ttl(self, key: str) -> float | None:
        return await self._keys.ttl(self._schema.key(key))

    async def touch(self, key: str) -> bool:
        """Like `Keys.touch`, with the TTL of this collection."""
        return await self._keys.touch(self._schema.key(key), self._schema.required_ttl())

    async def persist(self, key: str) -> bool:
        return await self._keys.persist(self._schema.key(key))


class TxCollection(Generic[T]):
    """A collection inside `transact`, with the arguments and results of `Collection`."""

    def __init__(self, tx: Tx, schema: Schema[T]) -> None:
        self._attempt = tx._attempt
        self._tx = Tx(tx._attempt)
        self._schema = schema

    async def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, await self._tx.get(self._schema.key(key)))

    async def get_many(self, keys: Iterable[str]) -> list[T | None]:
        wanted = _arguments.many("keys", keys)
        stored = await self._tx.get_many(map(self._schema.key, wanted))
        return self._schema.decode_each(wanted, stored)

    async def ttl(self, key: str) -> float | None:
        return await self._tx.ttl(self._schema.key(key))

    @must_be_awaited
    async def set(self, key: str, value: T) -> None:
        schema = self._schema
        await self._tx.set(schema.key(key), schema.encode(value), ttl=schema.ttl)

    @must_be_awaited
    async def create(self, key: str, value: T) -> bool:
        is_new = await self._tx.get(self._schema.key(key)) is None
        if is_new:
            await self.set(key, value)
        return is_new

    @must_be_awaited
    async def update(self, key: str, function: Callable[[T], T], *, default: T | None = None) -> T:
        schema = self._schema
        transform = schema.transform(key, function, default)
        stored = await self._tx.update(schema.key(key), transform, ttl=schema.ttl)
        return schema.decode(key, stored)

    @must_be_awaited
    async def delete(self, key: str) -> bool:
        return await self._tx.delete(self._schema.key(key))

    @must_be_awaited
    async def persist(self, key: str) -> bool:
        return await self._tx.persist(self._schema.key(key))
