"""A blocking client, for servers such as gunicorn and Celery.

    cluster = quorate.sync.connect(["127.0.0.1:7946"])
    with cluster.lock("counter") as lock:
        lock.state.set("count", "1")

It connects at its first call in each process, so you can create it before a fork. Its calls are
those of the asyncio client, which it runs in a background thread.
"""

import asyncio
import concurrent.futures
import contextlib
import inspect
import os
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from datetime import datetime
from typing import Any, Self, TypeVar

from . import _arguments, _client, _jobs, _keys, _locks
from ._arguments import Data
from ._bridge import logger
from ._errors import Error, Failed, LockLost

__all__ = ["Client", "Job", "JsonKeys", "Keys", "Lock", "Run", "connect"]

T = TypeVar("T")

_loops: dict[int, asyncio.AbstractEventLoop] = {}


def _submit(call: Callable[[], Awaitable[T]]) -> concurrent.futures.Future[T]:
    """Starts a call on the background loop of this process."""
    loop = _loops.get(os.getpid())
    if loop is None:
        new = asyncio.new_event_loop()
        loop = _loops.setdefault(os.getpid(), new)
        if loop is new:
            threading.Thread(target=loop.run_forever, name="quorate-sync", daemon=True).start()
        else:
            new.close()

    async def run() -> T:
        return await call()

    return asyncio.run_coroutine_threadsafe(run(), loop)


def _wait(call: Callable[[], Awaitable[T]]) -> T:
    with contextlib.suppress(RuntimeError):
        asyncio.get_running_loop()
        raise Failed("this call would block the event loop: use `await` with quorate.connect(..)")
    future = _submit(call)
    try:
        return future.result()
    finally:
        future.cancel()  # After Ctrl-C.


class Keys:
    """See `quorate.Keys`."""

    def __init__(self, keys: Callable[[], Awaitable[_keys.Keys]]) -> None:
        self._keys = keys
        self.json = JsonKeys(self)

    def _call(self, call: Callable[[_keys.Keys], Awaitable[T]]) -> T:
        async def run() -> T:
            return await call(await self._keys())

        return _wait(run)

    def get(self, key: Data) -> bytes | None:
        return self._call(lambda keys: keys.get(key))

    def set(self, key: Data, value: Data) -> None:
        self._call(lambda keys: keys.set(key, value))

    def delete(self, key: Data) -> bool:
        return self._call(lambda keys: keys.delete(key))

    def list(self, prefix: Data = "") -> dict[bytes, bytes]:
        return self._call(lambda keys: keys.list(prefix))

    def compare_and_swap(self, key: Data, expected: Data | None, new: Data | None) -> bool:
        return self._call(lambda keys: keys.compare_and_swap(key, expected, new))


class JsonKeys:
    """See `quorate.JsonKeys`."""

    def __init__(self, keys: Keys) -> None:
        self._call = keys._call

    def get(self, key: Data) -> Any:
        return self._call(lambda keys: keys.json.get(key))

    def set(self, key: Data, value: object) -> None:
        self._call(lambda keys: keys.json.set(key, value))

    def delete(self, key: Data) -> bool:
        return self._call(lambda keys: keys.json.delete(key))

    def list(self, prefix: Data = "") -> dict[str, Any]:
        return self._call(lambda keys: keys.json.list(prefix))

    def compare_and_swap(self, key: Data, expected: object, new: object) -> bool:
        return self._call(lambda keys: keys.json.compare_and_swap(key, expected, new))


class Lock:
    """See `quorate.Lock`. Blocking code can't be cancelled, so call `check` between its steps."""

    def __init__(self, lock: _locks.Lock) -> None:
        async def keys() -> _keys.Keys:
            return lock.state

        self._lock = lock
        self.name, self.token, self.state = lock.name, lock.token, Keys(keys)

    @property
    def is_held(self) -> bool:
        return self._lock.is_held

    @property
    def is_ending(self) -> bool:
        """Whether the holder should finish, for example because the process is stopping."""
        return self._lock.is_ending

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held."""
        self._lock.check()


class Run(Lock):
    """See `quorate.Run`."""

    _lock: _locks.Run

    @property
    def due(self) -> datetime:
        return self._lock.due

    def key(self, step: str) -> str:
        return self._lock.key(step)


class Client(Keys):
    """Keys, locks and jobs. All threads of a process can share it."""

    def __init__(self, connect: Callable[[], _client.Client]) -> None:
        super().__init__(self._connected)
        self._connect = connect
        self._connections: dict[int, asyncio.Future[_client.Client]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the jobs of this process, and disconnects it. A later call connects again."""

        async def close() -> None:
            if connection := self._connections.pop(os.getpid(), None):
                with contextlib.suppress(Failed):
                    await (await connection).close()

        _wait(close)

    @contextlib.contextmanager
    def lock(self, name: str, *, ttl: float = 10, timeout: float = 5) -> Iterator[Lock]:
        """Holds a lock during a `with` block. Raises `LockLost` at its end if the lock was lost."""
        process = os.getpid()
        requests: list[_locks.LockRequest] = []

        async def acquire() -> _locks.Lock:
            requests.append((await self._connected())._request(name, ttl, timeout))
            return await requests[0].acquire()

        try:
            lock = Lock(_wait(acquire))
        except BaseException:
            # Ctrl-C may have come just as the lock arrived.
            for request in requests:
                request.abandon()
            raise
        lost: LockLost | None = None
        try:
            yield lock
        finally:
            if process == os.getpid():
                lost = _submit(requests[0].release).result()
        if lost:
            raise lost

    def job(
        self,
        name: str,
        work: Callable[[Run], object],
        *,
        every: float | None = None,
        cron: str | None = None,
        zone: str = "UTC",
        takeover: float = 10,
        finish_within: float = 10,
    ) -> "Job":
        """See `quorate.Client.job`. Call `start` on the result, in each worker."""
        _arguments.function("work", work, "run")
        if inspect.iscoroutinefunction(work):
            raise TypeError("work must be a plain function: for async ones, use quorate.connect")

        def job(client: _client.Client) -> _jobs.Job:
            return client.job(
                name,
                lambda run: work(Run(run)),
                every=every,
                cron=cron,
                zone=zone,
                takeover=takeover,
                finish_within=finish_within,
            )

        job(self._connect())  # Checks the arguments.
        return Job(name, self, job)

    async def _connected(self) -> _client.Client:
        connection = self._connections.get(os.getpid())
        if connection is None or connection.done() and connection.exception():
            connection = asyncio.ensure_future(self._connect().__aenter__())
            self._connections[os.getpid()] = connection
        return await asyncio.shield(connection)


class Job:
    """A job whose runs take place in a background thread."""

    def __init__(
        self, name: str, client: Client, job: Callable[[_client.Client], _jobs.Job]
    ) -> None:
        self.name, self._client, self._job = name, client, job
        self._started: dict[int, tuple[asyncio.Event, asyncio.Task[None]]] = {}

    def start(self) -> Self:
        """Offers the job in this process, until `stop` or the exit. A fork doesn't inherit that."""

        async def start() -> None:
            if os.getpid() not in self._started:
                stop = asyncio.Event()
                self._started[os.getpid()] = (stop, asyncio.create_task(self._offer(stop)))

        _wait(start)
        return self

    def stop(self) -> None:
        """Lets the current run finish, and leaves the job to the other processes."""

        async def stop() -> None:
            if started := self._started.pop(os.getpid(), None):
                started[0].set()
                await asyncio.shield(started[1])

        _wait(stop)

    async def _offer(self, stop: asyncio.Event) -> None:
        # A worker may start before its node.
        while not stop.is_set():
            try:
                client = await self._client._connected()
            except Failed as error:
                logger.warning("the job %r can't connect, and will try again: %s", self.name, error)
                await asyncio.sleep(1)
                continue
            try:
                return await self._job(client)._run_until(stop)
            except Error as error:
                return logger.error("the job %r has stopped: %s", self.name, error)


def connect(
    addresses: str | Iterable[str],
    *,
    token: str | None = None,
    tls_ca: str | os.PathLike[str] | None = None,
    cluster_name: str = "quorate",
    timeout: float = 5,
) -> Client:
    """See `quorate.connect`."""
    nodes = _arguments.addresses("addresses", addresses)

    def client() -> _client.Client:
        return _client.connect(
            nodes,
            token=token,
            tls_ca=tls_ca,
            cluster_name=cluster_name,
            timeout=timeout,
            max_stall=None,
        )

    client()  # Checks the arguments.
    return Client(client)
