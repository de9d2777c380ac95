"""Converts the models of collections to JSON and back. Pydantic is never imported."""

import dataclasses
import json
from typing import Any, Protocol

from . import _dataclass_json


class Codec(Protocol):
    def encode(self, value: Any) -> str: ...

    def decode(self, text: str) -> object:
        """Raises `ValueError` if the text doesn't fit the model."""

    def describe(self, error: ValueError) -> str:
        """What `decode` has rejected, without the data."""


def codec_of(model: type) -> Codec:
    if isinstance(model, type) and _dataclass_json.is_pydantic(model):
        return _PydanticCodec(model)
    if isinstance(model, type) and dataclasses.is_dataclass(model):
        return _DataclassCodec(model)
    raise TypeError(
        f"model must be a dataclass or a model of Pydantic 2, not {model!r}: use .json for dicts, "
        "lists and numbers"
    )


class _PydanticCodec:
    def __init__(self, model: Any) -> None:
        self._model = model

    def encode(self, value: Any) -> str:
        # The model's own serializer, so that a subclass adds no fields.
        serializer = self._model.__pydantic_serializer__
        text: bytes = serializer.to_json(value, by_alias=True, round_trip=True, warnings=False)
        return text.decode()

    def decode(self, text: str) -> object:
        return self._model.__pydantic_validator__.validate_json(text)

    def describe(self, error: ValueError) -> str:
        return _dataclass_json.describe_pydantic_error(error)


class _DataclassCodec:
    def __init__(self, model: type) -> None:
        self._read = _dataclass_json.reader_of(model)

    def encode(self, value: Any) -> str:
        plain = _dataclass_json.to_plain(value)
        return json.dumps(plain, separators=(",", ":"), allow_nan=False)

    def decode(self, text: str) -> object:
        return self._read(json.loads(text))

    def describe(self, error: ValueError) -> str:
        is_ours = isinstance(error, _dataclass_json.Mismatch | json.JSONDecodeError)
        return str(error) if is_ours else type(error).__name__
