"""Transactions for asyncio."""

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any, TypeVar, cast

from . import _bridge, _native
from ._common import _arguments, _json, _updates
from ._common._arguments import Data, data
from ._common._tx_attempt import Attempt
from ._tasks._cancellation import Cancellation

T = TypeVar("T")
Write = TypeVar("Write", bound=Callable[..., Coroutine[Any, Any, Any]])


def must_be_awaited(write: Write) -> Write:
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

    async def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        """Reads the keys concurrently. Each counts towards the limit of 128 reads and writes."""
        wanted = _arguments.keys(keys)
        await self._attempt.load(wanted)
        return [self._attempt.value(key) for key in wanted]

    async def ttl(self, key: Data) -> float | None:
        return await self._attempt.ttl(await self._load(key))

    @must_be_awaited
    async def set(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        self._attempt.set(data("key", key), data("value", value), _arguments.ttl(ttl))

    @must_be_awaited
    async def update(
        self, key: Data, function: Callable[[bytes | None], Data], *, ttl: float | None = None
    ) -> bytes:
        transform = _updates.of_bytes(function)
        return self._attempt.update(await self._load(key), transform, _arguments.ttl(ttl))

    @must_be_awaited
    async def delete(self, key: Data) -> bool:
        return self._attempt.delete(await self._load(key))

    @must_be_awaited
    async def persist(self, key: Data) -> bool:
        return self._attempt.persist(await self._load(key))

    async def _load(self, key: Data) -> bytes:
        loaded = data("key", key)
        await self._attempt.load([loaded])
        return loaded


class JsonTx:
    """Like `Tx`, for objects."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._tx = Tx(attempt)

    async def get(self, key: Data) -> Any:
        return _json.decode(await self._tx.get(key))

    async def get_many(self, keys: Iterable[Data]) -> list[Any]:
        return [_json.decode(value) for value in await self._tx.get_many(keys)]

    async def ttl(self, key: Data) -> float | None:
        return await self._tx.ttl(key)

    @must_be_awaited
    async def set(self, key: Data, value: object, *, ttl: float | None = None) -> None:
        await self._tx.set(key, _json.encode(value), ttl=ttl)

    @must_be_awaited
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

    @must_be_awaited
    async def delete(self, key: Data) -> bool:
        return await self._tx.delete(key)

    @must_be_awaited
    async def persist(self, key: Data) -> bool:
        return await self._tx.persist(key)


async def transact(state: _native.State, function: Callable[[Tx], Awaitable[T]]) -> T:
    with state.transact() as attempts:
        deadline = asyncio.get_running_loop().time() + state.timeout()
        while await _bridge.run(attempts.next()):
            result = await _AttemptTask(Attempt(attempts), function).result(deadline)
    return cast(T, result)


class _AttemptTask:
    """Calls the function in a task of its own, so that it can't affect the caller's cancellations.

    It might catch one, and before Python 3.13, a conflict inside a `TaskGroup` would add one.
    """

    def __init__(self, attempt: Attempt, function: Callable[[Tx], Awaitable[object]]) -> None:
        self._attempt = attempt
        self._result: object = None
        self._error: BaseException | None = None
        #: The caller waits for this, so it is cancelled at the same moment as the caller.
        self._wait: asyncio.Future[None] = asyncio.Future()
        self._task = asyncio.create_task(self._call(function))

    async def result(self, deadline: float) -> object:
        """At the deadline, Rust has given up the attempt, and then reports why."""
        timer = self._task.get_loop().call_at(deadline, _bridge.settle, self._wait, None)
        try:
            await self._wait
            if self._error is not None:
                raise self._error
            return self._result
        finally:
            timer.cancel()
            if not self._task.done() and self._task.get_loop().is_running():
                Cancellation(self._task).enforce()
                await asyncio.wait([self._task])

    async def _call(self, function: Callable[[Tx], Awaitable[object]]) -> None:
        try:
            with self._attempt.running():
                work = function(Tx(self._attempt))
                if not inspect.isawaitable(work):
                    raise TypeError("the function of a transaction must be async")
                self._result = await work
                if inspect.iscoroutine(rest := self._result):
                    rest.close()
                    raise TypeError(
                        f"the function has returned {rest.__name__}() without awaiting it, so "
                        "nothing was committed"
                    )
                if self._wait.done():
                    self._attempt.interrupt()
        except GeneratorExit:
            raise  # The event loop was closed.
        except BaseException as error:  # noqa: BLE001 - it is raised in the caller
            self._error = error
        _bridge.settle(self._wait, None)
