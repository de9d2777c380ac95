"""The rules for one attempt of a transaction, which both APIs share."""

import contextlib
from collections.abc import Iterator

from .. import _bridge, _native
from .._bridge._blocking import wait
from .._errors import Failed, Interrupted
from ._misuse import FunctionCall
from ._runs import is_raised_by_handler
from ._updates import Transform


class Attempt:
    """Only `load` and `ttl` wait. The other calls work on Rust's cache of reads and buffer of writes."""

    def __init__(self, attempts: _native.Attempts) -> None:
        self._call = FunctionCall(attempts)
        self._native: _native.TxAttempt = attempts.take()
        self._is_interrupted = False
        #: The writes that the function has asked for, but has not awaited to their end.
        self.unfinished_writes = 0

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Commits when the block ends normally. After an interruption, Rust says what follows."""
        try:
            with self._call:
                yield
        except BaseException as error:
            if not (self._is_interrupted and _may_follow_from_interruption(error)):
                raise
        if self._is_interrupted:
            return
        if self.unfinished_writes:
            raise TypeError("a write of the transaction was not awaited, so nothing was committed")
        self._native.commit()

    def interrupt(self) -> None:
        self._is_interrupted = True

    async def load(self, keys: list[bytes]) -> None:
        with self._using() as native:
            if call := native.load(keys):
                await _bridge.run(call)

    def load_blocking(self, keys: list[bytes]) -> None:
        with self._using() as native:
            if call := native.load(keys):
                wait(call)

    async def ttl(self, key: bytes) -> float | None:
        with self._using() as native:
            left: float | None = await _bridge.run(native.ttl(key))
        return left

    def ttl_blocking(self, key: bytes) -> float | None:
        with self._using() as native:
            left: float | None = wait(native.ttl(key))
        return left

    def value(self, key: bytes) -> bytes | None:
        with self._using() as native:
            return native.value(key)

    def set(self, key: bytes, value: bytes, ttl: float | None) -> None:
        with self._using() as native:
            native.set(key, value, ttl)

    def update(self, key: bytes, transform: Transform, ttl: float | None) -> bytes:
        with self._using() as native:
            new = transform(native.value(key))
            native.update(key, new, ttl)
        return new

    def persist(self, key: bytes) -> bool:
        with self._using() as native:
            value = native.value(key)
            if value is not None:
                native.set(key, value, None)
        return value is not None

    def delete(self, key: bytes) -> bool:
        with self._using() as native:
            existed = native.value(key) is not None
            native.delete(key)
        return existed

    @contextlib.contextmanager
    def _using(self) -> Iterator[_native.TxAttempt]:
        if not self._call.is_running:
            raise Failed("`tx` was used after its function had ended: finish all its calls there")
        try:
            yield self._native
        except Interrupted:
            self.interrupt()
            raise


def _may_follow_from_interruption(error: BaseException) -> bool:
    """The function may have wrapped `Interrupted`. Cancellations and signals come from outside."""
    if isinstance(error, BaseExceptionGroup):
        return all(_may_follow_from_interruption(it) for it in error.exceptions)
    if isinstance(error, Exception):
        return not is_raised_by_handler(error)
    return isinstance(error, Interrupted)
