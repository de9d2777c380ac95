"""Finds what a model loses on its way through JSON."""

import dataclasses
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from ._dataclass_json import is_pydantic


def first_difference(value: Any, read_back: Any) -> list[str] | None:
    """The names of the fields that lead to a difference, or None if there is none."""
    if (names := _field_names(read_back)) is not None and isinstance(value, _class_of(read_back)):
        # A subclass would lose its own fields and methods.
        if _class_of(value) is not _class_of(read_back):
            return []
        for name in names:
            path = first_difference(getattr(value, name, None), getattr(read_back, name))
            if path is not None:
                return [name, *path]
        return None
    if isinstance(value, Mapping) and isinstance(read_back, Mapping):
        if value.keys() != read_back.keys():
            return []
        return _first_among([(part, read_back[key]) for key, part in value.items()])
    if isinstance(value, list | tuple) and isinstance(read_back, list | tuple):
        if len(value) != len(read_back):
            return []
        return _first_among(list(zip(value, read_back, strict=True)))
    return None if value == read_back or _is_same_time(value, read_back) else []


def _first_among(pairs: list[tuple[Any, Any]]) -> list[str] | None:
    paths = (first_difference(*pair) for pair in pairs)
    return next((path for path in paths if path is not None), None)


def _class_of(value: object) -> type:
    """Pydantic makes `Page[int]` a subclass of `Page`, although their values can be equal."""
    generic = getattr(type(value), "__pydantic_generic_metadata__", {})
    return generic.get("origin") or type(value)


def _field_names(value: Any) -> list[str] | None:
    if dataclasses.is_dataclass(value):
        return [field.name for field in dataclasses.fields(value)]
    if is_pydantic(type(value)):
        return [*type(value).model_fields, *(value.model_extra or ())]
    return None


def _is_same_time(value: Any, read_back: Any) -> bool:
    """In the hour that repeats in autumn, `==` is false for any two time zones."""
    are_times = isinstance(value, datetime) and isinstance(read_back, datetime)
    return are_times and value.isoformat() == read_back.isoformat()
