"""Typed values below a prefix."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Generic, TypeVar

from ._transactions import Tx, must_be_awaited
from ._typed._schema import Schema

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

    def unfenced(self) -> "Collection[T]":
        """See `Keys.unfenced`."""
        return Collection(self._keys.unfenced(), self._schema)

    async def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, await self._keys.get(self._schema.key(key)))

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
