"""Converts dataclasses to plain JSON data, and reads them back according to their type hints."""

import collections.abc
import dataclasses
import enum
import functools
import json
import re
import types
import typing
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any, TypeAlias
from uuid import UUID

#: Makes a value of one type from plain data, or raises `Mismatch`.
Reader: TypeAlias = Callable[[Any], Any]

_FROM_TEXT: dict[type, Callable[[str], object]] = {
    datetime: datetime.fromisoformat,
    date: date.fromisoformat,
    time: time.fromisoformat,
    UUID: UUID,
    Decimal: Decimal,
}

_SEQUENCES: dict[object, type] = {
    list: list,
    set: set,
    frozenset: frozenset,
    tuple: tuple,
    collections.abc.Sequence: list,
}

_PLAIN = frozenset({str, int, float, bool, types.NoneType})


class Mismatch(ValueError):
    """The data doesn't have the declared type. The message doesn't quote it."""


def is_pydantic(model: type) -> bool:
    return hasattr(model, "__pydantic_validator__")


@functools.lru_cache(maxsize=1024)
def dataclass_fields(kind: type) -> tuple[str, ...] | None:
    """None for other classes."""
    if not dataclasses.is_dataclass(kind):
        return None
    return tuple(field.name for field in dataclasses.fields(kind))


def describe_pydantic_error(error: Any) -> str:
    """The field and the kind of the first problem, without the data."""
    if not hasattr(error, "errors"):
        return type(error).__name__
    first = error.errors()[0]
    field = ".".join(map(str, first["loc"])) or "the value"
    if first["type"] == "extra_forbidden":
        return f'the stored field {field} is unknown: declare it, or remove extra="forbid"'
    return f"{field}: {first['type']}"


def to_plain(value: Any) -> object:
    kind: type = type(value)
    if kind in _PLAIN:
        return value
    if isinstance(value, enum.Enum):
        return to_plain(value.value)
    if isinstance(value, (str, int, float)):
        return value
    if is_pydantic(kind):
        serializer = value.__pydantic_serializer__
        return serializer.to_python(value, mode="json", by_alias=True, round_trip=True)
    if (names := dataclass_fields(kind)) is not None:
        return {name: to_plain(getattr(value, name)) for name in names}
    if isinstance(value, collections.abc.Mapping):
        return {str(to_plain(key)): to_plain(part) for key, part in value.items()}
    if isinstance(value, list | tuple):
        return [to_plain(part) for part in value]
    if isinstance(value, set | frozenset):
        return sorted(map(to_plain, value), key=repr)
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID | Decimal):
        return str(value)
    raise TypeError(f"{type(value).__name__} can't be stored as JSON")


def reader_of(model: type) -> Reader:
    """Raises `TypeError` if a field has a type that JSON can't hold."""
    return _Readers().of(model)


class _Readers:
    def __init__(self) -> None:
        #: The readers of each dataclass's fields. A dataclass may contain itself.
        self._fields: dict[type, dict[str, Reader]] = {}

    def of(self, hint: Any) -> Reader:
        origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
        if hint in (Any, object):
            return lambda data: data
        if isinstance(hint, typing.NewType):
            return self.of(hint.__supertype__)
        if origin in (typing.Union, types.UnionType):
            return self._union_of(arguments)
        if origin is typing.Literal:
            return _one_of(arguments)
        if origin is tuple and arguments and arguments[-1] is not ...:
            return _tuple_of([self.of(it) for it in arguments])
        if origin in _SEQUENCES:
            read = self.of(arguments[0] if arguments else Any)
            return lambda data: _SEQUENCES[origin](map(read, _expect(list, data)))
        if origin in (dict, collections.abc.Mapping):
            return self._dict_of(*arguments or (str, Any))
        return self._class_of(hint)

    def _union_of(self, hints: tuple[Any, ...]) -> Reader:
        readers = [self.of(it) for it in hints if it is not types.NoneType]
        read = readers[0] if len(readers) == 1 else _first_of(readers)
        if types.NoneType not in hints:
            return read
        return lambda data: None if data is None else read(data)

    def _class_of(self, hint: Any) -> Reader:
        if hint is float:
            return lambda data: float(data) if type(data) is int else _expect(float, data)
        if hint in (str, int, bool, types.NoneType):
            return functools.partial(_expect, hint)
        if hint in _FROM_TEXT:
            return lambda data: _convert(hint, _FROM_TEXT[hint], _expect(str, data))
        if isinstance(hint, type) and issubclass(hint, enum.Enum):
            return lambda data: _convert(hint, hint, data)
        if isinstance(hint, type) and is_pydantic(hint):
            return _pydantic_model_of(hint)
        if isinstance(hint, type) and dataclasses.is_dataclass(hint):
            return self._dataclass_of(hint)
        raise TypeError(f"a dataclass can't store {hint!r} as JSON: use a Pydantic model for that")

    def _dict_of(self, key: Any, value: Any) -> Reader:
        read_key, read_value = _key_of(self.of(key)), self.of(value)

        def read(data: Any) -> object:
            return {read_key(name): read_value(part) for name, part in _expect(dict, data).items()}

        return read

    def _dataclass_of(self, model: Any) -> Reader:
        fields = dataclasses.fields(model)
        if model not in self._fields:
            self._fields[model] = {}
            hints = typing.get_type_hints(model)
            self._fields[model].update({it.name: self.of(hints[it.name]) for it in fields})
        readers = self._fields[model]
        required = {it.name for it in fields if _is_required(it)}
        not_in_init = [it.name for it in fields if not it.init]

        def read(data: Any) -> object:
            values = _read_fields(readers, required, _expect(dict, data))
            assigned = [(name, values.pop(name)) for name in not_in_init if name in values]
            value = model(**values)
            for name, part in assigned:
                object.__setattr__(value, name, part)
            return value

        return read


def _is_required(field: dataclasses.Field[Any]) -> bool:
    return field.init and field.default is field.default_factory is dataclasses.MISSING


def _read_fields(
    readers: dict[str, Reader], required: set[str], data: dict[str, Any]
) -> dict[str, object]:
    values = {}
    for name, read in readers.items():
        if name in data:
            try:
                values[name] = read(data[name])
            except Mismatch as error:
                raise Mismatch(f"{name}: {error}") from None
        elif name in required:
            raise Mismatch(f"the field {name} is missing")
    return values


def _expect(kind: type, data: Any) -> Any:
    if type(data) is not kind:
        raise Mismatch(f"expected {kind.__name__}, not {type(data).__name__}")
    return data


def _convert(kind: type, convert: Reader, data: Any) -> Any:
    try:
        return convert(data)
    except (ValueError, ArithmeticError):
        raise Mismatch(f"expected a valid {kind.__name__}") from None


def _pydantic_model_of(model: Any) -> Reader:
    def read(data: Any) -> object:
        try:
            return model.__pydantic_validator__.validate_json(json.dumps(data))
        except (ValueError, ArithmeticError) as error:
            raise Mismatch(describe_pydantic_error(error)) from None

    return read


def _key_of(reader: Reader) -> Reader:
    """JSON stores an integer key as text."""

    def read(name: str) -> object:
        try:
            return reader(name)
        except Mismatch:
            if not re.fullmatch("-?[0-9]+", name):
                raise
        return reader(int(name))

    return read


def _first_of(readers: list[Reader]) -> Reader:
    """A later dataclass of a union may have all the fields of an earlier one, and more."""

    def read(data: Any) -> object:
        values, problems = [], []
        for reader in readers:
            try:
                values.append(reader(data))
            except Mismatch as error:
                problems.append(str(error))
        if not values:
            raise Mismatch("; ".join(problems))
        if len(values) == 1:
            return values[0]
        return next((it for it in values if to_plain(it) == data), values[0])

    return read


def _one_of(choices: tuple[object, ...]) -> Reader:
    def read(data: Any) -> object:
        for choice in choices:
            if to_plain(choice) == data:
                return choice
        raise Mismatch(f"expected one of {choices}")

    return read


def _tuple_of(readers: list[Reader]) -> Reader:
    def read(data: Any) -> object:
        if len(_expect(list, data)) != len(readers):
            raise Mismatch(f"expected {len(readers)} elements")
        return tuple(reader(part) for reader, part in zip(readers, data, strict=True))

    return read
