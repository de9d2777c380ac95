"""A manager-style API: five singletons that share one node, configured from the environment."""

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Coroutine, Mapping
from enum import StrEnum
from typing import Any, Self

from . import ConfigError, Failed, Leader, LockHeld, LockLost, Node, Run, _settings
from ._bridge import logger, settle

NodeState = StrEnum("NodeState", "JOINING ACTIVE LEADER DEGRADED LEAVING UNREACHABLE")
FailoverRole = StrEnum("FailoverRole", "PRIMARY SECONDARY STANDBY")
FailoverState = StrEnum(
    "FailoverState", "NORMAL DETECTING FAILING_OVER FAILED_OVER RECOVERING FAILED"
)
ReplicationMode = StrEnum("ReplicationMode", "MASTER_SLAVE MULTI_MASTER")
ConsistencyLevel = StrEnum("ConsistencyLevel", "STRONG EVENTUAL QUORUM")
HealthStatus = StrEnum("HealthStatus", "HEALTHY DEGRADED UNHEALTHY UNKNOWN")
ComponentType = StrEnum("ComponentType", "NODE DATABASE CACHE QUEUE STORAGE API SERVICE")
PHASE5_PRESETS = {it: {"HA_PRESET": it} for it in ("simple_failover", "full_ha", "distributed")}

_WAIT = 10.0


@dataclasses.dataclass(frozen=True)
class FailoverPolicy:
    """When the role moves. Times are in seconds, and None keeps the configured value."""

    auto_failover_enabled: bool | None = None
    failure_threshold: int | None = None
    health_check_interval: float | None = None
    recovery_wait_time: float | None = None


def load_user_config() -> dict[str, Any]:
    """The settings from `configure`, or else from the environment, with safe defaults."""
    given = _settings.from_environment() if _shared.configured is None else _shared.configured
    defaults = {"FAILOVER_MODE": "automatic", "REPLICATION_CONSISTENCY": "quorum"}
    return {"CLUSTER_ADDRESS": "127.0.0.1", **defaults, **given}


def configure(config: Mapping[str, Any]) -> None:
    """Replaces the environment's settings, from the next `enable` on."""
    _settings.variables(config)
    _shared.configured, _shared.enabled = dict(config), {}


async def shutdown() -> None:
    """Releases all locks and stops the node, which otherwise runs until the process exits."""
    await _shared.stop()
    _shared.enabled = {}


class _Shared:
    """The one node, and whatever must outlast its restarts."""

    def __init__(self) -> None:
        self.configured: dict[str, Any] | None = None
        self.enabled: dict[str, Any] = {}
        self.running: Node | None = None
        self.checks: dict[str, Callable[[Node], None]] = {}
        self.holders: dict[asyncio.Task[bool], asyncio.Event] = {}
        self.locks: dict[tuple[str, int], asyncio.Task[bool]] = {}
        self.managers: dict[type, Any] = {}
        self.role: asyncio.Task[None] | None = None
        self.primary: Run | None = None
        self.changing = asyncio.Lock()

    @property
    def node(self) -> Node:
        if self.running is None:
            raise Failed("no manager is enabled: await enable() first")
        return self.running

    async def enable(self, **settings: object) -> None:
        """Starts the node, or restarts it if a setting changes. Then waits for a leader."""
        async with self.changing:
            enabled = self.enabled | {key: it for key, it in settings.items() if it is not None}
            config = _settings.with_data_dir(load_user_config() | enabled)
            new, old = Node(config=config, failover=False), self.running
            if old is None or new.options != old.options:
                if old:
                    self._check_restart(old, new)
                await self.stop()
                self.running = await new
                logger.info("the node keeps its data in %s", new.options["node.data_dir"])
                for add in self.checks.values():
                    add(new)
            self.enabled = enabled
            if self.node.options["failover.enabled"] and (not self.role or self.role.done()):
                self.role = asyncio.create_task(self.node.as_primary(self._hold).run())
            try:
                await self.node.ready(_WAIT)
            except Failed as why:
                logger.warning("%s. Are a majority of CLUSTER_SEED_NODES running?", why)

    def _check_restart(self, old: Node, new: Node) -> None:
        if self.holders:
            raise ConfigError("these settings restart the node: release its locks first")
        if not old.options["cluster.seeds"] and new.options["cluster.seeds"]:
            raise ConfigError(
                "this node has formed a cluster alone, and can't join another: set "
                "CLUSTER_SEED_NODES before the first enable(), and use an empty data directory"
            )

    async def stop(self) -> None:
        for release in self.holders.values():
            release.set()
        await asyncio.gather(*self.holders, return_exceptions=True)
        if self.running:
            await self.running.close()
        if self.role and not self.role.done():
            await asyncio.gather(self.role, return_exceptions=True)
        self.running = self.role = None

    async def _hold(self, primary: Run) -> None:
        self.primary = primary
        await primary.ends()


_shared = _Shared()


class _Manager:
    @classmethod
    def get_instance(cls) -> Self:
        manager: Self = _shared.managers.setdefault(cls, cls())
        return manager


class ClusterManager(_Manager):
    async def enable(
        self, address: str | None = None, port: int | None = None, seed_nodes: Any = None
    ) -> None:
        await _shared.enable(
            CLUSTER_ADDRESS=address, CLUSTER_PORT=port, CLUSTER_SEED_NODES=seed_nodes or None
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
        end = loop.time() + _WAIT
        await _shared.enable(
            FAILOVER_ENABLED=True, FAILOVER_ROLE=role, FAILOVER_MODE=mode, **settings
        )
        while not (status := await _shared.node.failover.status()).primary_node:
            if loop.time() > end:
                return logger.warning("there is no primary yet: %s", status.reason)
            await asyncio.sleep(0.05)

    @property
    def is_primary(self) -> bool:
        """Whether this process is the primary right now."""
        return _shared.primary is not None and not _shared.primary.is_ending

    async def get_failover_status(self) -> dict[str, Any]:
        status = await _shared.node.failover.status()
        state, secondaries = FailoverState[status.state], list(status.secondary_nodes)
        return dataclasses.asdict(status) | {"state": state, "secondary_nodes": secondaries}

    async def attempt_failback(self) -> bool:
        """Moves the role home, or away if it is at home. Returns False if no node can take it."""
        failover = _shared.node.failover
        status = await failover.status()
        is_home = status.primary_node is not None and status.primary_node == status.home_node
        try:
            await (failover.fail_over() if is_home else failover.attempt_failback())
        except Failed as why:
            logger.warning("the role stays where it is: %s", why)
            return False
        return True


class ReplicationManager(_Manager):
    async def enable(self, mode: str | None = None, consistency: str | None = None) -> None:
        await _shared.enable(REPLICATION_MODE=mode, REPLICATION_CONSISTENCY=consistency)

    async def get_replication_status(self) -> dict[str, Any]:
        status = dataclasses.asdict(await _shared.node.replication())
        nodes = {name: {"lag_seconds": lag} for name, lag in status.pop("lag_seconds").items()}
        return status | {"nodes": nodes}


class DistributedStateManager(_Manager):
    async def enable(self, node_id: str = "node-default") -> None:
        await _shared.enable()
        if node_id not in ("node-default", own := _shared.node.info().node_id):
            raise ConfigError(f"this node is {own!r}, not {node_id!r}: set CLUSTER_NODE_ID instead")

    async def set_state(self, key: str, value: object) -> bool:
        await _shared.node.json.set(key, value)
        return True

    async def get_state(self, key: str) -> Any:
        is_eventual = _shared.node.options["replication.consistency"] == "eventual"
        keys = _shared.node.json
        return await (keys.get_dirty(key) if is_eventual else keys.get(key))

    async def delete_state(self, key: str) -> bool:
        return await _shared.node.delete(key)

    async def compare_and_swap(self, key: str, expected: object, new_value: object) -> bool:
        return await _shared.node.json.compare_and_swap(key, expected, new_value)

    def acquire_lock(
        self, resource_key: str, ttl_seconds: float = 30, timeout_seconds: float = 10
    ) -> Coroutine[Any, Any, int | None]:
        """Returns a fencing token, or None. Without a release it outlives its task by one TTL."""
        # Not async, because `wait_for` and `gather` would run it in a task that ends at once.
        return self._acquire(resource_key, ttl_seconds, timeout_seconds, asyncio.current_task())

    async def _acquire(self, name: str, ttl: float, timeout: float, caller: Any) -> int | None:
        request = _shared.node.lock(name, ttl=ttl, timeout=timeout)
        loop, release = asyncio.get_running_loop(), asyncio.Event()
        token: asyncio.Future[Any] = loop.create_future()

        def expire(_: object) -> None:
            loop.call_later(ttl, release.set)

        async def hold() -> bool:
            with contextlib.suppress(LockHeld, LockLost), contextlib.ExitStack() as later:
                async with request as lock:
                    _shared.locks[name, lock.token] = holder
                    later.callback(_shared.locks.pop, (name, lock.token))
                    caller.add_done_callback(expire)
                    later.callback(caller.remove_done_callback, expire)
                    settle(token, None if release.is_set() else lock.token)
                    await release.wait()
                return True
            return False

        holder = asyncio.create_task(hold())
        _shared.holders[holder] = release
        holder.add_done_callback(_shared.holders.pop)
        try:
            await asyncio.wait([token, holder], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            holder.cancel()
            raise
        return token.result() if token.done() else holder.result() or None

    async def release_lock(self, resource_key: str, lock_id: int) -> bool:
        """Returns False if the lock was lost in the meantime."""
        holder = _shared.locks.get((resource_key, lock_id))
        if holder is None:
            return False
        _shared.holders[holder].set()
        return await asyncio.shield(holder)


class HealthMonitor(_Manager):
    async def enable(self) -> None:
        await _shared.enable()

    def add_check(self, name: str, check: Callable[[], object], **settings: Any) -> None:
        """See `quorate.Node.add_check`. The check stays when the node restarts."""
        _shared.node.add_check(name, check, **settings)
        _shared.checks[name] = lambda node: node.add_check(name, check, **settings)

    async def get_overall_health(self) -> dict[str, Any]:
        health, info = _shared.node.health(), _shared.node.info()
        own = "healthy" if info.leader else "unhealthy"
        parts = {name: dataclasses.asdict(it) for name, it in health.components.items()}
        parts[info.node_id] = {"type": "node", "status": own, "detail": "", "critical": False}
        for part in parts.values():
            part.update(type=ComponentType(part["type"]), status=HealthStatus(part["status"]))
        return {
            "status": HealthStatus(health.status if info.leader and health.components else own),
            "healthy": sum(part["status"] == "healthy" for part in parts.values()),
            "total_components": len(parts),
            "components": parts,
        }
