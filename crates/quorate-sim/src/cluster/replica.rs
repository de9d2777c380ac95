//! A replica of any state machine: the production election, log and driver logic, in the simulator.

use std::time::Duration;

use quorate_core::{
    Configuration, DiskId, Instant, LogId, LogView as _, Machine, NodeId, Outbox, RawStateMachine,
    Recovered, Rng,
};
use quorate_election::{self as election, Voter};
use quorate_raft::Elected;
use quorate_replication::{
    self as replication, Replicated, ReplicatedInput, ReplicatedMessage, ReplicatedOutput,
};
use quorate_sim_engine::Seat;
use quorate_sim_engine::machine::Start;

use super::reference_copy::Audited;

/// An event for a replica.
pub type ReplicaInput = ReplicatedInput<NodeId, election::Message>;

/// A message between replicas.
pub type ReplicaMessage = ReplicatedMessage<election::Message>;

/// An action of a replica.
pub type ReplicaOutput = ReplicatedOutput<election::Message>;

/// A replica of the state machine `S`.
#[derive(Debug)]
pub struct Replica<S: RawStateMachine> {
    node: Replicated<Audited<S>, Elected>,
    /// The outputs of the start, sent with the first step.
    first: Outbox<ReplicaOutput>,
}

impl<S: RawStateMachine> Replica<S> {
    /// A replica among `start.nodes`, recovered from its disk, with a new state from `make`.
    pub(super) fn new(start: &Start, make: impl Fn() -> Audited<S>) -> Self {
        let mut rng = Rng::stream(start.seed, "replica");
        let me = id_of(start.me);
        let voter_rng = rng.fork();
        let config = draw_config(&mut rng);
        let recover = |recovered: &Recovered| {
            let ballot = recovered.ballot.clone();
            let timing = election::Config::fast();
            let voter = Voter::new(me.clone(), timing, ballot, voter_rng.clone(), start.now)
                .skipping_stalls(start.now);
            let node = (me.clone(), DiskId::NONE);
            Replicated::led_by(Elected(voter), node, config.clone(), recovered, make(), start.now)
        };
        // The audit has reported the snapshot that the state machine refused, which ends the run.
        let node = recover(&start.recovered).or_else(|_| recover(&Recovered::default()));
        let mut node = node.expect("an empty disk has no snapshot");
        let members = Configuration::of_voters((0..start.nodes).map(|seat| id_of(Seat(seat))));
        let mut first = Outbox::new();
        node.bootstrap(start.now, members, &mut first);
        Self { node, first }
    }

    /// The state machine.
    pub const fn state(&self) -> &S {
        self.node.state().state()
    }

    /// The last applied entry.
    pub const fn applied(&self) -> LogId {
        self.node.applied()
    }

    /// The last entry of the log.
    #[must_use]
    pub fn tip(&self) -> LogId {
        self.node.log().tip()
    }

    /// The election state of this replica.
    pub const fn voter(&self) -> &Voter {
        &self.node.leadership().0
    }

    /// Whether this replica is the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.node.is_leading()
    }
}

impl<S: RawStateMachine> Machine for Replica<S> {
    type Input = ReplicaInput;
    type Output = ReplicaOutput;

    fn handle(&mut self, now: Instant, input: ReplicaInput, out: &mut Outbox<ReplicaOutput>) {
        out.extend(self.first.drain());
        self.node.handle(now, input, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<ReplicaOutput>) {
        out.extend(self.first.drain());
        self.node.wake(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        if self.first.is_empty() { self.node.deadline() } else { Some(Instant::ZERO) }
    }
}

/// The node id of the replica on this seat.
pub(super) fn id_of(seat: Seat) -> NodeId {
    NodeId::new(&seat.to_string()).expect("the name of a seat is a letter and a number")
}

/// Random settings with some small windows and early snapshots.
fn draw_config(rng: &mut Rng) -> replication::Config {
    replication::Config {
        compact_log_entries: [4, 12, 50, 150][rng.index(4)],
        keep_log_bytes: [0, 4_000][rng.index(2)],
        snapshot_chunk_bytes: [64, 1_000, 1 << 20][rng.index(3)],
        batch_bytes: [1, 100, 5_000][rng.index(3)],
        commit_mark_after: Duration::from_millis([20, 500][rng.index(2)]),
        ..replication::Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seat_names_are_unique_node_ids() {
        for seat in (0..Seat::COUNT_MAX).map(Seat) {
            assert_eq!(id_of(seat).to_string().parse(), Ok(seat));
        }
    }
}
