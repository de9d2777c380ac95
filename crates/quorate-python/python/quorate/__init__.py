"""High availability inside your Python service: replicated keys, locks, jobs and a primary.

    async with quorate.Node("n1", data_dir="data") as node:
        await node.set("stock", "10")
        async with node.lock("report") as lock:
            await lock.state.set("sent", "yes")

`connect` reaches a cluster without being a member, and `quorate.sync` does so without asyncio.
All times are in seconds. The manual is docs/guides/python.md.
"""

from ._client import Client, connect
from ._errors import ConfigError, Error, Failed, Forked, LockHeld, LockLost, Unknown
from ._jobs import Job
from ._keys import JsonKeys, Keys
from ._locks import Lock, Run
from ._merged import Merged
from ._node import Failover, Node
from ._status import Component, FailoverStatus, Health, Info, Leader, Move, Replication
from ._watch import Change, Gap, Watch

__all__ = [
    "Change",
    "Client",
    "Component",
    "ConfigError",
    "Error",
    "Failed",
    "Failover",
    "FailoverStatus",
    "Forked",
    "Gap",
    "Health",
    "Info",
    "Job",
    "JsonKeys",
    "Keys",
    "Leader",
    "Lock",
    "LockHeld",
    "LockLost",
    "Merged",
    "Move",
    "Node",
    "Replication",
    "Run",
    "Unknown",
    "Watch",
    "connect",
]
