"""The scans of the blocking client."""

import threading
from typing import TYPE_CHECKING, Generic, Self, TypeVar

from .._bridge._blocking import wait
from .._rows import Page, Row, RowBuffer, ScanPlan

if TYPE_CHECKING:
    from ._keys import Keys

T = TypeVar("T")


class Scan(Generic[T]):
    """See `quorate.Scan`."""

    def __init__(self, keys: "Keys", plan: ScanPlan[T]) -> None:
        self._keys = keys
        self._plan = plan

    def reverse(self) -> "Scan[T]":
        return Scan(self._keys, self._plan.reversed())

    def after(self, cursor: str | None) -> "Scan[T]":
        return Scan(self._keys, self._plan.continued(cursor))

    def page(self, limit: int) -> Page[T]:
        return self._plan.page_of(wait(self._plan.read(self._keys._state(), limit)))

    def stream(self) -> "RowStream[T]":
        return RowStream(self._keys, RowBuffer(self._plan))


class RowStream(Generic[T]):
    """See `quorate.RowStream`. Threads may share it."""

    def __init__(self, keys: "Keys", buffer: RowBuffer[T]) -> None:
        self._keys = keys
        self._buffer = buffer
        self._turn = threading.Lock()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Row[T]:
        with self._turn:
            if self._buffer.needs_page:
                self._buffer.add(wait(self._buffer.read(self._keys._state())))
            if row := self._buffer.take():
                return row
        raise StopIteration
