"""What a node reports about itself and its cluster."""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

T = TypeVar("T")


@dataclass(frozen=True)
class Leader:
    """The Raft leader, and its cluster port."""

    node_id: str
    address: str
    port: int


@dataclass(frozen=True)
class Info:
    """The cluster as this node sees it."""

    node_id: str
    #: The `host:port` to which this node is bound.
    address: str
    #: None until the cluster exists.
    cluster_id: str | None
    leader: Leader | None
    #: The state of each known node, such as "ACTIVE" or "UNREACHABLE".
    nodes: Mapping[str, str]
    voters: int
    is_healthy: bool


@dataclass(frozen=True)
class Component:
    """The result of a health check, or another node."""

    type: str
    #: "healthy", "degraded", "unhealthy" or "unknown".
    status: str
    detail: str
    critical: bool


@dataclass(frozen=True)
class Health:
    """The overall status, and the components behind it."""

    status: str
    components: Mapping[str, Component]


@dataclass(frozen=True)
class Replication:
    """The replicas as the leader sees them."""

    mode: str
    consistency: str
    master_node: str
    lag_seconds: Mapping[str, float]


@dataclass(frozen=True)
class FailoverStatus:
    """Which node is the primary, or why none is."""

    #: Such as "NORMAL" or "FAILED_OVER".
    state: str
    primary_node: str | None
    secondary_nodes: tuple[str, ...]
    home_node: str | None
    is_primary: bool
    #: The primary's fencing token.
    epoch: int
    reason: str


@dataclass(frozen=True)
class Move:
    """A change of the primary."""

    previous: str | None
    to: str
    epoch: int
    reason: str


def build(kind: type[T], fields: Mapping[str, Any], **more: object) -> T:
    """Makes a dataclass from the fields that it has."""
    known = {**fields, **more}
    return kind(**{it.name: known[it.name] for it in dataclasses.fields(kind)})  # type: ignore[arg-type]
