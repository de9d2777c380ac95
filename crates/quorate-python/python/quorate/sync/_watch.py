"""The watches of the blocking client."""

from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar

from .. import _native
from .._bridge._blocking import refuse_event_loop, wait
from .._errors import Failed
from .._rows import RowChange
from .._watch import Change, Gap, used_watch

T = TypeVar("T")


class Feed(Generic[T]):
    """Reads a native watch inside `with`."""

    def __init__(
        self, opening: Callable[[], _native.Call], convert: Callable[[list[Any]], T]
    ) -> None:
        self._convert = convert
        self._opening: Callable[[], _native.Call] | None = opening
        self._watch: _native.Watch | None = None

    def __enter__(self) -> Self:
        opening = self._opening
        if opening is None:
            raise used_watch()
        self._opening = None
        self._watch = wait(opening())
        return self

    def __exit__(self, *_: object) -> None:
        watch, self._watch = self._watch, None
        if watch:
            watch.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        refuse_event_loop()
        if self._watch is None:
            raise Failed("this watch is not open: read it inside `with`")
        while (watch := self._watch) and (fields := watch.take()) is not None:
            if fields:
                return self._convert(fields)
            watch.ready().wait()
        raise StopIteration


class Watch(Feed[Change | Gap]):
    """Yields every change since `with`, in order. An interrupted wait loses nothing."""


class RowChanges(Feed[RowChange[T]]):
    """See `quorate.RowChanges`."""
