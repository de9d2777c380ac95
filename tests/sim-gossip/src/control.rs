//! Starts, stops, moves, stalls and partitions the nodes of a membership simulation.

use std::time::Duration;

use crate::event_queue::Event;
use crate::gossiper::{Gossiper, NodeStart, address_of};
use crate::seat::{Seat, Stall};
use crate::sim::MembershipSim;

impl<G: Gossiper> MembershipSim<G> {
    /// Adds `count` running nodes that know each other. The first three are the seed nodes. Their
    /// probe rounds are not synchronised.
    ///
    /// # Panics
    ///
    /// If the simulation already has nodes.
    pub fn warm_start(&mut self, count: u32) {
        assert!(self.seats.is_empty(), "`warm_start` needs a simulation without nodes");
        self.add(count, 0);
        let seeds: Vec<_> = (0..count.min(SEEDS)).collect();
        let mut nodes: Vec<G> = (0..count).map(|node| self.new_process(node, &seeds)).collect();
        G::introduce(&self.setting, &mut nodes.iter_mut().collect::<Vec<_>>(), self.now);
        for (node, process) in nodes.into_iter().enumerate() {
            self.seats[node].node = Some(process);
            self.checks.started(node as u32, count);
        }
        self.beliefs.introduce(0..count);
        self.began(u64::from(count));
        for node in 0..count {
            self.schedule_wake(node);
        }
    }

    /// Adds `count` nodes of `cluster` without starting them. Returns the number of the first.
    pub fn add(&mut self, count: u32, cluster: u8) -> u32 {
        let first = self.nodes();
        for node in first..first + count {
            let number = self.addresses.len() as u32;
            self.addresses.push(node);
            self.seats.push(Seat::new(address_of(number)));
        }
        self.beliefs.add(count as usize, cluster);
        first
    }

    /// Starts or restarts `node` with the current addresses of `seeds` as its seed nodes. O(nodes).
    pub fn start(&mut self, node: u32, seeds: &[u32]) {
        self.end(node);
        let process = self.new_process(node, seeds);
        self.seats[node as usize].node = Some(process);
        self.beliefs.set_runs(node, true);
        self.checks.started(node, 0);
        self.began(1);
        self.schedule_wake(node);
    }

    /// Gives the stopped `node` a new address.
    ///
    /// # Panics
    ///
    /// If the process of `node` runs.
    pub fn relocate(&mut self, node: u32) {
        let seat = &mut self.seats[node as usize];
        assert!(seat.node.is_none(), "stop the process before it gets a new address");
        seat.address = address_of(self.addresses.len() as u32);
        self.addresses.push(node);
    }

    /// Crashes the process of `node`. O(nodes).
    pub fn crash(&mut self, node: u32) {
        self.end(node);
    }

    /// Tells `node` to leave its cluster. From now on it counts as gone. Its process ends when the
    /// protocol reports that it has left. O(nodes).
    pub fn leave(&mut self, node: u32) {
        let now = self.now;
        self.beliefs.set_runs(node, false);
        self.act_on(node, |process, port| process.leave(now, port));
    }

    /// Stalls the process of `node` for `time`. Packets wait in its buffers; packets that do not
    /// fit are lost.
    pub fn stall(&mut self, node: u32, how: Stall, time: Duration) {
        let until = self.now + time;
        let seat = &mut self.seats[node as usize];
        if seat.node.is_some() {
            seat.stall = Some((how, until));
            seat.has_stalled = true;
            self.queue.push(until, Event::Resume(node));
        }
    }

    /// Partitions the network: packets between different groups are lost.
    pub fn split(&mut self, group_of: impl Fn(u32) -> u8) {
        for (node, seat) in self.seats.iter_mut().enumerate() {
            seat.group = group_of(node as u32);
        }
    }

    /// Ends the partition.
    pub fn heal(&mut self) {
        self.split(|_| 0);
    }

    fn new_process(&mut self, node: u32, seeds: &[u32]) -> G {
        let seeds: Vec<_> = seeds.iter().map(|seed| self.seats[*seed as usize].address).collect();
        let rng = self.start_rng.fork();
        let seat = &mut self.seats[node as usize];
        seat.boot += 1;
        let start_info = NodeStart {
            node,
            cluster: self.beliefs.cluster(node),
            boot: seat.boot,
            address: seat.address,
            seeds: &seeds,
            rng,
            now: self.now,
        };
        G::start(&self.setting, start_info)
    }
}

/// How many of the first nodes are seed nodes.
const SEEDS: u32 = 3;
