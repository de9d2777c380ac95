"""The collections of the blocking client."""

import builtins
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Generic, TypeVar

from .._bridge._blocking import wait
from .._common import _arguments
from .._rows import ScanPlan, change_of
from .._typed._schema import Schema
from ._scans import Scan
from ._transactions import Tx
from ._watch import RowChanges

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

    def sub(self, name: str) -> "Collection[T]":
        return Collection(self._keys, self._schema.sub(name))

    def unfenced(self) -> "Collection[T]":
        return Collection(self._keys.unfenced(), self._schema)

    def get(self, key: str) -> T | None:
        return self._schema.decode_optional(key, self._keys.get(self._schema.key(key)))

    def get_many(self, keys: Iterable[str]) -> builtins.list[T | None]:
        wanted = _arguments.many("keys", keys)
        stored = self._keys.get_many(map(self._schema.key, wanted))
        return self._schema.decode_each(wanted, stored)

    def scan(self) -> Scan[T]:
        return Scan(self._keys, ScanPlan(self._schema))

    def count(self) -> int:
        return int(wait(self._keys._state().count(self._schema.prefix.encode())))

    def changes(self, position: str | None = None) -> RowChanges[T]:
        prefix = self._schema.prefix.encode()
        since = _arguments.optional_text("position", position)
        return RowChanges(
            lambda: self._keys._state().changes(prefix, since), partial(change_of, self._schema)
        )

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

    def clear(self) -> int:
        return int(wait(self._keys._state().clear(self._schema.prefix)))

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

    def get_many(self, keys: Iterable[str]) -> list[T | None]:
        wanted = _arguments.many("keys", keys)
        stored = self._tx.get_many(map(self._schema.key, wanted))
        return self._schema.decode_each(wanted, stored)

    def ttl(self, key: str) -> float | None:
        return self._tx.ttl(self._schema.key(key))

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
