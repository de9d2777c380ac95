//! This node: its identity, its view of the cluster, its timers, and the packets that it sends.
//!
//! Every packet carries membership updates (SWIM's piggybacked dissemination).

pub(crate) mod broadcast_queue;
pub(crate) mod dns_cache;
pub(crate) mod local_health;
mod piggyback;
pub(crate) mod reprobe_queue;
pub(crate) mod timers;
pub(crate) mod update_queue;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{ClusterId, Instant, NodeId, Outbox, Rng, mutant};

use crate::config::Config;
use crate::counters::Counters;
use crate::io::{Channel, Event, Output};
use crate::node::broadcast_queue::Broadcasts;
use crate::node::dns_cache::Names;
use crate::node::local_health::Health;
use crate::node::reprobe_queue::Reprobes;
use crate::node::timers::{Timer, Timers};
use crate::node::update_queue::Dissemination;
use crate::view::View;
use crate::view::change_events::{Before, events};
use crate::view::probe_order::LivePeers;
use crate::wire::hash::cluster_hash_of;
use crate::wire::packet::{Body, Packet};
use crate::wire::protocol_version::Protocol;
use crate::wire::tags::Tags;
use crate::wire::update::{Incarnation, Info, State, Update};

/// Where a packet goes to or came from.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Route {
    pub(crate) address: SocketAddr,
    pub(crate) channel: Channel,
}

/// The state that all parts of the protocol use. Each part receives it as an argument.
#[derive(Debug)]
pub(crate) struct Node {
    config: Config,
    own: Identity,
    /// The time of the current input.
    now: Instant,
    /// The outputs of the current input.
    out: Outbox<Output>,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers,
    /// Invariant: contains this node.
    pub(crate) view: View,
    /// Invariant: the live members except this node.
    pub(crate) live_peers: LivePeers,
    pub(crate) reprobes: Reprobes,
    pub(crate) names: Names,
    pub(crate) health: Health,
    pub(crate) dissemination: Dissemination,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) counters: Counters,
}

/// This node's identity, as its packets state it.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) me: NodeId,
    /// The hash by which a ping names this node.
    pub(crate) hash: u32,
    /// A random number per process.
    pub(crate) instance: u64,
    /// The hash of the cluster's name.
    pub(crate) name: u32,
    /// The hash of the cluster ID; `NO_CLUSTER` while the node has no cluster.
    pub(crate) cluster: u32,
    /// The digest of the seed list; `NO_SEEDS` if it is empty.
    pub(crate) seeds: u64,
    /// Invariant: equals the incarnation of this node in its view.
    pub(crate) incarnation: Incarnation,
    /// Whether this node has left the cluster, and has not joined again. Invariant: equals the state in its view.
    pub(crate) is_leaving: bool,
}

impl Node {
    pub(crate) fn new(own: Identity, config: Config, tags: Tags, rng: Rng, now: Instant) -> Self {
        let names_max = config.members_max.saturating_mul(2);
        let names = Names::new(config.resolve_every, config.announce_min, names_max);
        let incarnation = own.incarnation;
        let mut node = Self {
            config,
            own,
            now,
            out: Outbox::new(),
            rng,
            timers: Timers::default(),
            view: View::new(),
            live_peers: LivePeers::default(),
            reprobes: Reprobes::default(),
            names,
            health: Health::new(),
            dissemination: Dissemination::default(),
            broadcasts: Broadcasts::default(),
            counters: Counters::default(),
        };
        node.store_own(State::Alive, incarnation, Tags { version: 0, ..tags });
        node
    }

    /// Begins an input at `now`. Its outputs go to `out` until [`Self::end`].
    pub(crate) const fn begin(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.now = now;
        std::mem::swap(&mut self.out, out);
    }

    pub(crate) fn end(&mut self, out: &mut Outbox<Output>) {
        std::mem::swap(&mut self.out, out);
        self.view.assert_invariants(self.own.is_leaving);
    }

    pub(crate) const fn now(&self) -> Instant {
        self.now
    }

    pub(crate) const fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) const fn own(&self) -> &Identity {
        &self.own
    }

    pub(crate) fn report(&mut self, event: Event) {
        self.out.push(Output::Event(event));
    }

    /// A random sequence number.
    pub(crate) const fn seq(&mut self) -> u32 {
        self.rng.next_u64() as u32
    }

    /// `wait` with a random deviation of up to a quarter, so that nodes do not synchronise.
    pub(crate) fn jittered(&mut self, wait: Duration) -> Duration {
        self.rng.duration(wait * 3 / 4, wait * 5 / 4)
    }

    /// Sets `timer` to `wait` from now, replacing its earlier time.
    pub(crate) fn set_timer(&mut self, timer: Timer, wait: Duration) {
        self.timers.set(timer, self.now + wait);
    }

    // This node's own entry.

    /// This node's own address, tags and incarnation.
    pub(crate) fn info(&self) -> &Info {
        &self.view.get(&self.own.me).expect("`new` adds this node, and it is never removed").info
    }

    pub(crate) fn is_foreign(&self, theirs: ClusterId) -> bool {
        let ours = self.info().tags.cluster;
        ours != ClusterId::NONE && theirs != ClusterId::NONE && ours != theirs
    }

    /// Replaces this node's own entry and gossips it. A new incarnation supersedes all older
    /// updates.
    pub(crate) fn publish(&mut self, state: State, incarnation: Incarnation, tags: Tags) {
        debug_assert!(incarnation >= self.own.incarnation, "the others would ignore an older one");
        self.store_own(state, incarnation, tags);
        self.queue_update(&self.own.me.clone());
    }

    fn store_own(&mut self, state: State, incarnation: Incarnation, tags: Tags) {
        self.own.incarnation = incarnation;
        self.own.cluster = cluster_hash_of(tags.cluster);
        self.own.is_leaving = state == State::Left;
        let address = self.config.address.clone();
        let protocol = Protocol::SUPPORTED;
        let info = Arc::new(Info { incarnation, address, tags, protocol });
        let id = self.own.me.clone();
        self.view.store(self.now, Update { id, state, gone_secs: 0, accusation: None, info });
    }

    // Other members.

    /// Up to `count` random members that this node reaches, without `except`.
    pub(crate) fn sample(&mut self, count: usize, except: Option<&NodeId>) -> Vec<NodeId> {
        let view = &self.view;
        let wanted = |id: &NodeId| Some(id) != except && view.is_reachable(id);
        self.live_peers.sample(count, &mut self.rng, wanted)
    }

    /// Removes a member from the view and cancels its timers.
    pub(crate) fn forget(&mut self, id: &NodeId) {
        self.live_peers.remove(&mut self.view, id);
        self.view.remove(id);
        self.broadcasts.forget(id);
        self.dissemination.remove(id);
        self.timers.cancel(&Timer::Collect(id.clone()));
        self.timers.cancel(&Timer::Suspicion(id.clone()));
    }

    /// Records that this node reaches `id`.
    pub(crate) fn mark_reachable(&mut self, id: &NodeId) {
        let Some(peer) = self.view.get_mut(id) else { return };
        if peer.failed_at().is_none() {
            // The state doesn't change, so there is nothing to report.
            peer.recover();
            return;
        }
        let before = Before::of(peer);
        peer.recover();
        self.report_changes(id, Some(&before));
    }

    /// Records that this node cannot reach `id`.
    pub(crate) fn mark_unreachable(&mut self, id: &NodeId) {
        let Some(peer) = self.view.get_mut(id).filter(|peer| peer.failed_at().is_none()) else {
            return;
        };
        let before = Before::of(peer);
        peer.fail(self.now);
        self.reprobes.add(id);
        self.report_changes(id, Some(&before));
    }

    /// Reports the changes of a member other than this node.
    pub(crate) fn report_changes(&mut self, id: &NodeId, before: Option<&Before>) {
        let Some(peer) = self.view.get_mut(id) else { return };
        if before.is_none_or(|before| before.local_state != peer.local_state()) {
            peer.since = self.now;
        }
        self.out.extend(events(id, before, peer).into_iter().map(Output::Event));
    }

    /// Whether `id` may be informed about its own state again.
    pub(crate) fn may_notify(&mut self, id: &NodeId) -> bool {
        let pause = self.config.probe_timeout;
        self.view.get_mut(id).is_some_and(|peer| peer.may_notify(self.now, pause))
    }

    /// Whether no packet arrived for two probe intervals.
    pub(crate) fn is_isolated(&self) -> bool {
        self.health.is_isolated(self.now, self.config.probe_interval * 2)
            && !mutant!("deaf-node-accuses")
    }

    /// Whether there is at most one other member. This node then cannot distinguish the other
    /// member's failure from its own isolation.
    pub(crate) fn is_pair(&self) -> bool {
        self.view.live() <= 2
    }

    // Packets.

    /// Queues the newest update about `id` for dissemination.
    pub(crate) fn queue_update(&mut self, id: &NodeId) {
        self.dissemination.push(id);
        self.timers.gossip_by(self.now + self.config.gossip_interval);
    }

    /// An address of `host`; `turn` selects among several. Requests a lookup if the last one is too
    /// old.
    pub(crate) fn find_address(&mut self, host: &str, turn: usize) -> Option<SocketAddr> {
        self.names.find(self.now, host, turn, &mut self.out)
    }

    /// Requests the addresses of `name`. Returns the pause until the next request.
    pub(crate) fn resolve(&mut self, name: &str) -> Duration {
        self.names.ask(self.now, name, &mut self.out);
        self.names.pause(name)
    }

    /// The member's address and the channel on which it is reached.
    pub(crate) fn route_to(&mut self, id: &NodeId, turn: usize) -> Option<Route> {
        let peer = self.view.get(id)?;
        let channel = if peer.by_stream { Channel::Stream } else { Channel::Datagram };
        let address = match peer.socket_addr {
            Some(address) => address,
            None => self.names.find(self.now, &peer.info.address, turn, &mut self.out)?,
        };
        Some(Route { address, channel })
    }

    /// Pings a member at its advertised address; `turn` selects among several addresses. A
    /// suspicion about the member is attached, so that the member can refute it at once.
    pub(crate) fn ping(&mut self, seq: u32, target: &NodeId, turn: usize) -> Option<SocketAddr> {
        let route = self.route_to(target, turn)?;
        let accused = self.view.get(target).is_some_and(|peer| peer.state != State::Alive);
        let mut first = Vec::new();
        if self.own.is_leaving {
            first.push(self.own.me.clone());
        }
        if accused {
            first.push(target.clone());
        }
        self.send(route, Body::ping(seq, target), &first);
        Some(route.address)
    }

    /// Asks the node at `to` to let this node join.
    pub(crate) fn announce(&mut self, to: Route, seq: u32) {
        let Identity { instance, seeds, .. } = self.own;
        let cluster = self.info().tags.cluster;
        let body = Body::Announce { seq, instance, seeds, cluster };
        let me = self.own.me.clone();
        self.send(to, body, &[me]);
    }

    /// Answers announce `seq`, with the updates about this node and `first`.
    pub(crate) fn welcome(&mut self, to: Route, seq: u32, mut first: Vec<NodeId>) {
        first.insert(0, self.own.me.clone());
        first.dedup();
        let seeds = self.own.seeds;
        let cluster = self.info().tags.cluster;
        self.send(to, Body::Welcome { seq, seeds, cluster }, &first);
    }

    /// Answers announce `seq`: another process at `holder` has the newcomer's ID.
    pub(crate) fn refuse(&mut self, to: Route, seq: u32, holder: String) {
        self.counters.refused += 1;
        self.emit(to, self.packet(Body::Refused { seq, holder }));
    }

    pub(crate) fn emit(&mut self, to: Route, packet: Packet) {
        debug_assert!(packet.updates.len() <= 250, "the count is encoded in one byte");
        if to.channel == Channel::Stream {
            if !self.config.streams {
                return;
            }
            self.counters.by_stream += 1;
        }
        self.counters.sends(packet.body.class(), packet.bytes() as u64);
        self.out.push(Output::Send { to: to.address, over: to.channel, packet });
    }
}
