//! The seed list: contacts the seeds for as long as the node runs, and records which node answered at
//! each address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{Instant, NodeId};

use crate::io::Channel;
use crate::node::dns_cache::Names;
use crate::node::timers::Timer;
use crate::node::{Node, Route};
use crate::wire::hash::text_hash;
use crate::wire::packet::Body;

/// An address of the seed list, or a name without an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seed {
    /// The entry in the configured list.
    pub name: String,
    /// The address; `None` if the name was never resolved.
    pub address: Option<SocketAddr>,
    /// The node that answered there recently; may be this node itself.
    pub node: Option<NodeId>,
}

/// The state of one seed address.
#[derive(Debug)]
struct SeedAddress {
    /// The entry in the configured list; the first one if several resolve to this address.
    name: String,
    /// The sequence number of the last request, if it is unanswered.
    seq: Option<u32>,
    /// The number of requests so far.
    asked: u32,
    /// The node that answered last, and when.
    answered: Option<(NodeId, Instant)>,
    /// The pause before the next announce while the seed is silent.
    wait: Duration,
    /// When a node of another cluster last sent a packet from this address.
    foreign_at: Option<Instant>,
}

impl SeedAddress {
    /// The node that answered less than `window` ago.
    fn answered(&self, now: Instant, window: Duration) -> Option<&NodeId> {
        self.answered.as_ref().filter(|(_, at)| now.since(*at) < window).map(|(id, _)| id)
    }
}

/// All seed addresses, without duplicates.
#[derive(Debug)]
pub(crate) struct SeedList {
    names: Vec<String>,
    /// Whether any request may be unanswered.
    waits: bool,
    addresses: BTreeMap<SocketAddr, SeedAddress>,
}

impl SeedList {
    pub(crate) fn new(seeds: &[String]) -> Self {
        let mut names = seeds.to_vec();
        names.sort_unstable();
        names.dedup();
        Self { names, waits: false, addresses: BTreeMap::new() }
    }

    /// An order-independent digest of the names; zero if the list is empty.
    pub(crate) fn digest(&self) -> u64 {
        self.names.iter().fold(0, |sum, name| sum.wrapping_add(text_hash(name)))
    }

    /// Forgets all responses, and contacts every seed.
    pub(crate) fn start(&mut self, node: &mut Node) {
        for name in self.names.iter().filter(|name| name.parse::<SocketAddr>().is_err()) {
            node.set_timer(Timer::Name(name.clone()), Duration::ZERO);
        }
        self.addresses.clear();
        self.refresh(node);
    }

    /// Applies the current addresses of all names.
    pub(crate) fn refresh(&mut self, node: &mut Node) {
        let mut wanted = BTreeMap::new();
        for name in &self.names {
            for address in node.names.addresses(name) {
                wanted.entry(address).or_insert(name);
            }
        }
        self.addresses.retain(|address, _| {
            let keeps = wanted.contains_key(address);
            if !keeps {
                node.timers.cancel(&Timer::Seed(*address));
            }
            keeps
        });
        for (address, name) in wanted {
            self.addresses.entry(address).or_insert_with(|| {
                node.set_timer(Timer::Seed(address), Duration::ZERO);
                let name = name.clone();
                let wait = node.config().announce_min;
                SeedAddress { name, seq: None, asked: 0, answered: None, wait, foreign_at: None }
            });
        }
    }

    /// Contacts the seed at `address`, unless it answered recently.
    pub(crate) fn check(&mut self, address: SocketAddr, node: &mut Node) {
        let now = node.now();
        let every = check_interval(node);
        let seq = node.seq();
        let Some(seed) = self.addresses.get_mut(&address) else { return };
        if seed.answered(now, every / 2).is_some() {
            node.set_timer(Timer::Seed(address), every / 2);
            return;
        }
        seed.seq = Some(seq);
        seed.asked = seed.asked.wrapping_add(1);
        self.waits = true;
        let to = Route { address, channel: node.config().channel_for(seed.asked) };
        let responder = seed.answered(now, every * MISSED_CHECKS_MAX).cloned();
        let wait = if responder.is_some() {
            every / 2
        } else {
            seed.answered = None;
            let next = (seed.wait * 2).min(node.config().announce_max);
            std::mem::replace(&mut seed.wait, next)
        };
        let wait = node.jittered(wait);
        node.set_timer(Timer::Seed(address), wait);
        match responder {
            Some(target) if node.view.is_live(&target) && target != node.own().me => {
                node.send(to, Body::ping(seq, &target), &[]);
            }
            _ => node.announce(to, seq),
        }
    }

    /// The address to which request `seq` was sent. O(addresses); O(1) if no request is unanswered.
    pub(crate) fn address_of(&self, seq: u32) -> Option<SocketAddr> {
        if !self.waits {
            return None;
        }
        self.addresses.iter().find(|(_, seed)| seed.seq == Some(seq)).map(|(address, _)| *address)
    }

    /// Handles the response of `id` to request `seq`. A node that counts as a seed may take part in
    /// creating a cluster. A misrouted datagram must therefore not count: the response must come from
    /// the requested address, or from a node that advertises this address. A response over TCP
    /// always comes from the requested address.
    pub(crate) fn answered(&mut self, seq: u32, id: &NodeId, from: Route, node: &mut Node) {
        let Some(address) = self.address_of(seq) else { return };
        if from.channel == Channel::Stream
            || from.address == address
            || advertises(id, address, node)
        {
            self.answered_at(address, id, node);
        }
    }

    /// `id` answered at `address`, which may be the address of a seed.
    pub(crate) fn answered_at(&mut self, address: SocketAddr, id: &NodeId, node: &mut Node) {
        let Some(seed) = self.addresses.get_mut(&address) else { return };
        seed.answered = Some((id.clone(), node.now()));
        seed.wait = node.config().announce_min;
        seed.foreign_at = None;
        if seed.seq.take().is_some() {
            self.waits = self.addresses.values().any(|seed| seed.seq.is_some());
        }
        node.set_timer(Timer::Seed(address), check_interval(node));
    }

    /// A node of another cluster sent a packet from `address`, which may be the address of a seed.
    pub(crate) fn foreign_at(&mut self, address: SocketAddr, now: Instant) {
        if let Some(seed) = self.addresses.get_mut(&address) {
            seed.foreign_at = Some(now);
        }
    }

    /// The addresses at which a node of another cluster has answered recently.
    pub(crate) fn foreign(&self, now: Instant) -> impl Iterator<Item = SocketAddr> {
        let is_foreign =
            move |seed: &SeedAddress| seed.foreign_at.is_some_and(|at| now.since(at) < FOREIGN_FOR);
        self.addresses.iter().filter(move |(_, seed)| is_foreign(seed)).map(|(address, _)| *address)
    }

    /// Whether the seed list of `id`, with the digest `theirs`, differs from this one in a way that
    /// an operator should correct.
    pub(crate) fn differs(&self, id: &NodeId, from: SocketAddr, theirs: u64, node: &Node) -> bool {
        let ours = node.own().seeds;
        // While a seed has no address, it is unknown which nodes the list contains.
        let awaits_addresses =
            || self.names.iter().any(|name| node.names.addresses(name).is_empty());
        theirs != ours
            && theirs != NO_SEEDS
            && ours != NO_SEEDS
            && !awaits_addresses()
            && !self.omits_only_own(id, from, node)
    }

    /// Whether the list contains `id`, but not this node. Each node may list all others, as two
    /// regions do. They still create one cluster, because all of its first members must accept.
    fn omits_only_own(&self, id: &NodeId, from: SocketAddr, node: &Node) -> bool {
        let contains = |address: &SocketAddr| self.addresses.contains_key(address);
        let lists = |address: &String| {
            self.names.contains(address) || node.names.addresses(address).iter().any(contains)
        };
        let theirs = node.view.get(id).map(|peer| &peer.info.address);
        !lists(&node.config().address) && (contains(&from) || theirs.is_some_and(lists))
    }

    /// A name with more than one address of the same family.
    pub(crate) fn ambiguous(&self, names: &Names) -> Option<&str> {
        self.names.iter().map(String::as_str).find(|name| {
            let addresses = names.addresses(name);
            let ipv4 = addresses.iter().filter(|address| address.is_ipv4()).count();
            ipv4 > 1 || addresses.len() - ipv4 > 1
        })
    }

    /// One item for each address, and one for each name without an address.
    pub(crate) fn seeds(&self, names: &Names) -> Vec<Seed> {
        let found = self.addresses.iter().map(|(address, seed)| Seed {
            name: seed.name.clone(),
            address: Some(*address),
            node: seed.answered.as_ref().map(|(id, _)| id.clone()),
        });
        let lost = self.names.iter().filter(|name| names.addresses(name).is_empty());
        let lost = lost.map(|name| Seed { name: name.clone(), address: None, node: None });
        found.chain(lost).collect()
    }
}

/// How often an answering seed is checked: about once per probe round, so that in a small cluster
/// the probes suffice.
fn check_interval(node: &Node) -> Duration {
    let live = u32::try_from(node.view.live()).unwrap_or(u32::MAX);
    let config = node.config();
    let round = config.probe_interval.saturating_mul(live);
    round.min(config.announce_max / 2).max(config.announce_min * 2)
}

fn advertises(id: &NodeId, address: SocketAddr, node: &Node) -> bool {
    let peer = node.view.get(id).map(|peer| &peer.info.address);
    peer.is_some_and(|claimed| node.names.addresses(claimed).contains(&address))
}

/// The digest of an empty seed list.
const NO_SEEDS: u64 = 0;

/// The number of checks that a seed may miss before it counts as silent.
const MISSED_CHECKS_MAX: u32 = 3;

/// Another cluster answers at most once a minute, and announces are up to half a minute apart.
const FOREIGN_FOR: Duration = Duration::from_secs(100);
