"""A blocking client, for servers such as gunicorn and Celery.

    cluster = quorate.sync.connect(["127.0.0.1:7946"])
    with cluster.lock("counter"):
        cluster.set("count", "1")

It has the calls of the asyncio client. It connects at its first call in each process, so you can
create it before a fork.
"""

import inspect
import os
from collections.abc import Callable, Iterable
from typing import Self

from .. import _native
from .._bridge._blocking import refuse_event_loop
from .._common import _arguments, _connecting
from .._common._arguments import Data
from .._common._cached_property import cached_property
from .._common._held_lock import lock_arguments
from .._common._mirror_cache import Mirrors
from .._common._runs import JobSettings, Missed
from .._watch import item_of
from . import _jobs
from ._collections import Collection, TxCollection
from ._job_commands import Jobs
from ._jobs import Connection, Job
from ._keys import JsonKeys, Keys
from ._locks import Lock, LockRequest, Run
from ._mirror import JsonMirror, Mirror
from ._registration import Registration
from ._scans import RowStream, Scan
from ._spread import Spread
from ._transactions import JsonTx, Tx
from ._watch import RowChanges, Watch

__all__ = [
    "Client",
    "Collection",
    "Job",
    "Jobs",
    "JsonKeys",
    "JsonMirror",
    "JsonTx",
    "Keys",
    "Lock",
    "Mirror",
    "Registration",
    "RowChanges",
    "RowStream",
    "Run",
    "Scan",
    "Spread",
    "Tx",
    "TxCollection",
    "Watch",
    "connect",
]


class Client(Keys):
    """Keys, watches, locks and jobs. All threads of a process can share it.

    It disconnects when it is closed, or when neither your program nor a job refers to it.
    """

    def __init__(self, new_opener: Callable[[], _connecting.Opener]) -> None:
        mirrors = self._mirrors = Mirrors()
        connections: dict[int, Connection] = {}

        # Not a method, because a reference cycle would delay the closing of a dropped client.
        def connection() -> Connection:
            process = _native.process_id()
            if process not in connections:
                connections.setdefault(process, Connection(new_opener, mirrors))
            return connections[process]

        super().__init__(lambda: connection().state())
        self._connection = connection

    @cached_property
    def jobs(self) -> Jobs:
        """Lists and controls the jobs of all processes."""
        return Jobs(self._state)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the jobs of this process, and disconnects it. A later call connects again."""
        refuse_event_loop()
        self._connection().close()

    def watch(self, prefix: Data = "") -> Watch:
        """Watches the keys that begin with `prefix`: `with`, and then `for`."""
        start = _arguments.data("prefix", prefix)
        return Watch(lambda: self._state().watch(start), item_of)

    def mirror(self, prefix: Data = "") -> Mirror:
        """A local copy of the keys that begin with `prefix`. Create it once, and keep it."""
        mirror = Mirror(lambda: self._connection().state(), prefix)
        self._mirrors.add(mirror, self._connection().open_state)
        return mirror

    def lock(
        self, name: str, *, ttl: float = 10, timeout: float = 5, owner: str | None = None
    ) -> LockRequest:
        """Holds a lock during a `with` block. Raises `LockLost` at its end if the lock was lost."""
        arguments = lock_arguments(name, ttl, timeout, owner)
        return LockRequest(name, lambda: self._state().lock(*arguments, None))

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
        timeout: float | None = None,
        attempts: int | None = None,
        missed: Missed = "once",
    ) -> Job:
        """See `quorate.Client.job`. Pass the result to `serve`, or call its `start`."""
        settings = JobSettings(
            name, every, cron, zone, takeover, finish_within, timeout, attempts, missed
        )
        return self._job(settings, work)

    def spread(self, name: str) -> Spread:
        """See `quorate.Client.spread`."""
        return Spread(name, self._job)

    def _job(self, settings: JobSettings, work: Callable[..., object]) -> Job:
        settings.check_work(work)
        if inspect.iscoroutinefunction(work):
            raise TypeError("work must be a plain function: for async ones, use quorate.connect")
        return Job(settings, work, self._connection)

    def serve(self, *jobs: Job) -> None:
        """Offers the jobs until SIGTERM or Ctrl-C, and then lets their current runs finish.

        Calling `stop` on one of them ends them all.
        """
        _jobs.serve(self._connection(), jobs)


def connect(
    addresses: str | Iterable[str],
    *,
    token: str | None = None,
    tls_ca: str | os.PathLike[str] | None = None,
    cluster_name: str = "quorate",
    timeout: float = 5,
) -> Client:
    """See `quorate.connect`."""
    return Client(_connecting.openers(addresses, token, tls_ca, cluster_name, timeout))
