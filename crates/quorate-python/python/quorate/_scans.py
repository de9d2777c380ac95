"""Reads a collection of any size, in pages or as a stream."""

import asyncio
from typing import TYPE_CHECKING, Generic, Self, TypeVar

from . import _bridge
from ._rows import Page, Row, RowBuffer, ScanPlan

if TYPE_CHECKING:
    from ._keys import Keys

T = TypeVar("T")


class Scan(Generic[T]):
    """The rows of a collection, in the order of the UTF-8 bytes of their keys."""

    def __init__(self, keys: "Keys", plan: ScanPlan[T]) -> None:
        self._keys = keys
        self._plan = plan

    def reverse(self) -> "Scan[T]":
        """Begins with the highest key."""
        return Scan(self._keys, self._plan.reversed())

    def after(self, cursor: str | None) -> "Scan[T]":
        """Continues at the `next` of a page. Other text makes the read raise `ValueError`."""
        return Scan(self._keys, self._plan.continued(cursor))

    async def page(self, limit: int) -> Page[T]:
        """Up to `limit` rows as they were at one moment: at most 1,000, and at most 2 MiB."""
        state = await self._keys._ready()
        return self._plan.page_of(await _bridge.run(self._plan.read(state, limit)))

    def stream(self) -> "RowStream[T]":
        """All rows, for `async for`. Each key that exists throughout appears exactly once.

        An outage or a value that doesn't fit the model raises `Failed`. You can then iterate over
        the same stream again, and miss no other row.
        """
        return RowStream(self._keys, RowBuffer(self._plan))


class RowStream(Generic[T]):
    """The result of `Scan.stream`. It has one page in memory, and tasks may share it."""

    def __init__(self, keys: "Keys", buffer: RowBuffer[T]) -> None:
        self._keys = keys
        self._buffer = buffer
        self._turn = asyncio.Lock()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Row[T]:
        if self._buffer.needs_page:
            await self._read_page()
        if row := self._buffer.take():
            return row
        raise StopAsyncIteration

    async def _read_page(self) -> None:
        async with self._turn:
            if self._buffer.needs_page:
                state = await self._keys._ready()
                self._buffer.add(await _bridge.run(self._buffer.read(state)))
