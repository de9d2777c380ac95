//! [`Member`]: quorate's membership protocol in the simulation.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{BootEpoch, Instant, Machine, NodeId, Outbox};
use quorate_membership::{
    Body, Channel, Config, Event, Incarnation, Input, Membership, Output, Packet, State, Tags,
    Update,
};
use quorate_wire::Limit;

use crate::gossiper::{Belief, Gossiper, Incoming, MemberRecord, NodeStart, StepOutput, Transport};

/// The settings that all members share.
#[derive(Debug, Clone)]
pub struct Members {
    /// The timeouts. Names, addresses and seed nodes are filled in for each member.
    pub config: Config,
}

impl Default for Members {
    /// [`Config::lan`].
    fn default() -> Self {
        Self { config: Config::lan() }
    }
}

/// A node that runs quorate's [`Membership`].
#[derive(Debug)]
pub struct Member {
    machine: Membership,
    out: Outbox<Output>,
}

impl Member {
    /// The state machine of the protocol.
    #[must_use]
    pub const fn machine(&self) -> &Membership {
        &self.machine
    }

    /// Encodes the packets of the machine and reports its events.
    fn perform(&mut self, port: &mut StepOutput) {
        for output in self.out.drain() {
            match output {
                Output::Send { to, over, packet } => {
                    let over = match over {
                        Channel::Datagram => Transport::Datagram,
                        Channel::Stream => Transport::Stream,
                    };
                    port.send(to, over, |bytes| {
                        Limit::Datagram.encode_into(&packet, bytes).expect("a packet is small");
                    });
                }
                // The simulation uses IP addresses only.
                Output::Resolve { .. } => {}
                Output::Event(event) => tell(&event, port),
            }
        }
    }
}

impl Gossiper for Member {
    type Setting = Members;

    fn start(setting: &Members, start_info: NodeStart<'_>) -> Self {
        let NodeStart { node, cluster, boot, address, seeds, mut rng, now } = start_info;
        let config = Config {
            cluster_name: format!("crowd-{cluster}"),
            address: address.to_string(),
            seeds: seeds.iter().map(SocketAddr::to_string).collect(),
            ..setting.config.clone()
        };
        let id = id_of(node);
        let instance = rng.next_u64();
        let machine =
            Membership::new(id, BootEpoch(boot), instance, config, Tags::default(), rng, now);
        Self { machine, out: Outbox::new() }
    }

    /// Sends each node pages with all members, as a joining node gets them.
    fn introduce(_: &Members, nodes: &mut [&mut Self], now: Instant) {
        let mut pages: Vec<Packet> = Vec::new();
        let Some(first) = nodes.first() else { return };
        let name = name_of(first, now);
        for (node, member) in nodes.iter().enumerate() {
            let info = member.machine.own().clone().into();
            let id = id_of(node as u32);
            let state = State::Alive;
            let update = Update { id, state, gone_secs: 0, accusation: None, info };
            match pages.last_mut().filter(|page| page.updates.len() < PAGE) {
                Some(page) => page.updates.push(update),
                None => pages.push(Packet {
                    version: Packet::VERSION,
                    name,
                    cluster: 0,
                    from: update.id.clone(),
                    incarnation: Incarnation::first(BootEpoch(1)),
                    view: 0,
                    body: Body::Page { left: 0 },
                    updates: vec![update],
                }),
            }
        }
        for member in nodes {
            let from = "10.255.255.255:1".parse().expect("it is an address");
            for packet in &pages {
                let over = Channel::Datagram;
                let input = Input::Received { from, over, packet: packet.clone() };
                member.machine.handle(now, input, &mut member.out);
                member.out.drain();
            }
        }
    }

    fn received(&mut self, now: Instant, incoming: Incoming<'_>, port: &mut StepOutput) {
        let Incoming { from, over, bytes } = incoming;
        let Ok(packet) = Limit::Datagram.decode::<Packet>(bytes) else { return port.refused() };
        if port.is_checked() {
            let about = packet.updates.iter().map(|update| &update.id).chain([&packet.from]);
            for node in about.filter_map(node_of) {
                port.touched(node);
            }
        }
        let over = match over {
            Transport::Datagram => Channel::Datagram,
            Transport::Stream => Channel::Stream,
        };
        self.machine.handle(now, Input::Received { from, over, packet }, &mut self.out);
        self.perform(port);
    }

    fn wake(&mut self, now: Instant, port: &mut StepOutput) {
        self.machine.wake(now, &mut self.out);
        self.perform(port);
    }

    fn deadline(&self) -> Option<Instant> {
        self.machine.deadline()
    }

    fn leave(&mut self, now: Instant, port: &mut StepOutput) {
        self.machine.handle(now, Input::Leave, &mut self.out);
        self.perform(port);
    }

    fn held(&self, node: u32) -> Option<MemberRecord> {
        let member = self.machine.member(&id_of(node))?;
        let Incarnation { boot, counter } = member.info.incarnation;
        let belief = match member.state {
            State::Alive => Belief::Alive,
            State::Suspect => Belief::Unreachable,
            State::Dead => Belief::Dead,
            State::Left => Belief::Left,
        };
        Some(MemberRecord { belief, boot: boot.0, counter })
    }

    fn sum(&self) -> Option<u64> {
        Some(self.machine.view_hash())
    }

    fn datagram_max(_: &Members) -> usize {
        Packet::BYTES_MAX
    }

    fn suspicion_min(setting: &Members) -> Duration {
        setting.config.pause_tolerance
    }
}

/// Reports the change that an event describes.
fn tell(event: &Event, port: &mut StepOutput) {
    let (id, belief) = match event {
        Event::Joined { id } | Event::Reachable { id } | Event::Restarted { id } => {
            (id, Belief::Alive)
        }
        Event::Unreachable { id } => (id, Belief::Unreachable),
        Event::Dead { id } => (id, Belief::Dead),
        Event::Left { id } => (id, Belief::Left),
        Event::ForeignCluster { id, .. } => (id, Belief::Unknown),
        // The node must stop. It could return only with a new identity.
        Event::DuplicateId { .. } | Event::Refused { .. } => return port.renamed(),
        Event::LeaveSpread => return port.gone(),
        _ => return,
    };
    if let Some(node) = node_of(id) {
        port.news(node, belief);
    }
}

/// The hash of the cluster's name in packets. To get it, a temporary member of the same cluster
/// sends a packet. (Using `member` itself would change its random numbers.)
fn name_of(member: &Member, now: Instant) -> u32 {
    let config = Config {
        cluster_name: "crowd-0".to_owned(),
        address: member.machine.own().address.clone(),
        seeds: vec!["10.255.255.254:1".to_owned()],
        ..Config::lan()
    };
    let rng = quorate_core::Rng::seeded(0);
    let mut speaker = Membership::new(id_of(0), BootEpoch(1), 0, config, Tags::default(), rng, now);
    let mut out = Outbox::new();
    speaker.wake(now, &mut out);
    let said = out.drain().find_map(|output| match output {
        Output::Send { packet, .. } => Some(packet.name),
        Output::Resolve { .. } | Output::Event(_) => None,
    });
    said.expect("it looks for its seed at once")
}

/// The id of a node, such as `n0042`.
fn id_of(node: u32) -> NodeId {
    NodeId::new(&format!("n{node:04}")).expect("letters and digits")
}

fn node_of(id: &NodeId) -> Option<u32> {
    id.as_str().strip_prefix('n')?.parse().ok()
}

/// A number of updates that always fits into a page.
const PAGE: usize = 24;
