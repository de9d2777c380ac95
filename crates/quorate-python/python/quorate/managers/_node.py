"""The one node that the managers share."""

import asyncio
import contextlib
import os
import time
from collections.abc import Mapping
from typing import Any

from .._bridge._log import logger
from .._errors import ConfigError, Error, Failed
from .._jobs import Work
from .._node import Node, _presets, _settings
from .._node._checks import Check
from ._locks import ManagedLocks
from ._role import HANDOVER, ManagedRole, WorkingRole
from ._sigterm import Sigterm
from ._turns import Turns

#: How long `enable` waits for a leader, or for a primary.
PATIENCE = 10.0

#: If only the settings enable failover, `FailoverManager.enable` has this long to name the role.
_ROLE_DELAY = 1.0

#: How long SIGTERM waits for the release of the role, after the program has had its time.
_RELEASE_WITHIN = 5.0
_POLL = 0.02

#: After this long without a leader, a terminated primary assumes that the other nodes have stopped too.
_ELECTION_WITHIN = 3.0

_FAILOVER_SETTINGS = (
    "FAILOVER_ROLE",
    "FAILOVER_MODE",
    "FAILOVER_FAILURE_THRESHOLD",
    "FAILOVER_HEALTH_CHECK_INTERVAL",
    "FAILOVER_RECOVERY_WAIT_TIME",
)

_DEFAULTS = {
    "CLUSTER_ADDRESS": "127.0.0.1",
    "FAILOVER_MODE": "automatic",
    "REPLICATION_CONSISTENCY": _presets.DEFAULT_CONSISTENCY,
}


class ManagedNode:
    """Starts the node at the first `enable`, and applies the settings of later ones to it."""

    def __init__(self) -> None:
        #: The settings of `configure`, which replace the environment.
        self._configured: dict[str, Any] | None = None
        #: The settings of the `enable` calls so far.
        self._enabled: dict[str, Any] = {}
        self._running: Node | None = None
        self._checks: dict[str, Check] = {}
        self._role: ManagedRole | WorkingRole | None = None
        #: Whether `as_primary` decides when this process competes for the role.
        self._has_work = False
        self._sigterm = Sigterm(self._hand_over)
        self._has_served_data = False
        self._loop: asyncio.AbstractEventLoop | None = None
        self._changing = Turns()
        self._warned: set[str] = set()
        self.locks = ManagedLocks()

    @property
    def node(self) -> Node:
        if self._running is None:
            raise Failed("no manager is enabled: await enable() first")
        return self._running

    @property
    def data_node(self) -> Node:
        """The node, for a call that depends on its data directory."""
        node = self.node
        self._has_served_data = True
        return node

    @property
    def is_primary(self) -> bool:
        return self._role is not None and self._role.is_primary

    def user_config(self) -> dict[str, Any]:
        given = _settings.from_environment() if self._configured is None else self._configured
        return _DEFAULTS | _presets.implied_by(given) | given

    def configure(self, config: Mapping[str, Any]) -> None:
        _settings.variables(config)
        self._configured = dict(config)

    def add_check(self, check: Check) -> None:
        self.node._start_check(check)
        self._checks[check.name] = check

    async def enable(
        self, default_id: str | None = None, omits_seeds: bool = False, **settings: object
    ) -> None:
        """Applies the settings that aren't None, and waits for a leader.

        `default_id` names the node if this call starts it, and no setting does. With `omits_seeds`,
        the program asks for a standalone cluster, unless the settings have a list of seeds.
        """
        given = {key: value for key, value in settings.items() if value is not None}
        # A change that was cancelled halfway could leave failover stopped.
        await asyncio.shield(self._enable(given, default_id, omits_seeds))

    async def as_primary(self, work: Work) -> None:
        """Offers `work` again whenever new settings have ended the offer."""
        self.node.as_primary(work)  # Checks the function.
        if self._has_work:
            raise Failed("as_primary is already running in this process: call it only once")
        self._has_work = True
        try:
            while role := await self._offer_work(work):
                await role.ended()
        finally:
            self._has_work = False
            if isinstance(self._role, WorkingRole):
                self._role = None

    async def _offer_work(self, work: Work) -> WorkingRole | None:
        async with self._changing.take():
            if self._sigterm.has_arrived:
                await asyncio.Event().wait()  # The process is about to end.
            if self._running is None or self._running._open_node().is_stopping():
                return None
            earlier = self._role
            role = self._role = WorkingRole(self._running.as_primary(work))
            if earlier:
                earlier.wind_down()
            self._sigterm.install()
            return role

    def _hand_over(self) -> None:
        """Gives up the role, and blocks until the others can take it."""
        node, role = self._running, self._role
        if node is None or role is None:
            return
        election = _ELECTION_WITHIN if role.is_working else 0
        role.wind_down()
        end = time.monotonic() + HANDOVER + _RELEASE_WITHIN
        while time.monotonic() < end and (role.is_working or _awaits_release(node, election)):
            time.sleep(_POLL)

    async def shutdown(self) -> None:
        await asyncio.shield(self._shut_down())

    async def _shut_down(self) -> None:
        async with self._changing.take():
            self._enter_loop()
            await self._stop()
            self._enabled = {}
            self._warned.clear()

    async def _enable(
        self, settings: dict[str, Any], default_id: str | None, omits_seeds: bool
    ) -> None:
        async with self._changing.take():
            self._enter_loop()
            config = self.user_config()
            if default_id and self._running is None and "CLUSTER_NODE_ID" not in config:
                settings["CLUSTER_NODE_ID"] = default_id
            is_standalone = omits_seeds and not _settings.names_seeds(config)
            await self._apply(_build(config, self._enabled | settings, is_standalone))
            self._enabled |= settings
            if "FAILOVER_ENABLED" in self._enabled or "FAILOVER_ROLE" in config:
                self._offer_role(delay=0)
        await self._wait_until_ready()
        async with self._changing.take():
            if self._running:
                self._offer_role(_ROLE_DELAY)
                self._warn_of_surprises()

    async def _apply(self, wanted: Node) -> None:
        if self._running is None:
            await self._start(wanted)
        elif fixed := _changes_that_need_a_restart(self._running, wanted):
            self._check_restart(wanted, fixed)
            logger.warning("restarting the node, because %s has changed", fixed)
            await self._stop()
            await self._start(wanted)
        else:
            # Even equal options can differ in whether the user has set them.
            await self._reconfigure(wanted)

    async def _wait_until_ready(self) -> None:
        node = self.node
        try:
            await node.ready(PATIENCE)
        except Failed as why:
            async with self._changing.take():
                if node is not self._running:
                    return  # Another call has restarted it or shut it down.
                if node._open_node().is_stopping():
                    raise
            advice = "" if node.info().leader else ". Are a majority of CLUSTER_SEED_NODES running?"
            if node.options["cluster.join"] and node.info().cluster_id is None:
                advice = ". If no cluster exists, start all nodes and run `quoratectl init`"
            logger.warning("%s%s", why, advice)

    def _offer_role(self, delay: float) -> None:
        if self._role is None and not self._has_work and self.node.options["failover.enabled"]:
            self._role = ManagedRole(self.node._open_node(), delay, lambda: self._loop)
            self._sigterm.install()

    def _enter_loop(self) -> None:
        """Each test of a test suite may have an event loop of its own."""
        loop = asyncio.get_running_loop()
        if self._loop is None or self._loop is not loop and not self._loop.is_running():
            self._loop = loop
            self._sigterm.keep_waking()
            if self._running:
                self._start_checks()

    async def _start(self, node: Node) -> None:
        self._running = await node
        logger.info("the node keeps its data in %s", node.options["node.data_dir"])
        if os.getpid() == 1:
            self._sigterm.install()  # The kernel would ignore SIGTERM.
        self._start_checks()

    async def _reconfigure(self, wanted: Node) -> None:
        before = self.node.options
        await self.node._adopt_options(wanted)
        after = self.node.options
        if any(name.startswith("failover.") for name in _changed(before, after)):
            self._role = None
        if before["health.enabled"] is False and after["health.enabled"] is not False:
            self._start_checks()

    def _start_checks(self) -> None:
        for check in self._checks.values():
            self.node._start_check(check)

    def _check_restart(self, wanted: Node, changes: str) -> None:
        if self.locks.is_any_held:
            raise ConfigError(f"a new {changes} restarts the node: release its locks first")
        if not self.node.options["cluster.seeds"] and wanted.options["cluster.seeds"]:
            raise ConfigError(
                "this node has formed a cluster alone, and can't join another: set "
                "CLUSTER_SEED_NODES before the first enable(), and use an empty data directory"
            )
        directory = self.node.options["node.data_dir"]
        has_data = self._has_served_data or self.node.options["cluster.seeds"]
        if has_data and wanted.options["node.data_dir"] != directory:
            raise ConfigError(
                f"these settings would leave the data in {directory} behind: set them before the "
                "first enable(), or set CLUSTER_DATA_DIR"
            )

    async def _stop(self) -> None:
        await self.locks.release_all()
        node = self._running
        try:
            if node:
                await node.close()
        finally:
            self._running = None
            self._role = None
            self._has_served_data = False
            self._sigterm.uninstall()

    def _warn_of_surprises(self) -> None:
        options = self.node.options
        nodes = len(self.node.info().nodes)
        is_pair = nodes == 2 or nodes == 1 and options["ha.preset"] == "simple_failover"
        if is_pair and options["failover.enabled"]:
            self._warn_once(
                "one of two nodes is no majority, so it may not take over after a crash: add a "
                "third node, or a witness (QUORATE__CLUSTER__WITNESS=true python -m quorate)"
            )
        if options["replication.mode"] == "multi_master":
            self._warn_once(
                "multi_master applies to ReplicationManager.merged, which stays writable during a "
                "partition unless you choose the consistency quorum or strong. The keys of "
                "DistributedStateManager stay where they are: they need a majority, and are "
                "linearizable unless their consistency is eventual"
            )
        if self.user_config().get("REPLICATION_ENABLED") is False and options["cluster.seeds"]:
            self._warn_once(
                "REPLICATION_ENABLED=false has no effect, because the nodes of a cluster always "
                "replicate: remove CLUSTER_SEED_NODES to run alone"
            )

    def _warn_once(self, text: str) -> None:
        if text not in self._warned:
            self._warned.add(text)
            logger.warning("%s", text)


def _awaits_release(node: Node, election: float) -> bool:
    """Whether this node may still hold the role, and can release it after at most `election`."""
    try:
        native = node._open_node()
        if (native.leaderless_for() or 0) > election:
            return False
        with contextlib.suppress(Error):
            return bool(native.holds_role().wait())
        return not native.is_stopping()
    except Error:
        return False  # The node is closed.


def _build(given: dict[str, Any], enabled: dict[str, Any], is_standalone: bool) -> Node:
    """A node that has not started. It doesn't warn of settings that a later call will use."""
    config = _settings.WithDefaults(_presets.without_implied(given) | enabled, is_standalone)
    # As an option, so that an argument of `enable` never counts as implied by the preset.
    preset = {"ha.preset": config.pop("HA_PRESET", None)}
    options = Node(config=config, options=preset, failover=False).options
    if not options["failover.enabled"]:
        for key in _FAILOVER_SETTINGS:
            config.pop(key, None)
    if options["health.enabled"]:
        config.pop("HEALTH_MONITOR_ENABLED", None)
    # Nothing cancels the code under a manager's lock or role, so a stall must not end them.
    return Node(config=config, options=preset, failover=False, max_stall=None)


def _changed(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    return [name for name in after if before[name] != after[name]]


def _changes_that_need_a_restart(running: Node, wanted: Node) -> str:
    def is_applied_live(name: str) -> bool:
        if name == "health.enabled":
            return wanted.options[name] is not False
        return name.startswith(("failover.", "replication.mode", "replication.consistency"))

    # The options hide the value of a secret.
    secrets = running._config.changed_secrets(wanted._config)
    changed = dict.fromkeys(_changed(running.options, wanted.options) + secrets)
    return ", ".join(name for name in changed if not is_applied_live(name))
