"""Finds what a model loses on its way through JSON."""

import functools
import sys
from typing import Any, NamedTuple

from .. import _native
from ._dataclass_json import dataclass_fields, is_pydantic


def first_difference(value: Any, read_back: Any) -> list[str] | None:
    """The names of the fields that lead to a difference, or None if there is none."""
    return _native.first_difference(value, read_back, _describe)


class _Model(NamedTuple):
    origin: type
    fields: tuple[str, ...]
    may_have_extra: bool


@functools.lru_cache(maxsize=1024)
def _describe(kind: Any) -> _Model | None:
    # Pydantic makes `Page[int]` a subclass of `Page`, although their values can be equal.
    origin = getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind
    if (fields := dataclass_fields(kind)) is not None:
        return _Model(origin, fields, may_have_extra=False)
    if is_pydantic(kind):
        return _Model(origin, tuple(map(sys.intern, kind.model_fields)), may_have_extra=True)
    return None
