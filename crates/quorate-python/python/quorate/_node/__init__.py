"""A node in this process, with its settings and its health checks."""

import json
import os
import tomllib
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import Any

from .. import _bridge, _native
from .._bridge._log import logger
from .._client import Client
from .._common import _arguments
from .._common._arguments import seconds
from .._common._runs import JobSettings
from .._errors import ConfigError, Failed
from .._jobs import Job, Work
from .._merged import Merged
from .._status import Component, FailoverStatus, Health, Info, Leader, Move, Replication, build
from . import _settings
from ._checks import Check

_PARAMETERS = {
    "node.id": "node_id",
    "node.data_dir": "data_dir",
    "cluster.address": "bind",
    "cluster.seeds": "seeds",
    "cluster.zone": "zone",
    "api.address": "api",
    # What a node beyond loopback may be told to set, and has no parameter for.
    **{
        name: f'options["{name}"]'
        for name in ("cluster.name", "cluster.min_nodes", "cluster.insecure", "cluster.advertise")
    },
}
_ONE_NODE = (
    ". A node runs in one process only: with several workers, run `python -m quorate` beside them"
    " and use quorate.sync.connect or quorate.connect"
)


class Node(Client):
    """A member of the cluster. It runs from `async with` until the end of that block.

    `bind` is its cluster port, and `seeds` are those of all nodes; without seeds, a node on
    loopback forms a cluster of its own. `zone` is its failure domain, and `api` serves the
    dashboard and metrics. `config` takes short settings such as CLUSTER_PORT, and `options` takes
    any option by its full name.

    `timeout` limits each read and write. If an event loop is blocked for `max_stall`, the node
    gives up that loop's locks, jobs and role. `failover=False` turns failover off unless the
    settings enable it.
    """

    _KIND = "node"

    def __init__(
        self,
        node_id: str | None = None,
        *,
        data_dir: str | os.PathLike[str] | None = None,
        bind: str | None = None,
        seeds: str | Iterable[str] = (),
        zone: str | None = None,
        api: str | None = None,
        config: Mapping[str, object] | None = None,
        options: Mapping[str, object] | None = None,
        failover: bool = True,
        timeout: float = 5,
        max_stall: float | None = 30,
    ) -> None:
        wait = seconds("timeout", timeout)
        named = {"node_id": node_id, "data_dir": data_dir, "bind": bind, "api_bind": api}
        flags = _settings.pairs("options", options or {})
        flags += _settings.pairs("", {**named, "seeds": _arguments.addresses("seeds", seeds)})
        flags += _settings.pairs("", {"zone": zone})
        # Errors name each option in the way that the caller uses.
        self._names = _PARAMETERS if config is None else _settings.variable_names()
        try:
            built = _settings.build({} if config is None else config, flags, failover)
        except ConfigError as error:
            raise ConfigError(_settings.renamed(str(error), self._names)) from None
        #: The value of every option by its full name. Secrets are hidden.
        self.options: Mapping[str, Any] = MappingProxyType(
            {
                name: None if text == "(unset)" else tomllib.loads(f"value = {text}")["value"]
                for name, text in built.options()
            }
        )
        if self.options["node.data_dir"] is None and not self.options["arbiter.key"]:
            name = self._names["node.data_dir"]
            raise ConfigError(f"{name} is not set: give this node a directory of its own")
        super().__init__(lambda: built.start(wait), max_stall)
        self._config = built
        #: Inspects and moves the primary role.
        self.failover = Failover(self._open_node)
        #: The multi-master data. It needs the replication mode "multi_master" on all nodes.
        self.merged = Merged(self._open_node)

    async def ready(self, timeout: float = 30) -> None:
        """Waits until the node knows a leader, has caught up, and its critical checks pass."""
        await _bridge.run(self._open_node().ready(seconds("timeout", timeout, may_be_zero=True)))

    def info(self) -> Info:
        """The members and the leader."""
        fields = json.loads(self._open_node().info())
        if leader := fields["cluster"]["leader_node"]:
            host, _, port = leader["address"].rpartition(":")
            leader = Leader(leader["node_id"], host.strip("[]"), int(port))
        return build(Info, fields | fields["cluster"], leader=leader)

    def health(self) -> Health:
        """The latest results of the checks, and the state of the other nodes.

        A node that is stopping or has failed is unhealthy, and lists itself as the reason.
        """
        node = self._open_node()
        status, fields = json.loads(node.health())
        components = {name: build(Component, it) for name, it in fields.items()}
        if node.is_stopping():
            status = "unhealthy"
            detail = "the node is stopping or has stopped"
            components[self.info().node_id] = Component("node", status, detail, critical=True)
        return Health(status, components)

    async def replication(self) -> Replication:
        """How far each replica is behind."""
        fields = json.loads(await _bridge.run(self._open_node().replication()))
        lags = {name: node["lag_seconds"] for name, node in fields["nodes"].items()}
        return build(Replication, fields, lag_seconds=lags)

    def as_primary(self, work: Work) -> Job:
        """A job that calls `work` whenever this node becomes the primary.

        When the role is to move, `run.ends()` returns. If `work` is not waiting for that, it is
        cancelled.
        """
        _arguments.function("work", work, "run")
        settings = JobSettings("the primary")

        def offer() -> _native.Call:
            return self._open_node().as_primary(settings.finish_within, self._max_stall)

        return Job(settings, work, offer, self._offers, self._keep_connecting)

    def add_check(
        self,
        name: str,
        check: Callable[[], object],
        *,
        critical: bool = False,
        recover: Callable[[], object] | None = None,
        type: str = "service",
        every: float | None = None,
        timeout: float = 2,
    ) -> None:
        """Adds a health check, which passes by returning None or True.

        It may also return a status such as "degraded". Any other result or an exception is a
        failure, and three in a row make the component unhealthy. Then `recover` is called, and a
        `critical` check makes the node give up the primary role. Both functions may be async; plain
        ones run in a thread.

        `every` defaults to 10 s. For a critical check it is 1 s, or a longer failover interval.
        """
        settings: dict[str, Any] = {"type": type, "every": every, "timeout": timeout}
        self._start_check(Check(name, check, critical=critical, recover=recover, **settings))

    def _start_check(self, check: Check) -> None:
        node = self._open_node()
        if self.options["health.enabled"] is False:
            name = self._names.get("health.enabled", "health.enabled")
            logger.warning("the check %r doesn't run, because %s is false", check.name, name)
        else:
            check.start(node, may_recover=self.options["health.recovery"] is not False)

    async def _adopt_options(self, other: "Node") -> None:
        """Applies the settings of a node that has not started. Only some of them may differ."""
        _bridge.unwrap(await _bridge.begin(self._open_node().reconfigure(other._config)))
        self.options = other.options

    async def _open(self) -> _native.State:
        try:
            node: _native.Node = await _bridge.run(self._opening())
        except Failed as error:
            message = _settings.renamed(str(error), self._names)
            raise Failed(message + _ONE_NODE * ("is locked" in message)) from None
        self._node = node
        return node.state()

    def _open_node(self) -> _native.Node:
        self._open_state()
        return self._node


class Failover:
    """Inspects and moves the primary role. A move returns once the new primary is running."""

    def __init__(self, node: Callable[[], _native.Node]) -> None:
        self._node = node

    async def status(self) -> FailoverStatus:
        """Which node is the primary, or why none is."""
        fields = json.loads(await _bridge.run(self._node().failover_status()))
        return build(FailoverStatus, fields, secondary_nodes=tuple(fields["secondary_nodes"]))

    async def switch_over(self, to: str | None = None) -> Move:
        """Moves the role to `to` or to the best ready node, which becomes its new home."""
        return await self._move("switchover", to)

    async def fail_over(self, to: str | None = None) -> Move:
        """Like `switch_over`, but the role returns to its home later."""
        return await self._move("failover", to)

    async def attempt_failback(self) -> Move:
        """Moves the role home. If it is there already, this returns the last move."""
        return await self._move("failback", None)

    async def resume(self) -> None:
        """Ends a pause, and allows failback again after three moves within an hour."""
        await _bridge.run(self._node().resume_failover())

    async def _move(self, kind: str, to: str | None) -> Move:
        fields = json.loads(await _bridge.run(self._node().move_role(kind, to)))
        return build(Move, fields, previous=fields["from"])
