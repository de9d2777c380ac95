"""The transactions of the blocking client."""

from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from .. import _native
from .._bridge._blocking import wait
from .._common import _arguments, _deferred, _json, _updates
from .._common._arguments import Data, data
from .._common._tx_attempt import Attempt

T = TypeVar("T")


class Tx:
    """See `quorate.Tx`."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt

    @property
    def json(self) -> "JsonTx":
        return JsonTx(self)

    def get(self, key: Data) -> bytes | None:
        return self._attempt.value(self._load(key))

    def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        wanted = _arguments.keys(keys)
        self._attempt.load_blocking(wanted)
        return [self._attempt.value(key) for key in wanted]

    def ttl(self, key: Data) -> float | None:
        return self._attempt.ttl_blocking(self._load(key))

    def set(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        self._attempt.set(data("key", key), data("value", value), _arguments.ttl(ttl))

    def update(
        self, key: Data, function: Callable[[bytes | None], Data], *, ttl: float | None = None
    ) -> bytes:
        transform = _updates.of_bytes(function)
        return self._attempt.update(self._load(key), transform, _arguments.ttl(ttl))

    def delete(self, key: Data) -> bool:
        return self._attempt.delete(self._load(key))

    def persist(self, key: Data) -> bool:
        return self._attempt.persist(self._load(key))

    def _load(self, key: Data) -> bytes:
        loaded = data("key", key)
        self._attempt.load_blocking([loaded])
        return loaded


class JsonTx:
    """See `quorate.JsonTx`."""

    def __init__(self, tx: Tx) -> None:
        self._tx = tx

    def get(self, key: Data) -> Any:
        return _json.decode(self._tx.get(key))

    def get_many(self, keys: Iterable[Data]) -> list[Any]:
        return [_json.decode(value) for value in self._tx.get_many(keys)]

    def ttl(self, key: Data) -> float | None:
        return self._tx.ttl(key)

    def set(self, key: Data, value: object, *, ttl: float | None = None) -> None:
        self._tx.set(key, _json.encode(value), ttl=ttl)

    def update(
        self,
        key: Data,
        function: Callable[[Any], object],
        *,
        default: object = None,
        ttl: float | None = None,
    ) -> Any:
        return _json.decode(self._tx.update(key, _updates.of_json(function, default), ttl=ttl))

    def delete(self, key: Data) -> bool:
        return self._tx.delete(key)

    def persist(self, key: Data) -> bool:
        return self._tx.persist(key)


def transact(state: _native.State, function: Callable[[Tx], T]) -> T:
    with state.transact() as attempts:
        while wait(attempts.next()):
            attempt = Attempt(attempts)
            with attempt.running():
                result = function(Tx(attempt))
                _deferred.refuse_coroutine("the function of a transaction", result)
    return result
