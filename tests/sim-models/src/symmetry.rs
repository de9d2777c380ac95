//! Symmetry reduction: states that differ only in the names of the nodes count as one.

use std::hash::{Hash, Hasher};

use quorate_sim_engine::exhaust::{Actor, Origin, TransitionCache, fingerprint};

use crate::bounds::{Bounds, NODES_MAX, Pace};
use crate::node_step::NodeStep;

/// An actor with interchangeable nodes.
pub(crate) trait Relabel: Actor<Start = u8, Input = NodeStep> {
    /// The number of the same message with the nodes permuted by `order`.
    fn relabel(&mut self, packet: u32, order: &[u8]) -> u32;
}

/// Finds the state of a node under each permutation of the nodes. It runs the permuted node through
/// the same inputs, so it needs no knowledge of the state's content.
///
/// One asymmetry remains: a node sends to its peers in the order of their names, so a crash between
/// two sends favours the first name. The exploration still covers all cases, because messages may
/// be lost anyway.
#[derive(Debug)]
pub(crate) struct Symmetry {
    /// All permutations of the seats, the identity first; only the identity if random timeouts
    /// matter.
    orders: Vec<Vec<u8>>,
    /// For each state: its number under each permutation, and the smallest of these.
    states: Vec<Option<(Vec<u32>, u32)>>,
    /// For each message: its fingerprint under each permutation.
    packets: Vec<Option<Vec<u128>>>,
}

/// The nodes and messages of a state under one permutation.
#[derive(Debug)]
pub(crate) struct Permuted<'a> {
    symmetry: &'a Symmetry,
    order: usize,
    seats: &'a [u32],
    packets: &'a [u32],
}

impl Symmetry {
    pub(crate) fn new(bounds: &Bounds) -> Self {
        let given: Vec<u8> = (0..bounds.nodes).collect();
        let mut orders = vec![given.clone()];
        // Between two deadlines the random timeouts of the nodes matter, and they differ from node
        // to node.
        if bounds.pace == Pace::Leaps {
            permutations(&mut given.clone(), 0, &mut orders);
            orders.sort_unstable();
            orders.dedup();
        }
        Self { orders, states: Vec::new(), packets: Vec::new() }
    }

    /// The smallest fingerprint over all permutations. Only some of them have to be computed.
    pub(crate) fn canonical<A: Relabel>(
        &mut self,
        memory: &mut TransitionCache<A>,
        seats: &[u32],
        packets: &[u32],
        number: impl Fn((&[u8], Permuted<'_>)) -> u128,
    ) -> u128 {
        for state in seats {
            self.cache_state(memory, *state);
        }
        for packet in packets {
            self.cache_packet(memory, *packet);
        }
        // Only permutations that sort the nodes by their smallest state numbers. If all are equal,
        // these are all permutations.
        let rise = |order: &&Vec<u8>| {
            let mut keys = [0; NODES_MAX];
            for (to, state) in order.iter().zip(seats) {
                keys[usize::from(*to)] = self.key(*state);
            }
            keys[..order.len()].is_sorted()
        };
        let symmetry = &*self;
        let numbers = (0..).zip(&self.orders).filter(|(_, order)| rise(order));
        let numbers = numbers
            .map(|(at, order)| number((order, Permuted { symmetry, order: at, seats, packets })));
        numbers.min().expect("some order sorts them")
    }

    fn key(&self, state: u32) -> u32 {
        self.states[state as usize].as_ref().map_or(0, |(_, least)| *least)
    }

    fn cache_state<A: Relabel>(&mut self, memory: &mut TransitionCache<A>, state: u32) {
        let at = state as usize;
        if self.states.get(at).is_some_and(Option::is_some) {
            return;
        }
        let images: Vec<u32> =
            (0..self.orders.len()).map(|order| self.image(memory, state, order)).collect();
        let least = images.iter().copied().min().unwrap_or(state);
        if self.states.len() <= at {
            self.states.resize(memory.len(), None);
        }
        self.states[at] = Some((images, least));
    }

    fn image<A: Relabel>(&self, memory: &mut TransitionCache<A>, state: u32, order: usize) -> u32 {
        let known = self.states.get(state as usize).and_then(Option::as_ref);
        if let Some((images, _)) = known {
            return images[order];
        }
        let to = &self.orders[order];
        match *memory.origin(state) {
            Origin::Start(seat) => memory.start(to[usize::from(seat)]),
            Origin::Step(before, node_step) => {
                let before = self.image(memory, before, order);
                let node_step =
                    node_step.with_packet(|number| memory.actor_mut().relabel(number, to));
                memory.step(before, node_step).state
            }
        }
    }

    fn cache_packet<A: Relabel>(&mut self, memory: &mut TransitionCache<A>, packet: u32) {
        let at = packet as usize;
        if self.packets.get(at).is_some_and(Option::is_some) {
            return;
        }
        let relabel = |order: &Vec<u8>| fingerprint(&memory.actor_mut().relabel(packet, order));
        let images = self.orders.iter().map(relabel).collect();
        if self.packets.len() <= at {
            self.packets.resize(at + 1, None);
        }
        self.packets[at] = Some(images);
    }
}

impl Hash for Permuted<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Symmetry { orders, states, packets } = self.symmetry;
        let mut seats = [0; NODES_MAX];
        for (to, state) in orders[self.order].iter().zip(self.seats) {
            let images = states[*state as usize].as_ref();
            seats[usize::from(*to)] = images.map_or(0, |(images, _)| images[self.order]);
        }
        seats.hash(hasher);
        // A sum does not depend on the order of the messages, so no sorting is needed.
        let numbers = self.packets.iter().filter_map(|packet| packets[*packet as usize].as_ref());
        let sum = numbers.fold(0_u128, |sum, images| sum.wrapping_add(images[self.order]));
        hasher.write_u64(sum as u64);
        hasher.write_u64((sum >> 64) as u64);
    }
}

/// Adds every permutation of the seats from `fixed` on.
fn permutations(seats: &mut Vec<u8>, fixed: usize, out: &mut Vec<Vec<u8>>) {
    if fixed == seats.len() {
        out.push(seats.clone());
    }
    for other in fixed..seats.len() {
        seats.swap(fixed, other);
        permutations(seats, fixed + 1, out);
        seats.swap(fixed, other);
    }
}
