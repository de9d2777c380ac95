//! A simulated network in one thread. Packets are lost and delayed; nodes crash, pause, move and
//! are partitioned. The invariants of every view are checked at every step.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{BootEpoch, Instant, NodeId, Rng};
use quorate_membership::{
    Channel, Config, Event, Incarnation, Input, Membership, Output, Packet, State, Tags,
};
use quorate_testnet::{World, catch_violation};
use quorate_wire::Limit;

pub(crate) fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("the node exists")
}

/// The quality of the links.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LinkQuality {
    /// Lost packets per million.
    pub(crate) loss: u32,
    /// The shortest and longest time a packet takes, in microseconds.
    pub(crate) delay_micros: (u64, u64),
    /// Packets per million that are delivered again within two minutes, to a random node.
    pub(crate) replays: u32,
}

impl LinkQuality {
    pub(crate) const GOOD: Self = Self { loss: 0, delay_micros: (500, 1_500), replays: 0 };
    pub(crate) const LOSSY: Self = Self { loss: 100_000, delay_micros: (500, 20_000), replays: 0 };
}

struct Node {
    name: NodeId,
    address: SocketAddr,
    /// The id under which the node runs; differs from its name for a duplicate.
    id: NodeId,
    config: Config,
    tags: Tags,
    boot: u64,
    /// The states in the node's view after the last step, and when each incarnation became
    /// suspected.
    seen: BTreeMap<NodeId, (State, Incarnation)>,
    suspected: BTreeMap<(NodeId, Incarnation), Instant>,
}

pub(crate) struct Net {
    pub(crate) sim: quorate_testnet::Net<Self>,
    pub(crate) links: LinkQuality,
    pub(crate) template: Config,
    nodes: Vec<Node>,
    pub(crate) names: BTreeMap<String, Vec<SocketAddr>>,
    pub(crate) events: Vec<(Instant, NodeId, Event)>,
    /// Whether it is a violation to declare a running node dead.
    pub(crate) no_false_deaths: bool,
    pub(crate) bytes: u64,
    moves: usize,
    /// Pairs of sender and receiver between which datagrams are lost.
    pub(crate) one_way: BTreeSet<(SocketAddr, SocketAddr)>,
    /// Nodes of different groups cannot communicate. A node without a group is in group 0.
    groups: BTreeMap<SocketAddr, u32>,
}

impl Net {
    pub(crate) fn new(seed: u64, links: LinkQuality, template: Config) -> Self {
        Self {
            sim: quorate_testnet::Net::new(Rng::stream(seed, "net")),
            links,
            template: Config { cluster_name: "test".to_owned(), ..template },
            nodes: Vec::new(),
            names: BTreeMap::new(),
            events: Vec::new(),
            no_false_deaths: false,
            bytes: 0,
            moves: 0,
            one_way: BTreeSet::new(),
            groups: BTreeMap::new(),
        }
    }

    /// Creates and starts `count` nodes, with the first two as seeds.
    pub(crate) fn cluster(seed: u64, links: LinkQuality, config: Config, count: usize) -> Self {
        let mut net = Self::new(seed, links, config);
        let seeds = [address_of(0).to_string(), address_of(1).to_string()];
        for index in 0..count {
            net.add(&format!("n{index:02}"), address_of(index), &seeds);
        }
        net
    }

    /// As [`Self::cluster`], but returns after all nodes have joined.
    pub(crate) fn joined(seed: u64, links: LinkQuality, config: Config, count: usize) -> Self {
        let mut net = Self::cluster(seed, LinkQuality::GOOD, config, count);
        net.run_for(6_000).expect("no invariant is broken");
        assert!(net.is_converged(), "seed {seed}: {count} nodes did not find each other");
        net.links = links;
        net.events.clear();
        net
    }

    /// Adds a node and starts it.
    pub(crate) fn add(&mut self, name: &str, address: SocketAddr, seeds: &[String]) {
        let config =
            Config { address: address.to_string(), seeds: seeds.to_vec(), ..self.template.clone() };
        self.add_with(name, address, config, Tags::default());
    }

    pub(crate) fn add_with(&mut self, name: &str, address: SocketAddr, config: Config, tags: Tags) {
        let id = id(name);
        let seen = BTreeMap::new();
        let suspected = BTreeMap::new();
        self.nodes.push(Node {
            name: id.clone(),
            address,
            id,
            config,
            tags,
            boot: 0,
            seen,
            suspected,
        });
        self.start(name);
    }

    /// Adds and starts a second process with the id of a node that was never restarted.
    pub(crate) fn add_duplicate(&mut self, name: &str, of: &str, address: SocketAddr) {
        let config =
            Config { address: address.to_string(), ..self.nodes[self.index(of)].config.clone() };
        self.add_with(name, address, config, Tags::default());
        let node = self.nodes.last_mut().expect("it was just added");
        node.id = id(of);
        node.boot = 0;
        self.start(name);
    }

    /// Starts a node, or restarts it with a higher boot epoch.
    pub(crate) fn start(&mut self, name: &str) {
        let index = self.index(name);
        let now = self.sim.now;
        let rng = self.sim.rng.fork();
        let node = &mut self.nodes[index];
        let instance = self.sim.rng.next_u64();
        node.boot += 1;
        node.seen = BTreeMap::new();
        node.suspected = BTreeMap::new();
        let boot = BootEpoch(node.boot);
        let config = node.config.clone();
        let tags = node.tags.clone();
        self.sim
            .start(index, Membership::new(node.id.clone(), boot, instance, config, tags, rng, now));
    }

    pub(crate) fn crash(&mut self, name: &str) {
        self.kill(self.index(name));
    }

    /// Moves a crashed node to an unused address.
    pub(crate) fn relocate(&mut self, name: &str) {
        self.moves += 1;
        let index = self.index(name);
        let address = address_of(1_000 + self.moves);
        self.nodes[index].address = address;
        self.nodes[index].config.address = address.to_string();
    }

    pub(crate) fn pause(&mut self, name: &str, millis: u64) {
        self.sim.pause(self.index(name), Duration::from_millis(millis));
    }

    /// Partitions the network into groups.
    pub(crate) fn split(&mut self, group_of: impl Fn(usize) -> u32) {
        let addresses = self.nodes.iter().map(|node| node.address).enumerate();
        self.groups = addresses.map(|(index, address)| (address, group_of(index))).collect();
    }

    pub(crate) fn heal(&mut self) {
        self.one_way.clear();
        self.groups.clear();
    }

    pub(crate) fn node(&self, name: &str) -> &Membership {
        self.sim.machine(self.index(name)).expect("it runs")
    }

    pub(crate) fn address(&self, name: &str) -> SocketAddr {
        self.nodes[self.index(name)].address
    }

    pub(crate) fn tell(&mut self, name: &str, input: Input) {
        self.input(self.index(name), input);
    }

    /// The state of `of` in the view of `observer`.
    pub(crate) fn state(&self, observer: &str, of: &str) -> Option<State> {
        self.node(observer).member(&id(of)).map(|member| member.state)
    }

    pub(crate) fn running(&self) -> BTreeSet<NodeId> {
        self.sim.machines().map(|(index, _)| self.nodes[index].name.clone()).collect()
    }

    /// Whether every running node sees exactly the running nodes as alive.
    pub(crate) fn is_converged(&self) -> bool {
        let running = self.running();
        let machines = || self.sim.machines().map(|(_, machine)| machine);
        let hash = machines().next().map(Membership::view_hash);
        machines().all(|machine| {
            let alive = machine.members().filter(|(_, member)| member.state == State::Alive);
            Some(machine.view_hash()) == hash
                && alive.map(|(id, _)| id.clone()).collect::<BTreeSet<_>>() == running
                && !machine.members().any(|(_, member)| member.state == State::Suspect)
        })
    }

    /// All views as text, for failure messages.
    pub(crate) fn show(&self) -> String {
        let nodes = self.sim.machines().map(|(index, machine)| {
            let members = machine.members().map(|(id, member)| {
                let Incarnation { boot, counter } = member.info.incarnation;
                format!("{id} {:?} {boot}.{counter}", member.state)
            });
            format!("\n{}: {}", self.nodes[index].name, Vec::from_iter(members).join(", "))
        });
        nodes.collect()
    }

    /// Runs until `done`, at most for `millis`. Returns the time it took.
    pub(crate) fn run_until(
        &mut self,
        millis: u64,
        done: impl Fn(&Self) -> bool,
    ) -> Result<Option<Duration>, String> {
        let start = self.sim.now;
        for _ in 0..millis / 10 {
            if done(self) {
                return Ok(Some(self.sim.now.since(start)));
            }
            self.run_for(10)?;
        }
        Ok(done(self).then(|| self.sim.now.since(start)))
    }

    /// Runs for `millis`, or until an invariant is violated.
    pub(crate) fn run_for(&mut self, millis: u64) -> Result<(), String> {
        catch_violation(|| self.run(millis)).map_err(|what| format!("at {}: {what}", self.sim.now))
    }

    fn index(&self, name: &str) -> usize {
        self.nodes.iter().position(|node| node.name.as_str() == name).expect("the node exists")
    }

    /// The running node at `address`.
    fn listener(&self, address: SocketAddr) -> Option<usize> {
        self.sim
            .machines()
            .map(|(index, _)| index)
            .find(|index| self.nodes[*index].address == address)
    }

    fn send(&mut self, from: SocketAddr, to: SocketAddr, over: Channel, packet: Packet) {
        let bytes = Limit::Datagram.encode(&packet).map_or(usize::MAX, |bytes| bytes.len());
        let counted = packet.bytes();
        let fits = bytes <= Packet::BYTES_MAX && bytes == counted;
        assert!(fits, "M5: {bytes} bytes, counted as {counted}: {packet:?}");
        self.bytes += bytes as u64;
        let rng = &mut self.sim.rng;
        let received = Input::Received { from, over, packet };
        if rng.chance(self.links.replays) {
            let delay = Duration::from_millis(rng.below(120_000));
            let anybody = self.nodes[rng.index(self.nodes.len())].address;
            self.deliver(delay, anybody, received.clone());
        }
        let group = |address| self.groups.get(address).copied().unwrap_or(0);
        let lost = over == Channel::Datagram
            && (self.one_way.contains(&(from, to)) || self.sim.rng.chance(self.links.loss));
        if group(&from) != group(&to) || lost {
            return;
        }
        let (low, high) = self.links.delay_micros;
        let delay = Duration::from_micros(self.sim.rng.between(low, high));
        if over == Channel::Stream && self.listener(to).is_none() {
            self.deliver(delay, from, Input::Refused { address: to });
        } else {
            self.deliver(delay, to, received);
        }
    }

    /// Passes `input` to the node that runs at `address` after `delay`.
    fn deliver(&mut self, delay: Duration, address: SocketAddr, input: Input) {
        self.sim.at(self.sim.now + delay, move |net| {
            if let Some(index) = net.listener(address) {
                net.input(index, input);
            }
        });
    }
}

impl World for Net {
    type Machine = Membership;
    type Record = ();

    fn net(&mut self) -> &mut quorate_testnet::Net<Self> {
        &mut self.sim
    }

    fn carry_out(&mut self, index: usize, output: Output) {
        let Node { name: by, address, boot, .. } = &self.nodes[index];
        let by = by.clone();
        let boot = *boot;
        match output {
            Output::Send { to, over, packet } => self.send(*address, to, over, packet),
            Output::Resolve { name } => {
                self.sim.at(self.sim.now + Duration::from_millis(5), move |net| {
                    if net.nodes[index].boot == boot {
                        let addresses = net.names.get(&name).cloned().unwrap_or_default();
                        net.input(index, Input::Resolved { name, addresses });
                    }
                });
            }
            Output::Event(Event::Dead { id })
                if self.no_false_deaths && self.running().contains(&id) =>
            {
                panic!("M7: {by} considers the running node {id} dead")
            }
            Output::Event(event) => {
                if event == Event::LeaveSpread {
                    self.kill(index);
                }
                self.events.push((self.sim.now, by, event));
            }
        }
    }

    /// Checks the view of a node against its view after the last step.
    fn check(&mut self, index: usize) {
        let Node { name, config, seen, suspected, .. } = &mut self.nodes[index];
        let before = std::mem::take(seen);
        for (id, member) in self.sim.machine(index).expect("it has taken a step").members() {
            let state = member.state;
            let new = member.info.incarnation;
            seen.insert(id.clone(), (state, new));
            if state == State::Suspect {
                suspected.entry((id.clone(), new)).or_insert(self.sim.now);
            }
            let Some((was, old)) = before.get(id) else { continue };
            assert!(new >= *old, "M1: on {name}, {id} goes from {old:?} back to {new:?}");
            if !was.is_live() && state.is_live() {
                assert!(new > *old, "M3: on {name}, {id} returns from {was:?} as {new:?}");
            }
            if was.is_live() && state == State::Dead {
                let held =
                    suspected.get(&(id.clone(), new)).map(|since| self.sim.now.since(*since));
                let is_due = held >= Some(config.pause_tolerance);
                assert!(is_due, "M2: on {name}, {id} is dead after {held:?} of suspicion");
            }
        }
    }
}

/// The address of the node with this index.
pub(crate) fn address_of(index: usize) -> SocketAddr {
    let [.., high, low] = index.to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7946))
}
