"""The results of the scans and the changes of a collection, which both APIs share."""

from collections import deque
from dataclasses import dataclass
from typing import Any, Generic, Literal, Self, TypeVar

from . import _native
from ._common import _arguments
from ._typed._schema import Schema

T = TypeVar("T")

#: The most rows in a page.
PAGE_MAX = 1000


@dataclass(frozen=True)
class Row(Generic[T]):
    """A key without the prefix, its value, and the time until it expires if it has a TTL."""

    key: str
    value: T
    ttl: float | None


@dataclass(frozen=True)
class Page(Generic[T]):
    """`next` is the cursor for `after`, or None on the last page. It is safe in a URL."""

    rows: list[Row[T]]
    next: str | None


@dataclass(frozen=True)
class RowChange(Generic[T]):
    """An item of `Collection.changes`. Keep `position` to resume after it.

    A `set` has `key` and `value`, and a `delete` only `key`. After a `gap`, changes are missing,
    so read the rows again. A `checkpoint` only brings a newer position.
    """

    position: str
    type: Literal["set", "delete", "gap", "checkpoint"]
    key: str | None = None
    value: T | None = None


@dataclass(frozen=True)
class ScanPlan(Generic[T]):
    """Where a scan begins, and its direction."""

    schema: Schema[T]
    after: str | None = None
    is_reverse: bool = False

    def read(self, state: _native.State, limit: int) -> _native.Call:
        _arguments.integer("limit", limit, 1, PAGE_MAX)
        return state.page(self.schema.prefix.encode(), self.after, self.is_reverse, limit)

    def page_of(self, result: Any) -> Page[T]:
        items, cursor = result
        return Page([self.row_of(*item) for item in items], cursor)

    def row_of(self, stored_key: bytes, value: bytes, ttl: float | None) -> Row[T]:
        key = self.schema.short(stored_key)
        return Row(key, self.schema.decode(key, value), ttl)

    def reversed(self) -> Self:
        return type(self)(self.schema, self.after, True)

    def continued(self, cursor: str | None) -> Self:
        after = _arguments.optional_text("cursor", cursor)
        return type(self)(self.schema, after, self.is_reverse)


class RowBuffer(Generic[T]):
    """The progress of a stream. A read that fails or is cancelled leaves it as it was."""

    def __init__(self, plan: ScanPlan[T]) -> None:
        self._plan = plan
        self._items: deque[tuple[bytes, bytes, float | None]] = deque()
        self._has_more = True

    @property
    def needs_page(self) -> bool:
        return self._has_more and not self._items

    def read(self, state: _native.State) -> _native.Call:
        return self._plan.read(state, PAGE_MAX)

    def add(self, result: Any) -> None:
        items, cursor = result
        self._items.extend(items)
        self._plan = self._plan.continued(cursor)
        self._has_more = cursor is not None

    def take(self) -> Row[T] | None:
        """None at the end."""
        return self._plan.row_of(*self._items.popleft()) if self._items else None


def change_of(schema: Schema[T], item: list[Any]) -> RowChange[T]:
    position, fields = item
    match fields:
        case None:
            return RowChange(position, "checkpoint")
        case [key, None, _]:
            return RowChange(position, "delete", schema.short(key))
        case [stored_key, value, _]:
            key = schema.short(stored_key)
            return RowChange(position, "set", key, schema.decode(key, value))
        case _:
            return RowChange(position, "gap")
