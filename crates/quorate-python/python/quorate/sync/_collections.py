"""The collections of the blocking client."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Generic, TypeVar

from .._typed._schema import Schema
from ._transactions import Tx

if TYPE_CHECKING:
    from ._keys import Keys

T = TypeVar("T")


class Collection(Generic[T]):
    """See `quorate.Collection`."""

    def __init__(self, keys: "Keys", schema: Schema[T]) -> None:
        self._keys = keys
        self._schema = schema

    def __repr__(self) -> str:
        return f"<quorate.sync.Collection {self._schema!r}>"

    def inside(self, tx: Tx) -> "TxCollection[T]":
        return TxCollection(tx, self._schema)

    def unfenced(self) -> "Collection[T]":
        return Collection(self._keys.unfenced(), self._schema)

    def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, self._keys.get(self._schema.key(key)))

    def list(self) -> dict[str, T]:
        return self._schema.decode_all(self._keys.list(self._schema.prefix))

    def set(self, key: str, value: T) -> None:
        schema = self._schema
        self._keys.set(schema.key(key), schema.encode(value), ttl=schema.ttl)

    def create(self, key: str, value: T) -> bool:
        schema = self._schema
        new = schema.encode(value)
        return self._keys.compare_and_swap(schema.key(key), None, new, ttl=schema.ttl)

    def update(self, key: str, function: Callable[[T], T], *, default: T | None = None) -> T:
        schema = self._schema
        transform = schema.transform(key, function, default)
        stored = self._keys.update(schema.key(key), transform, ttl=schema.ttl)
        return schema.decode(key, stored)

    def delete(self, key: str) -> bool:
        return self._keys.delete(self._schema.key(key))

    def ttl(self, key: str) -> float | None:
        return self._keys.ttl(self._schema.key(key))

    def touch(self, key: str) -> bool:
        return self._keys.touch(self._schema.key(key), self._schema.required_ttl())

    def persist(self, key: str) -> bool:
        return self._keys.persist(self._schema.key(key))


class TxCollection(Generic[T]):
    """See `quorate.TxCollection`."""

    def __init__(self, tx: Tx, schema: Schema[T]) -> None:
        self._tx = tx
        self._schema = schema

    def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, self._tx.get(self._schema.key(key)))

    def set(self, key: str, value: T) -> None:
        schema = self._schema
        self._tx.set(schema.key(key), schema.encode(value), ttl=schema.ttl)

    def create(self, key: str, value: T) -> bool:
        is_new = self._tx.get(self._schema.key(key)) is None
        if is_new:
            self.set(key, value)
        return is_new

    def update(self, key: str, function: Callable[[T], T], *, default: T | None = None) -> T:
        schema = self._schema
        transform = schema.transform(key, function, default)
        stored = self._tx.update(schema.key(key), transform, ttl=schema.ttl)
        return schema.decode(key, stored)

    def delete(self, key: str) -> bool:
        return self._tx.delete(self._schema.key(key))

    def persist(self, key: str) -> bool:
        return self._tx.persist(self._schema.key(key))
