"""High availability inside your Python service: replicated keys, locks, jobs and a primary.

    async with quorate.Node("n1", data_dir="data") as node:
        await node.set("stock", "10")
        async with node.lock("report"):
            await node.set("sent", "yes")

`connect` reaches a cluster or PostgreSQL without a node, and `quorate.sync` does so without asyncio.
All times are in seconds. The manual is docs/guides/python.md.
"""

from ._client import Client
from ._collections import Collection, TxCollection
from ._errors import (
    ConfigError,
    Contended,
    Deadlock,
    Error,
    Failed,
    Forked,
    LockHeld,
    LockLost,
    Unknown,
)
from ._job_commands import Jobs
from ._job_status import CurrentRun, JobStatus, PastRun
from ._jobs import Job
from ._keys import JsonKeys, Keys
from ._locks import Lock, Run
from ._merged import Merged
from ._mirror import JsonMirror, Mirror
from ._node import Failover, Node
from ._node._settings import read_config
from ._remote_client import connect
from ._rows import Page, Row, RowChange
from ._scans import RowStream, Scan
from ._spread import Spread
from ._status import Component, FailoverStatus, Health, Info, Leader, Move, Replication
from ._transactions import JsonTx, Tx
from ._watch import Change, Gap, RowChanges, Watch

__all__ = [
    "Change",
    "Client",
    "Collection",
    "Component",
    "ConfigError",
    "Contended",
    "CurrentRun",
    "Deadlock",
    "Error",
    "Failed",
    "Failover",
    "FailoverStatus",
    "Forked",
    "Gap",
    "Health",
    "Info",
    "Job",
    "JobStatus",
    "Jobs",
    "JsonKeys",
    "JsonMirror",
    "JsonTx",
    "Keys",
    "Leader",
    "Lock",
    "LockHeld",
    "LockLost",
    "Merged",
    "Mirror",
    "Move",
    "Node",
    "Page",
    "PastRun",
    "Replication",
    "Row",
    "RowChange",
    "RowChanges",
    "RowStream",
    "Run",
    "Scan",
    "Spread",
    "Tx",
    "TxCollection",
    "Unknown",
    "Watch",
    "connect",
    "read_config",
]
