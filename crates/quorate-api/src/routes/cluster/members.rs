//! `/v1/members`: the members of the cluster, and the gossip state of each member.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use quorate::parts::DiskId;
use quorate::status::PeerStatus;
use quorate_core::{BootClock, Clock as _, Instant, millis};
use quorate_machine::GossipStatus;
use serde::Serialize;

use super::member_fields::{kind, split_address};
use crate::app::App;
use crate::http::meta::{api_address, ok};
use crate::metrics::labels::gossip_state;

#[derive(Debug, Serialize)]
struct MembersBody {
    members: Vec<MemberBody>,
    gossip: OwnGossipBody,
}

#[derive(Debug, Serialize)]
struct MemberBody {
    node_id: String,
    address: String,
    port: u16,
    api_address: Option<String>,
    state: String,
    kind: Option<&'static str>,
    priority: Option<u8>,
    zone: Option<String>,
    /// The disk with which the member belongs to the cluster. Votes from another disk do not count.
    disk: Option<String>,
    health: Option<&'static str>,
    tags: BTreeMap<String, String>,
    last_seen_ms: Option<u64>,
    gossip: Option<GossipBody>,
}

/// The state of a member in the gossip of this node.
#[derive(Debug, Serialize)]
struct GossipBody {
    state: &'static str,
    since_ms: u64,
    boot_epoch: u64,
    counter: u64,
    rtt_ms: Option<f64>,
    /// Estimated from the network coordinates of both nodes.
    rtt_expected_ms: Option<f64>,
    /// The share of recent pings without a response.
    loss: f64,
    /// How long this node has been unable to reach the member.
    unreached_ms: Option<u64>,
    /// How long the member has been suspected in the cluster.
    suspected_ms: Option<u64>,
    /// Whether enough other members have confirmed the suspicion.
    corroborated: bool,
    /// Whether the member is reachable only by TCP, not by UDP.
    by_stream: bool,
}

impl GossipBody {
    fn of(neighbour: &PeerStatus, now: Instant) -> Self {
        Self {
            state: gossip_state(neighbour.state),
            since_ms: millis(now.since(neighbour.since)),
            boot_epoch: neighbour.incarnation.boot.0,
            counter: neighbour.incarnation.counter,
            rtt_ms: neighbour.rtt.map(|rtt| rtt.as_secs_f64() * 1e3),
            rtt_expected_ms: neighbour.rtt_expected.map(|rtt| rtt.as_secs_f64() * 1e3),
            loss: f64::from(neighbour.loss) / 1e6,
            unreached_ms: neighbour.failed_at.map(|at| millis(now.since(at))),
            suspected_ms: neighbour.suspected.map(|(at, _)| millis(now.since(at))),
            corroborated: neighbour.suspected.is_some_and(|(_, corroborated)| corroborated),
            by_stream: neighbour.by_stream,
        }
    }
}

/// The gossip of this node itself.
#[derive(Debug, Serialize)]
struct OwnGossipBody {
    /// Two nodes have the same hash if they know the same live members in the same incarnations.
    view_hash: String,
    /// Lifeguard's local health multiplier: 1 is healthy, 8 is the worst.
    health_multiplier: u32,
    live: usize,
    /// How long a member is suspected before it is declared dead.
    suspicion_ms: u64,
    /// Received packets with the same `view_hash` as this node, and with another one.
    views_equal: u64,
    views_differ: u64,
    sent_bytes: BytesBody,
}

/// Bytes sent since the start, without frames and headers.
#[derive(Debug, Serialize)]
struct BytesBody {
    probe: u64,
    gossip: u64,
    sync: u64,
    join: u64,
}

impl From<GossipStatus> for OwnGossipBody {
    fn from(status: GossipStatus) -> Self {
        Self {
            view_hash: format!("{:016x}", status.view_hash),
            health_multiplier: status.health_multiplier,
            live: status.live,
            suspicion_ms: millis(status.suspicion),
            views_equal: status.counters.views_equal,
            views_differ: status.counters.views_differ,
            sent_bytes: BytesBody {
                probe: status.counters.probe_bytes,
                gossip: status.counters.gossip_bytes,
                sync: status.counters.sync_bytes,
                join: status.counters.join_bytes,
            },
        }
    }
}

/// `GET /v1/members`
pub(crate) async fn members(State(app): State<App>) -> Response {
    let status = app.node.status();
    let now = BootClock.now();
    let members = status.nodes().into_iter().map(|(id, state)| {
        let neighbour = status.neighbours.get(&id);
        let member = status.configuration.member(&id);
        let committed = status.committed_configuration();
        // Gossip has the current address of a node. The log has the address at which it joined.
        let address = neighbour.map(|n| &n.address).or_else(|| member.map(|m| &m.address));
        let (address, port) = split_address(address.map_or("", String::as_str));
        let tags = neighbour.map(|n| &n.tags);
        let is_this_node = id == status.node;
        MemberBody {
            address,
            port,
            api_address: api_address(&app, &id),
            state: state.to_string(),
            kind: committed.kind(&id).map(kind),
            // A member's priority comes from the log, not from the configuration of its node.
            priority: committed
                .member(&id)
                .map(|m| m.priority)
                .or_else(|| tags.map(|tags| tags.priority)),
            zone: tags.map(|tags| tags.zone.clone()).filter(|zone| !zone.is_empty()),
            disk: committed
                .disk(&id)
                .filter(|disk| *disk != DiskId::NONE)
                .map(|disk| disk.to_string()),
            health: None,
            tags: tags.map_or_default(|tags| tags.extra.clone()),
            last_seen_ms: if is_this_node {
                Some(0)
            } else {
                neighbour.and_then(|n| n.heard_at).map(|at| millis(now.since(at)))
            },
            gossip: neighbour.map(|neighbour| GossipBody::of(neighbour, now)),
            node_id: id.to_string(),
        }
    });
    let members = members.collect();
    ok(&app, MembersBody { members, gossip: status.gossip.into() })
}
