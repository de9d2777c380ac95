"""The keys of the blocking client."""

import builtins
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from .. import _native
from .._bridge._blocking import wait
from .._common import _arguments, _json, _misuse, _scope, _updates
from .._common._arguments import Data, data, optional_data
from .._common._cached_property import cached_property
from .._typed._schema import Schema
from . import _transactions
from ._collections import Collection
from ._registration import Registration
from ._transactions import JsonTx, Tx

T = TypeVar("T")


class Keys:
    """See `quorate.Keys`. The outcome of a write that is interrupted by a signal is unknown."""

    def __init__(self, state: Callable[[], _native.State]) -> None:
        self._state = _misuse.guarded(_scope.fenced(state))

    @cached_property
    def json(self) -> "JsonKeys":
        # Not `self`, because a reference cycle would delay the closing of a dropped client.
        return JsonKeys(Keys(self._state))

    def collection(self, prefix: str, model: type[T], *, ttl: float | None = None) -> Collection[T]:
        return Collection(self, Schema(prefix, model, ttl))

    def unfenced(self) -> "Keys":
        state = self._state
        return Keys(lambda: state().unfenced())

    def get(self, key: Data) -> bytes | None:
        return self._read(_native.State.get, data("key", key))

    def get_many(self, keys: Iterable[Data]) -> builtins.list[bytes | None]:
        wanted = _arguments.keys(keys)
        values: list[bytes | None] = wait(self._state().get_many(wanted))
        return values

    def get_dirty(self, key: Data) -> bytes | None:
        return self._read(_native.State.get_dirty, data("key", key))

    def get_local(self, key: Data) -> bytes | None:
        return self._read(_native.State.get_local, data("key", key))

    def set(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        arguments = data("key", key), data("value", value), _arguments.ttl(ttl)
        wait(self._state().set(*arguments))

    def ttl(self, key: Data) -> float | None:
        key = data("key", key)
        left: float | None = wait(self._state().ttl(key))
        return left

    def touch(self, key: str, ttl: float) -> bool:
        arguments = _arguments.text("key", key), _arguments.seconds("ttl", ttl)
        return bool(wait(self._state().touch(*arguments)))

    def persist(self, key: str) -> bool:
        key = _arguments.text("key", key)
        return bool(wait(self._state().persist(key)))

    def delete(self, key: Data) -> bool:
        key = data("key", key)
        return bool(wait(self._state().delete(key)))

    def delete_prefix(self, prefix: Data) -> int:
        prefix = data("prefix", prefix)
        return int(wait(self._state().delete_prefix(prefix)))

    def list(self, prefix: Data = "") -> dict[bytes, bytes]:
        prefix = data("prefix", prefix)
        items: dict[bytes, bytes] = wait(self._state().list(prefix))
        return items

    def compare_and_swap(
        self, key: Data, expected: Data | None, new: Data | None, *, ttl: float | None = None
    ) -> bool:
        old = optional_data("expected", expected)
        swapped, _ = self._swap(key, old, optional_data("new", new), ttl)
        return swapped

    def update(
        self, key: Data, function: Callable[[bytes | None], Data], *, ttl: float | None = None
    ) -> bytes:
        return _updates.update_blocking(self._state(), key, _updates.of_bytes(function), ttl)

    def transact(self, function: Callable[[Tx], T]) -> T:
        _arguments.function("function", function, "tx")
        return _transactions.transact(self._state(), function)

    def register(self, key: Data, value: Data) -> Registration:
        arguments = data("key", key), data("value", value)
        return Registration(lambda: self._state().register(*arguments, None))

    def _read(
        self, read: Callable[[_native.State, bytes], _native.Call], key: bytes
    ) -> bytes | None:
        value: bytes | None = wait(read(self._state(), key))
        return value

    def _swap(
        self, key: Data, expected: bytes | None, new: bytes | None, ttl: float | None
    ) -> tuple[bool, bytes | None]:
        arguments = data("key", key), expected, new, _arguments.ttl(ttl)
        swapped, current = wait(self._state().compare_and_swap(*arguments))
        return swapped, current


class JsonKeys:
    """See `quorate.JsonKeys`."""

    def __init__(self, keys: Keys) -> None:
        self._keys = keys

    def unfenced(self) -> "JsonKeys":
        return JsonKeys(self._keys.unfenced())

    def get(self, key: Data) -> Any:
        return _json.decode(self._keys.get(key))

    def get_many(self, keys: Iterable[Data]) -> builtins.list[Any]:
        return [_json.decode(value) for value in self._keys.get_many(keys)]

    def get_dirty(self, key: Data) -> Any:
        return _json.decode(self._keys.get_dirty(key))

    def get_local(self, key: Data) -> Any:
        return _json.decode(self._keys.get_local(key))

    def set(self, key: Data, value: object, *, ttl: float | None = None) -> None:
        self._keys.set(key, _json.encode(value), ttl=ttl)

    def ttl(self, key: Data) -> float | None:
        return self._keys.ttl(key)

    def touch(self, key: str, ttl: float) -> bool:
        return self._keys.touch(key, ttl)

    def persist(self, key: str) -> bool:
        return self._keys.persist(key)

    def delete(self, key: Data) -> bool:
        return self._keys.delete(key)

    def delete_prefix(self, prefix: Data) -> int:
        return self._keys.delete_prefix(prefix)

    def list(self, prefix: Data = "") -> dict[str, Any]:
        return _json.decode_all(self._keys.list(prefix))

    def compare_and_swap(
        self, key: Data, expected: object, new: object, *, ttl: float | None = None
    ) -> bool:
        value = _json.encode_optional(new)
        swapped, current = self._keys._swap(key, _json.encode_expected(expected), value, ttl)
        if not swapped and _json.is_same(current, expected):
            swapped, _ = self._keys._swap(key, current, value, ttl)
        return swapped

    def update(
        self,
        key: Data,
        function: Callable[[Any], object],
        *,
        default: object = None,
        ttl: float | None = None,
    ) -> Any:
        transform = _updates.of_json(function, default)
        return _json.decode(self._keys.update(key, transform, ttl=ttl))

    def transact(self, function: Callable[[JsonTx], T]) -> T:
        _arguments.function("function", function, "tx")
        return self._keys.transact(lambda tx: function(tx.json))

    def register(self, key: Data, value: object) -> Registration:
        return self._keys.register(key, _json.encode(value))
