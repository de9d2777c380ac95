"""Watches the keys below a prefix."""

import asyncio
import time
import weakref
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Generic, Self, TypeVar

from . import _bridge, _native
from ._errors import Failed
from ._rows import RowChange

T = TypeVar("T")


@dataclass(frozen=True, init=False)
class Change:
    """A key was set, or deleted if `value` is None."""

    key: bytes
    value: bytes | None
    revision: int

    def __init__(self, key: bytes, value: bytes | None, revision: int) -> None:
        # The generated method of a frozen class takes as long as all the rest of a change.
        fields = self.__dict__
        fields["key"] = key
        fields["value"] = value
        fields["revision"] = revision


@dataclass(frozen=True)
class Gap:
    """The changes after revision `after`, up to `until`, were missed. Read the keys again."""

    after: int
    until: int


class _TimeSlice:
    """The time that all watches of an event loop together may take in one of its turns."""

    _LENGTH = 0.005

    def __init__(self) -> None:
        self._end: float | None = None

    def begin(self) -> None:
        """Does nothing if the slice of this turn has begun."""
        if self._end is None:
            asyncio.get_running_loop().call_soon(self._reset)
            self._end = time.monotonic() + self._LENGTH

    def is_over(self) -> bool:
        return self._end is not None and time.monotonic() > self._end

    def _reset(self) -> None:
        self._end = None


_slices: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _TimeSlice]
_slices = weakref.WeakKeyDictionary()


class Feed(Generic[T]):
    """Reads a native watch inside `async with`. A cancelled read loses nothing."""

    def __init__(
        self, opening: Callable[[], Awaitable[_native.Call]], convert: Callable[[list[Any]], T]
    ) -> None:
        self._convert = convert
        self._opening: Callable[[], Awaitable[_native.Call]] | None = opening
        self._watch: _native.Watch | None = None

    async def __aenter__(self) -> Self:
        opening, self._opening = self._opening, None
        if opening is None:
            raise used_watch()
        self._watch = await _bridge.run(await opening())
        self._slice = _slices.setdefault(asyncio.get_running_loop(), _TimeSlice())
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
        if self._slice.is_over():
            await asyncio.sleep(0)
        while (watch := self._watch) and (fields := watch.take()) is not None:
            if fields:
                self._slice.begin()
                return self._convert(fields)
            await _bridge.run(watch.ready())
        raise StopAsyncIteration


class Watch(Feed[Change | Gap]):
    """Yields every change since `async with`, in order. A cancelled read loses nothing."""


class RowChanges(Feed[RowChange[T]]):
    """The result of `Collection.changes`. After a `Failed`, you can iterate over it again."""


def item_of(fields: list[Any]) -> Change | Gap:
    return Change(*fields) if len(fields) == 3 else Gap(*fields)


def used_watch() -> Failed:
    return Failed("this watch has been used: open a new one")
