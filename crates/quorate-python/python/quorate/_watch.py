"""Watches the keys below a prefix."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Generic, Self, TypeVar

from . import _bridge, _native
from ._errors import Failed
from ._rows import RowChange

T = TypeVar("T")

#: How long a reader with a backlog may keep its event loop from turning.
_TIME_SLICE = 0.005


@dataclass(frozen=True)
class Change:
    """A key was set, or deleted if `value` is None."""

    key: bytes
    value: bytes | None
    revision: int


@dataclass(frozen=True)
class Gap:
    """The changes after revision `after`, up to `until`, were missed. Read the keys again."""

    after: int
    until: int


class Feed(Generic[T]):
    """Reads a native watch inside `async with`. A cancelled read loses nothing."""

    def __init__(
        self, opening: Callable[[], Awaitable[_native.Call]], convert: Callable[[list[Any]], T]
    ) -> None:
        self._convert = convert
        self._opening: Callable[[], Awaitable[_native.Call]] | None = opening
        self._watch: _native.Watch | None = None
        self._slice_end = 0.0

    async def __aenter__(self) -> Self:
        opening, self._opening = self._opening, None
        if opening is None:
            raise used_watch()
        self._watch = await _bridge.run(await opening())
        return self

    async def __aexit__(self, *_: object) -> None:
        watch, self._watch = self._watch, None
        if watch:
            watch.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._watch is None:
            raise Failed("this watch is not open: read it inside `async with`")
        if time.monotonic() > self._slice_end:
            await self._pause(asyncio.sleep(0))
        while (watch := self._watch) and (fields := watch.take()) is not None:
            if fields:
                return self._convert(fields)
            await self._pause(_bridge.run(watch.ready()))
        raise StopAsyncIteration

    async def _pause(self, until: Awaitable[None]) -> None:
        try:
            await until
        finally:
            self._slice_end = time.monotonic() + _TIME_SLICE


class Watch(Feed[Change | Gap]):
    """Yields every change since `async with`, in order. A cancelled read loses nothing."""


class RowChanges(Feed[RowChange[T]]):
    """The result of `Collection.changes`. After a `Failed`, you can iterate over it again."""


def item_of(fields: list[Any]) -> Change | Gap:
    return Change(*fields) if len(fields) == 3 else Gap(*fields)


def used_watch() -> Failed:
    return Failed("this watch has been used: open a new one")
