"""The asyncio client of a cluster or of a database."""

import asyncio
import os
from collections.abc import Callable, Iterable
from typing import Self

from . import _bridge, _native
from ._bridge._log import logger
from ._client import Client
from ._common._connecting import Opener, openers
from ._errors import Failed

#: The pause between two attempts of a job to connect.
_RECONNECT_AFTER = 1.0


class RemoteClient(Client):
    """Connects at its first call in each process, unless `async with` decides when it is open."""

    def __init__(self, new_opener: Callable[[], Opener], max_stall: float | None) -> None:
        super().__init__(lambda: new_opener()(), max_stall)
        self._new_opener = new_opener
        self._is_lazy = True
        self._connector: _Connector | None = None

    async def __aenter__(self) -> Self:
        self._is_lazy = False
        return await super().__aenter__()

    async def close(self) -> None:
        self._connector = None
        await super().close()

    async def _ready(self) -> _native.State:
        if self._needs_connection():
            await self._connect()
        return self._state()

    async def _opened(self) -> _native.State:
        if self._needs_connection():
            await self._connect()
        return self._open_state()

    async def _keep_connecting(self, job: str) -> None:
        while self._needs_connection():
            try:
                await self._connect()
            except Failed as error:
                logger.warning("the job %r can't connect, and will try again: %s", job, error)
                await asyncio.sleep(_RECONNECT_AFTER)
                if self._connector is None:
                    raise _closed() from None

    def _needs_connection(self) -> bool:
        return self._is_lazy and (self._native is None or self._process != os.getpid())

    async def _connect(self) -> None:
        if self._connector is None or self._connector.process != os.getpid():
            self._connector = _Connector(self._new_opener())
        connector = self._connector
        state = await connector.state()
        if connector is not self._connector:
            raise _closed()
        if self._native is None or self._process != connector.process:
            if self._process != connector.process:
                self._offers.clear()  # They belong to the parent.
            self._adopt(state)


class _Connector:
    """Lets all tasks that need a connection wait for the same attempt."""

    def __init__(self, opener: Opener) -> None:
        self.process = os.getpid()
        self._opener = opener
        self._attempt: asyncio.Future[_bridge.Outcome] | None = None

    async def state(self) -> _native.State:
        attempt = self._attempt
        loop = asyncio.get_running_loop()
        if attempt is None or attempt.done() or attempt.get_loop() is not loop:
            attempt = self._attempt = _bridge.begin(self._opener())
        state: _native.State = _bridge.unwrap(await asyncio.shield(attempt))
        return state


def _closed() -> Failed:
    return Failed("this client was closed while it was connecting")


def connect(
    addresses: str | Iterable[str],
    *,
    token: str | None = None,
    tls_ca: str | os.PathLike[str] | None = None,
    cluster_name: str = "quorate",
    timeout: float = 5,
    max_stall: float | None = 30,
) -> Client:
    """A client of a cluster or of a PostgreSQL database.

    It connects at its first call, so a program can start during an outage. `async with` connects
    at once instead, and fails if it can't.

    `addresses` lists the cluster ports of nodes, between which the client fails over. It can also
    be one URL: `quorate://TOKEN@host:7946,host:7946/CLUSTER?tls_ca=FILE`, or `postgresql://..` as
    libpq reads it. `memory://` is a state of its own, for tests.

    `timeout` limits connecting, and each read and write. For `max_stall`, see `Node`.
    """
    new_opener = openers(addresses, token, tls_ca, cluster_name, timeout)
    return RemoteClient(new_opener, max_stall)
