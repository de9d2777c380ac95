"""Transactions for asyncio."""

import asyncio
import contextlib
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, TypeVar, cast

from . import _arguments, _bridge, _json, _native, _updates
from ._arguments import Data, data
from ._cancellation import Cancellation
from ._tx_attempt import Attempt

T = TypeVar("T")
Write = TypeVar("Write", bound=Callable[..., Coroutine[Any, Any, Any]])


def _must_be_awaited(write: Write) -> Write:
    """Otherwise a forgotten `await` would commit only the rest of the transaction."""

    @functools.wraps(write)
    async def finish(tx: Any, *arguments: object, **named: object) -> object:
        try:
            return await write(tx, *arguments, **named)
        finally:
            tx._attempt.unfinished_writes -= 1

    @functools.wraps(write)
    def begin(tx: Any, *arguments: object, **named: object) -> object:
        tx._attempt.unfinished_writes += 1
        return finish(tx, *arguments, **named)

    return cast(Write, begin)


class Tx:
    """Reads and writes keys inside `transact`, with the arguments and results of `Keys`.

    All reads show one moment. Writes are buffered until the commit, and later reads see them.
    """

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt

    @property
    def json(self) -> "JsonTx":
        """The same calls for dicts, lists, text, numbers and None."""
        return JsonTx(self._attempt)

    async def get(self, key: Data) -> bytes | None:
        return self._attempt.value(await self._load(key))

    @_must_be_awaited
    async def set(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        self._attempt.set(data("key", key), data("value", value), _arguments.ttl(ttl))

    @_must_be_awaited
    async def update(
        self, key: Data, function: Callable[[bytes | None], Data], *, ttl: float | None = None
    ) -> bytes:
        transform = _updates.of_bytes(function)
        return self._attempt.update(await self._load(key), transform, _arguments.ttl(ttl))

    @_must_be_awaited
    async def delete(self, key: Data) -> bool:
        return self._attempt.delete(await self._load(key))

    async def _load(self, key: Data) -> bytes:
        loaded = data("key", key)
        await self._attempt.load(loaded)
        return loaded


class JsonTx:
    """Like `Tx`, for objects."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._tx = Tx(attempt)

    async def get(self, key: Data) -> Any:
        return _json.decode(await self._tx.get(key))

    @_must_be_awaited
    async def set(self, key: Data, value: object, *, ttl: float | None = None) -> None:
        await self._tx.set(key, _json.encode(value), ttl=ttl)

    @_must_be_awaited
    async def update(
        self,
        key: Data,
        function: Callable[[Any], object],
        *,
        default: object = None,
        ttl: float | None = None,
    ) -> Any:
        transform = _updates.of_json(function, default)
        return _json.decode(await self._tx.update(key, transform, ttl=ttl))

    @_must_be_awaited
    async def delete(self, key: Data) -> bool:
        return await self._tx.delete(key)


async def transact(state: _native.State, function: Callable[[Tx], Awaitable[T]]) -> T:
    with state.transact() as attempts:
        deadline = asyncio.get_running_loop().time() + state.timeout()
        while native := await _bridge.run(attempts.next()):
            attempt = Attempt(attempts, native)
            with attempt.running(), _interrupted_at(deadline, attempt):
                work = function(Tx(attempt))
                if not inspect.isawaitable(work):
                    raise TypeError("the function of a transaction must be async")
                result = await work
    return result


@contextlib.contextmanager
def _interrupted_at(deadline: float, attempt: Attempt) -> Iterator[None]:
    """Cancels the block. Rust has given up the attempt by then, and reports why."""
    task = asyncio.current_task()
    assert task
    cancellation = Cancellation(task)

    def interrupt() -> None:
        attempt.interrupt()
        cancellation.enforce()

    timer = task.get_loop().call_at(deadline, interrupt)
    try:
        yield
    except BaseException as error:
        if not cancellation.withdraw(error):
            raise
    else:
        cancellation.withdraw(None)
    finally:
        timer.cancel()
