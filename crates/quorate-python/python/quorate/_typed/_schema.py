"""The keys and the JSON of a collection, which both APIs share."""

import copy
from collections.abc import Callable
from typing import Generic, Self, TypeVar, cast

from .. import _native
from .._common import _arguments, _json, _updates
from .._errors import Failed
from ._codecs import codec_of
from ._read_back import first_difference

T = TypeVar("T")


class Schema(Generic[T]):
    def __init__(self, prefix: str, model: type[T], ttl: float | None) -> None:
        self.prefix = _arguments.text("prefix", prefix)
        self.ttl = _arguments.ttl(ttl)
        self._model = model
        self._codec = codec_of(model)

    def __repr__(self) -> str:
        return f"{self.prefix!r} of {self._model.__name__}"

    def key(self, key: str) -> str:
        return self.prefix + _arguments.text("key", key)

    def short(self, stored_key: bytes) -> str:
        return stored_key.decode(errors="surrogateescape").removeprefix(self.prefix)

    def sub(self, name: str) -> Self:
        part = copy.copy(self)
        part.prefix = _native.sub_prefix(self.prefix, _arguments.text("name", name))
        return part

    def required_ttl(self) -> float:
        if self.ttl is None:
            raise ValueError("touch needs a TTL: create the collection with ttl=")
        return self.ttl

    def encode(self, value: T) -> bytes:
        """Refuses a value that would be read back with a loss, or would fail every `list`."""
        if not isinstance(value, self._model):
            raise TypeError(f"the value must be {self._model.__name__}, not {type(value).__name__}")
        try:
            text = self._codec.encode(value)
            if _native.json_depth(text) > _json.DEPTH_MAX:
                raise ValueError(_json.TOO_DEEP)
            path = first_difference(value, self._codec.decode(text))
        except RecursionError:
            raise ValueError(_json.TOO_DEEP) from None
        if path is not None:
            raise ValueError(
                f"{'.'.join([self._model.__name__, *path])} would be read back with another value. "
                "Declare its exact type, such as dict[int, int] or the subclass, assign what its "
                "validator would return, and don't make it a secret, exclude it or give it a "
                "one-way alias"
            )
        return text.encode()

    def decode(self, key: str, stored: bytes) -> T:
        try:
            return cast(T, self._codec.decode(stored.decode()))
        except ValueError as error:
            why = self._codec.describe(error)
        except RecursionError:
            why = "it is nested too deeply"
        # Not chained, because errors are logged, and the cause may quote the stored data.
        raise Failed(f"the value of {self.key(key)!r} is no valid {self._model.__name__}: {why}")

    def decode_optional(self, key: str, stored: bytes | None) -> T | None:
        return None if stored is None else self.decode(key, stored)

    def decode_each(self, keys: list[str], stored: list[bytes | None]) -> list[T | None]:
        return [self.decode_optional(key, it) for key, it in zip(keys, stored, strict=True)]

    def decode_all(self, items: dict[bytes, bytes]) -> dict[str, T]:
        keys = map(self.short, items)
        return {key: self.decode(key, it) for key, it in zip(keys, items.values(), strict=True)}

    def transform(
        self, key: str, function: Callable[[T], T], default: T | None
    ) -> _updates.Transform:
        """Applies `function` to the stored bytes, and keeps the data that the model lacks."""
        _arguments.function("function", function, "value")
        absent = None if default is None else self.encode(default)

        def transform(stored: bytes | None) -> bytes:
            old = absent if stored is None else stored
            if old is None:
                raise KeyError(self.key(key))
            value = self.decode(key, old)
            before = self._codec.encode(value)
            after = self.encode(cast(T, _updates.new_value(function(value))))
            versions = old.decode(), before, after.decode()
            try:
                return _native.with_unknown_fields(*versions, self._reencode).encode()
            except Failed as why:
                raise Failed(f"{self.key(key)!r} was not updated: {why}") from None

        return transform

    def _reencode(self, text: str) -> str | None:
        try:
            return self._codec.encode(self._codec.decode(text))
        except Exception:  # noqa: BLE001 - the text is a probe, which any validator may reject
            return None
