"""A manager-style API: five singletons that share one node, configured from the environment.

The arguments of `enable` override the environment, except for variables that begin with QUORATE__.
Changing a setting of the cluster itself restarts the node.
"""

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from enum import StrEnum
from typing import Any, Self, TypeVar

# Programs also get these names with `from quorate.managers import *`.
from .. import ConfigError, Failed, Leader, LockHeld, LockLost, Merged, Node, Run  # noqa: F401
from .._bridge._log import logger
from .._jobs import Work
from .._keys import JsonKeys
from .._node._checks import Check
from .._node._presets import PRESETS
from .._transactions import JsonTx
from ._node import PATIENCE, ManagedNode

_T = TypeVar("_T")

NodeState = StrEnum("NodeState", "JOINING ACTIVE LEADER DEGRADED LEAVING UNREACHABLE")
FailoverRole = StrEnum("FailoverRole", "PRIMARY SECONDARY STANDBY")
FailoverState = StrEnum(
    "FailoverState", "NORMAL DETECTING FAILING_OVER FAILED_OVER RECOVERING FAILED"
)
ReplicationMode = StrEnum("ReplicationMode", "MASTER_SLAVE MULTI_MASTER")
ConsistencyLevel = StrEnum("ConsistencyLevel", "STRONG EVENTUAL QUORUM")
HealthStatus = StrEnum("HealthStatus", "HEALTHY DEGRADED UNHEALTHY UNKNOWN")
ComponentType = StrEnum("ComponentType", "NODE DATABASE CACHE QUEUE STORAGE API SERVICE")
PHASE5_PRESETS = PRESETS

_shared = ManagedNode()
_managers: dict[type, Any] = {}


@dataclasses.dataclass(frozen=True)
class FailoverPolicy:
    """When the role moves. Times are in seconds, and None keeps the configured value."""

    auto_failover_enabled: bool | None = None
    failure_threshold: int | None = None
    health_check_interval: float | None = None
    recovery_wait_time: float | None = None


def load_user_config() -> dict[str, Any]:
    """The settings from `configure`, or else from the environment, with safe defaults."""
    return _shared.user_config()


def configure(config: Mapping[str, Any]) -> None:
    """Replaces the environment's settings, from the next `enable` on."""
    _shared.configure(config)


async def shutdown() -> None:
    """Releases all locks and stops the node, which otherwise runs until the process exits."""
    await _shared.shutdown()


class _Manager:
    @classmethod
    def get_instance(cls) -> Self:
        manager: Self = _managers.setdefault(cls, cls())
        return manager


class ClusterManager(_Manager):
    async def enable(
        self, address: str | None = None, port: int | None = None, seed_nodes: Any = None
    ) -> None:
        """Without `seed_nodes`, here or in the settings, this node is a cluster of its own."""
        await _shared.enable(
            omits_seeds=seed_nodes is None,
            CLUSTER_ADDRESS=address,
            CLUSTER_PORT=port,
            CLUSTER_SEED_NODES=seed_nodes or None,
        )

    async def get_cluster_info(self) -> dict[str, Any]:
        info = _shared.node.info()
        return {
            "cluster_id": info.cluster_id,
            "total_nodes": len(info.nodes),
            "nodes": {name: NodeState[state] for name, state in info.nodes.items()},
            "leader_node": info.leader and info.leader.node_id,
            "is_healthy": info.is_healthy,
        }

    async def get_leader_node(self) -> Leader | None:
        return _shared.node.info().leader


class FailoverManager(_Manager):
    async def enable(self, role: str | None = None, policy: FailoverPolicy | None = None) -> None:
        rules = dataclasses.asdict(policy or FailoverPolicy())
        mode = {True: "automatic", False: "manual"}.get(rules.pop("auto_failover_enabled"))
        settings = {f"FAILOVER_{name.upper()}": value for name, value in rules.items()}
        loop = asyncio.get_running_loop()
        end = loop.time() + PATIENCE
        await _shared.enable(
            FAILOVER_ENABLED=True, FAILOVER_ROLE=role, FAILOVER_MODE=mode, **settings
        )
        own = _shared.node.info().node_id
        while True:
            status = await _shared.node.failover.status()
            if status.primary_node and (status.primary_node != own or self.is_primary):
                break
            if loop.time() > end:
                return logger.warning("there is no primary yet: %s", status.reason)
            await asyncio.sleep(0.05)
        if _shared.node.options["failover.role"] == "primary" and status.home_node != own:
            text = "the role already has its home at %s: call switch_over(%r) to change that"
            logger.warning(text, status.home_node, own)

    @property
    def is_primary(self) -> bool:
        """Whether this process is the primary right now."""
        return _shared.is_primary

    async def as_primary(self, work: Work) -> None:
        """Calls `work` whenever this process is the primary, until `shutdown` or a cancellation.

        The role moves only once `work` has ended. See `quorate.Node.as_primary`.
        """
        await _shared.as_primary(work)

    async def get_failover_status(self) -> dict[str, Any]:
        status = await _shared.node.failover.status()
        state, secondaries = FailoverState[status.state], list(status.secondary_nodes)
        return dataclasses.asdict(status) | {"state": state, "secondary_nodes": secondaries}

    async def attempt_failback(self) -> bool:
        """Moves the role home, or away if it is at home. Returns False if no node can take it.

        To move the role to a certain node wherever it is now, use `switch_over`.
        """
        failover = _shared.node.failover
        status = await failover.status()
        is_home = status.primary_node is not None and status.primary_node == status.home_node
        try:
            await (failover.fail_over() if is_home else failover.attempt_failback())
        except Failed as why:
            logger.warning("the role stays where it is: %s", why)
            return False
        return True

    async def fail_over(self, to: str | None = None) -> dict[str, Any]:
        """Gives the role to `to` or to the best ready node. In manual mode, only this does."""
        return dataclasses.asdict(await _shared.node.failover.fail_over(to))

    async def switch_over(self, to: str | None = None) -> dict[str, Any]:
        """Like `fail_over`, but that node becomes the home, so the role stays there."""
        return dataclasses.asdict(await _shared.node.failover.switch_over(to))

    async def resume(self) -> None:
        """Allows failback again, which is suspended after three moves within an hour."""
        await _shared.node.failover.resume()


class ReplicationManager(_Manager):
    async def enable(self, mode: str | None = None, consistency: str | None = None) -> None:
        await _shared.enable(REPLICATION_MODE=mode, REPLICATION_CONSISTENCY=consistency)

    @property
    def merged(self) -> Merged:
        """The registers, counters and sets of the mode MULTI_MASTER, which every node writes."""
        return Merged(lambda: _shared.data_node._open_node())

    async def get_replication_status(self) -> dict[str, Any]:
        """Without a leader, `master_node` is None, and `nodes` has only this node.

        Its lag is then the time for which it has known no leader.
        """
        node = _shared.node
        return await _unless_leaderless(lambda: _replicas(node), lambda: _own_replica(node))


class DistributedStateManager(_Manager):
    def unfenced(self) -> "DistributedStateManager":
        """The same calls, for writes that don't depend on any lock around the caller."""
        return _UnfencedStateManager()

    def _keys(self) -> JsonKeys:
        return _shared.data_node.json

    async def enable(self, node_id: str = "node-default") -> None:
        is_named = node_id != "node-default"
        await _shared.enable(node_id if is_named else None)
        own = _shared.node.info().node_id
        if is_named and node_id != own:
            raise ConfigError(f"this node is {own!r}, not {node_id!r}: set CLUSTER_NODE_ID instead")
        if not _shared.node.options["state.enabled"]:
            raise ConfigError("DISTRIBUTED_STATE_ENABLED is false: remove it, or set it to true")

    async def set_state(self, key: str, value: object, ttl_seconds: float | None = None) -> bool:
        await self._keys().set(key, value, ttl=ttl_seconds)
        return True

    async def get_state(self, key: str) -> Any:
        """With the consistency EVENTUAL, it reads the local copy while there is no leader."""
        keys = self._keys()
        if _shared.node.options["replication.consistency"] != "eventual":
            return await keys.get(key)
        return await _unless_leaderless(lambda: keys.get_dirty(key), lambda: keys.get_local(key))

    async def delete_state(self, key: str) -> bool:
        return await self._keys().delete(key)

    async def get_ttl(self, key: str) -> float | None:
        """The seconds until the key expires, or None if it is permanent or absent."""
        return await self._keys().ttl(key)

    async def compare_and_swap(
        self, key: str, expected: object, new_value: object, ttl_seconds: float | None = None
    ) -> bool:
        """None stands for an absent key. `ttl_seconds` applies only if the call creates the key."""
        keys = self._keys()
        return await keys.compare_and_swap(key, expected, new_value, ttl=ttl_seconds)

    async def transact(self, function: Callable[[JsonTx], Awaitable[_T]]) -> _T:
        """See `quorate.Keys.transact`. Like `set_state`, its `tx` stores objects as JSON."""
        return await self._keys().transact(function)

    def acquire_lock(
        self, resource_key: str, ttl_seconds: float = 30, timeout_seconds: float = 10
    ) -> Coroutine[Any, Any, int | None]:
        """Returns a fencing token, or None if the lock stayed busy or waiting would deadlock.

        The lock is extended until `release_lock`. If this process dies, it is free after its TTL.
        Meanwhile it fences the writes of the calling task, and of the tasks that this one starts.
        """
        return _shared.locks.acquire(
            lambda: _shared.data_node, resource_key, ttl_seconds, timeout_seconds
        )

    def release_lock(self, resource_key: str, lock_id: int) -> Coroutine[Any, Any, bool]:
        """Returns False if the lock was lost in the meantime. Either way, it fences no longer."""
        return _shared.locks.release(resource_key, lock_id)


class _UnfencedStateManager(DistributedStateManager):
    def _keys(self) -> JsonKeys:
        return super()._keys().unfenced()


class HealthMonitor(_Manager):
    async def enable(self) -> None:
        await _shared.enable(HEALTH_MONITOR_ENABLED=True)

    def add_check(self, name: str, check: Callable[[], object], **settings: Any) -> None:
        """See `quorate.Node.add_check`. The check stays when the node restarts.

        Call this from the event loop of the first `enable`, where checks run. Once that loop has
        ended, they fail until another `enable` moves them to its own.
        """
        _shared.add_check(Check(name, check, **settings))

    async def get_overall_health(self) -> dict[str, Any]:
        health, info = _shared.node.health(), _shared.node.info()
        own = "healthy" if info.leader else "unhealthy"
        parts = {name: dataclasses.asdict(it) for name, it in health.components.items()}
        this_node = {"type": "node", "status": own, "detail": "", "critical": False}
        parts.setdefault(info.node_id, this_node)
        for part in parts.values():
            part.update(type=ComponentType(part["type"]), status=HealthStatus(part["status"]))
        return {
            "status": HealthStatus(health.status if info.leader and health.components else own),
            "healthy": sum(part["status"] == "healthy" for part in parts.values()),
            "total_components": len(parts),
            "components": parts,
        }


async def _unless_leaderless(
    ask_leader: Callable[[], Awaitable[_T]], answer_here: Callable[[], Awaitable[_T]]
) -> _T:
    """The leader may also be lost during the call."""
    node = _shared.node._open_node()
    if node.leaderless_for() is None:
        try:
            return await ask_leader()
        except Failed:
            if node.leaderless_for() is None:
                raise
    return await answer_here()


async def _replicas(node: Node) -> dict[str, Any]:
    status = dataclasses.asdict(await node.replication())
    nodes = {name: {"lag_seconds": lag} for name, lag in status.pop("lag_seconds").items()}
    return status | {"nodes": nodes}


async def _own_replica(node: Node) -> dict[str, Any]:
    return {
        "mode": node.options["replication.mode"],
        "consistency": node.options["replication.consistency"],
        "master_node": None,
        "nodes": {node.info().node_id: {"lag_seconds": node._open_node().leaderless_for() or 0.0}},
    }
