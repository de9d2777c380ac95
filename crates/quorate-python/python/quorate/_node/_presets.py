"""Presets for the managers, which spell out what HA_PRESET implies."""

from collections.abc import Mapping
from typing import Any


class _Unset(str):
    """A default that programs can read, but that the node must not take for their choice."""


#: Multi-master writes use a level only if the user has set it.
DEFAULT_CONSISTENCY = _Unset("quorum")


class _Preset(dict[str, Any]):
    """Any other setting overrides a preset, on whichever side of `|` it stands."""

    def __ror__(self, other: Any) -> Any:
        if not isinstance(other, dict):
            return NotImplemented
        return {**self, **other, "HA_PRESET": self["HA_PRESET"]}


def _preset(name: str, min_nodes: int) -> dict[str, Any]:
    return _Preset(
        HA_PRESET=name,
        HA_STRATEGY="active_passive",
        HA_MIN_NODES=min_nodes,
        CLUSTER_ENABLED=True,
        FAILOVER_ENABLED=True,
        FAILOVER_MODE="automatic",
        FAILOVER_FAILURE_THRESHOLD=3,
        FAILOVER_RECOVERY_WAIT_TIME=60,
        REPLICATION_ENABLED=True,
        REPLICATION_MODE="master_slave",
        REPLICATION_CONSISTENCY=DEFAULT_CONSISTENCY,
        DISTRIBUTED_STATE_ENABLED=True,
        HEALTH_MONITOR_ENABLED=True,
        HEALTH_RECOVERY_ENABLED=True,
    )


PRESETS = {
    "simple_failover": _preset("simple_failover", min_nodes=2),
    "full_ha": _preset("full_ha", min_nodes=3),
    "distributed": _preset("distributed", min_nodes=3),
}


def implied_by(config: Mapping[str, Any]) -> dict[str, Any]:
    """What the preset that `config` names means beside its other settings."""
    implied = dict(_named_by(config))
    implied.pop("HA_STRATEGY", None)
    if implied and config.get("HA_STRATEGY") == "active_active":
        implied.update(FAILOVER_ENABLED=False, REPLICATION_MODE="multi_master")
    return implied


def without_implied(config: Mapping[str, Any]) -> dict[str, Any]:
    """The node expands HA_PRESET itself, and lets it yield to settings that would conflict."""
    implied = _named_by(config).items()

    def is_chosen(key: str, value: object) -> bool:
        if key == "REPLICATION_CONSISTENCY":
            return not isinstance(value, _Unset)
        return key == "HA_PRESET" or (key, value) not in implied

    return {key: value for key, value in config.items() if is_chosen(key, value)}


def _named_by(config: Mapping[str, Any]) -> dict[str, Any]:
    return PRESETS.get(str(config.get("HA_PRESET")), {})
