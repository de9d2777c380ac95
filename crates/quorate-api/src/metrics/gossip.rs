//! The membership part of `/metrics`: member states, round trips, loss, packets, suspicions.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate::status::NodeStatus;

use super::labels::{Peer, gossip_state};
use super::metric_set::metric_set;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct State {
    state: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct What {
    what: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Class {
    class: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Agreement {
    agrees: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Zone {
    zone: String,
}

type Float = Gauge<f64, std::sync::atomic::AtomicU64>;

metric_set! {
    pub(super) struct GossipMetrics {
        /// changes of members to a state, as seen by this node
        changes: Family<State, Counter> = "quorate_membership_changes",
        /// known nodes by gossip state, including this node
        nodes: Family<State, Gauge> = "quorate_membership_nodes",
        /// members in a zone; absent without zones
        zone_members: Family<Zone, Gauge> = "quorate_zone_members",
        /// voters in a zone; absent without zones
        zone_voters: Family<Zone, Gauge> = "quorate_zone_voters",
        /// factor by which this node extends its timeouts: 1 is healthy, 8 is the worst
        health: Gauge = "quorate_membership_health_multiplier",
        /// smoothed round-trip time to a member
        rtt: Family<Peer, Float> = "quorate_membership_rtt" in Seconds,
        /// time since the last packet from a member
        silence: Family<Peer, Float> = "quorate_membership_silence" in Seconds,
        /// gossip packets sent
        packets_sent: Counter = "quorate_membership_packets_sent",
        /// gossip packets received, including invalid ones
        packets_received: Counter = "quorate_membership_packets_received",
        /// bytes of gossip packets sent, without frames and headers, by purpose
        bytes_sent: Family<Class, Counter> = "quorate_membership_sent_bytes",
        /// packets received, by whether their sender knows the same members as this node
        views: Family<Agreement, Counter> = "quorate_membership_views",
        /// share of recent pings to a member without a response
        loss: Family<Peer, Float> = "quorate_membership_loss_ratio",
        /// time since a member became suspected; absent if it is not suspected
        suspected: Family<Peer, Float> = "quorate_membership_suspected" in Seconds,
        /// gossip events by kind
        events: Family<What, Counter> = "quorate_membership_events",
        /// packets and claims of other nodes that were refused, by reason
        refused: Family<What, Counter> = "quorate_membership_refused",
    }
}

impl GossipMetrics {
    /// Updates all metrics.
    pub(super) fn observe(&self, status: &NodeStatus, now: quorate_core::Instant) {
        let gossip = &status.gossip;
        let changes = &gossip.changes;
        for (state, count) in [
            ("alive", changes.alive),
            ("unreachable", changes.unreachable),
            ("dead", changes.dead),
            ("left", changes.left),
        ] {
            set(&self.changes.get_or_create(&State { state }), count);
        }
        for state in ["alive", "suspect", "dead", "left"] {
            let neighbours = status.neighbours.values();
            let count = neighbours.filter(|peer| gossip_state(peer.state) == state).count();
            self.nodes.get_or_create(&State { state }).set(count.try_into().unwrap_or(i64::MAX));
        }
        self.observe_zones(status);
        self.health.set(gossip.health_multiplier.into());
        self.rtt.clear();
        self.silence.clear();
        self.loss.clear();
        self.suspected.clear();
        // Gossip remembers removed nodes for a day. The metrics show only the nodes of the cluster.
        let nodes = status.nodes();
        for (id, neighbour) in status.neighbours.iter().filter(|(id, _)| nodes.contains_key(*id)) {
            let peer = Peer { node: id.to_string() };
            if let Some(rtt) = neighbour.rtt {
                self.rtt.get_or_create(&peer).set(rtt.as_secs_f64());
            }
            if let Some(at) = neighbour.heard_at {
                self.silence.get_or_create(&peer).set(now.since(at).as_secs_f64());
                self.loss.get_or_create(&peer).set(f64::from(neighbour.loss) / 1e6);
            }
            if let Some((at, _)) = neighbour.suspected {
                self.suspected.get_or_create(&peer).set(now.since(at).as_secs_f64());
            }
        }
        let counters = &gossip.counters;
        set(&self.packets_sent, counters.sent);
        set(&self.packets_received, counters.received);
        for (class, bytes) in [
            ("probe", counters.probe_bytes),
            ("gossip", counters.gossip_bytes),
            ("sync", counters.sync_bytes),
            ("join", counters.join_bytes),
        ] {
            set(&self.bytes_sent.get_or_create(&Class { class }), bytes);
        }
        for (agrees, packets) in [("yes", counters.views_equal), ("no", counters.views_differ)] {
            set(&self.views.get_or_create(&Agreement { agrees }), packets);
        }
        for (what, count) in [
            ("probes", counters.probes),
            ("probes_failed", counters.probes_failed),
            ("relayed", counters.relayed),
            ("by_stream", counters.by_stream),
            ("inquiries", counters.inquiries),
            ("inquiries_cleared", counters.inquiries_cleared),
            ("vetted", counters.vetted),
            ("accusations", counters.accusations),
            ("deaths", counters.deaths),
            ("refutations", counters.refutations),
            ("syncs", counters.syncs),
            ("stalls", counters.stalls),
        ] {
            set(&self.events.get_or_create(&What { what }), count);
        }
        for (what, count) in [
            ("other_version", counters.other_version),
            ("foreign_name", counters.foreign_name),
            ("foreign_cluster", counters.foreign_cluster),
            ("malformed", counters.malformed),
            ("twins", counters.twins),
            ("duplicate_id", counters.refused),
            ("over_limit", counters.over_limit),
            ("broadcasts", counters.broadcasts_dropped),
            ("no_room", counters.no_room),
        ] {
            set(&self.refused.get_or_create(&What { what }), count);
        }
    }

    fn observe_zones(&self, status: &NodeStatus) {
        let mut counts = BTreeMap::<&str, (i64, i64)>::new();
        for (id, member) in &status.committed_configuration().members {
            let Some(peer) = status.neighbours.get(id) else { continue };
            let (members, voters) = counts.entry(&peer.tags.zone).or_default();
            *members += 1;
            *voters += i64::from(member.kind.votes());
        }
        counts.remove("");
        self.zone_members.clear();
        self.zone_voters.clear();
        for (zone, (members, voters)) in counts {
            let zone = Zone { zone: zone.to_string() };
            self.zone_members.get_or_create(&zone).set(members);
            self.zone_voters.get_or_create(&zone).set(voters);
        }
    }
}

/// Sets a counter to the value of the membership machine, which never decreases.
fn set(counter: &Counter, value: u64) {
    counter.inner().store(value, Ordering::Relaxed);
}
