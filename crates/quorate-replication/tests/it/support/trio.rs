//! Three connected replicators with fast disks; committed entries are applied at once.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{
    Configuration, CurrentTerm, Entry, Instant, LogId, LogIndex, LogView, NodeId, Outbox, Payload,
    Record, Recovered, StateDigest, Term, VoteCertificate, VoteCount,
};
use quorate_replication::{Config, Input, Message, Output, ProposalId, Replicator};

use crate::support::harness::id;

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

pub(crate) struct Node {
    pub(crate) log: Replicator,
    current_term: CurrentTerm,
    /// The digest of its state machine.
    pub(crate) digest: u64,
    applied: LogIndex,
    /// The outputs that the harness does not carry out.
    pub(crate) reported: Vec<Output>,
}

pub(crate) struct Trio {
    pub(crate) nodes: Vec<Node>,
    pub(crate) now: Instant,
    /// The messages in flight: from, to, message.
    pub(crate) wire: VecDeque<(usize, usize, Message)>,
    /// The node that loses all its outgoing messages.
    pub(crate) mute: Option<usize>,
    /// The bytes of snapshots that were sent.
    pub(crate) snapshot_bytes: usize,
    /// The number of snapshots that were written.
    pub(crate) snapshot_records: usize,
}

pub(crate) fn members() -> Configuration {
    Configuration::of_voters(NAMES.map(id))
}

impl Trio {
    /// Three nodes with these disks.
    pub(crate) fn new(disks: [Recovered; 3], config: &Config) -> Self {
        let now = Instant::from_millis(1_000);
        let node = |(at, disk): (usize, Recovered)| Node {
            log: Replicator::new(id(NAMES[at]), config.clone(), &disk, now),
            current_term: CurrentTerm::default(),
            digest: 9,
            applied: disk.snapshot.map_or(LogIndex::ZERO, |snapshot| snapshot.last.index),
            reported: Vec::new(),
        };
        let nodes = disks.into_iter().enumerate().map(node).collect();
        Self {
            nodes,
            now,
            wire: VecDeque::new(),
            mute: None,
            snapshot_bytes: 0,
            snapshot_records: 0,
        }
    }

    /// What the node `at` has on its disk, if it has never taken a snapshot.
    pub(crate) fn disk(&self, at: usize) -> Recovered {
        let log = self.nodes[at].log.log();
        let entries = log.entries(LogIndex(1)..=log.tip().index).cloned().collect();
        Recovered { entries, commit: log.commit(), ..Recovered::default() }
    }

    /// Restarts the node `at`. It replays its log, and reaches a state with this `digest`.
    pub(crate) fn restart(&mut self, at: usize, config: &Config, digest: u64) {
        let disk = self.disk(at);
        self.nodes[at].log = Replicator::new(id(NAMES[at]), config.clone(), &disk, self.now);
        self.nodes[at].digest = digest;
        for Entry { id, payload, .. } in disk.entries {
            if id.index <= disk.commit && matches!(payload, Payload::Compare(_)) {
                self.tell(at, Input::Digested(StateDigest { index: id.index, digest }));
            }
        }
    }

    /// Elects the node `at` with the votes of all.
    pub(crate) fn lead(&mut self, at: usize, term: u64) {
        let term = Term(term);
        let candidate = id(NAMES[at]);
        self.nodes[at].current_term.advance_to(term);
        let mut votes = VoteCount::new(term, candidate.clone());
        for voter in members().ids() {
            let voter = voter.clone();
            let candidate = candidate.clone();
            votes.grant(VoteCertificate { voter, term, candidate, tip: LogId::ZERO });
        }
        let proof = votes.finish(self.nodes[at].log.log()).unwrap();
        self.tell(at, Input::Lead(proof));
    }

    pub(crate) fn propose(&mut self, at: usize) {
        self.tell(at, Input::Propose { id: ProposalId(1), command: "x".into() });
    }

    pub(crate) fn tell(&mut self, at: usize, input: Input) {
        let mut inputs = VecDeque::from([input]);
        let mut out = Outbox::new();
        loop {
            let node = &mut self.nodes[at];
            match inputs.pop_front() {
                Some(input) => node.log.step(self.now, input, &node.current_term, &mut out),
                None if node.log.deadline().is_some_and(|due| due <= self.now) => {
                    node.log.wake(self.now, &node.current_term, &mut out);
                }
                None => return,
            }
            for output in out.drain() {
                match output {
                    Output::Persist(Record::Entries(entries)) => {
                        inputs.push_back(Input::Persisted { tip: entries.last().unwrap().id });
                    }
                    Output::Persist(Record::Snapshot(snapshot)) => {
                        self.snapshot_records += 1;
                        inputs.push_back(Input::Persisted { tip: snapshot.last });
                    }
                    Output::Send { to, message, .. } => {
                        let to = NAMES.iter().position(|name| id(name) == to).unwrap();
                        if let Message::SnapshotChunk { data, .. } = &message {
                            self.snapshot_bytes += data.len();
                        }
                        if self.mute != Some(at) {
                            self.wire.push_back((at, to, message));
                        }
                    }
                    Output::Committed(index) => {
                        while node.applied < index {
                            node.applied = node.applied.next();
                            let entry = node.log.log().entry(node.applied);
                            if let Some(Payload::Compare(_)) = entry.map(|entry| &entry.payload) {
                                let index = node.applied;
                                let digest = node.digest;
                                let taken = StateDigest { index, digest };
                                inputs.push_back(Input::Digested(taken));
                            }
                        }
                    }
                    Output::Install(snapshot) => {
                        node.applied = snapshot.last.index;
                        node.reported.push(Output::Install(snapshot));
                    }
                    other => node.reported.push(other),
                }
            }
        }
    }

    /// Delivers the next message; `false` if none is in flight.
    pub(crate) fn deliver(&mut self) -> bool {
        let Some((from, to, message)) = self.wire.pop_front() else { return false };
        self.nodes[to].current_term.advance_to(message.term());
        self.tell(to, Input::Received { from: id(NAMES[from]), message });
        true
    }

    /// Lets time pass. Messages arrive without delay.
    pub(crate) fn after(&mut self, millis: u64) {
        let end = self.now + Duration::from_millis(millis);
        while self.now < end {
            while self.deliver() {}
            self.tick(end);
        }
    }

    /// Lets time pass until the next deadline of a node, but not beyond `end`.
    pub(crate) fn tick(&mut self, end: Instant) {
        let due = self.nodes.iter().filter_map(|node| node.log.deadline()).min();
        self.now = due.unwrap_or(end).clamp(self.now, end);
        for at in 0..self.nodes.len() {
            // Without a due timer this input changes nothing.
            self.tell(at, Input::PeerLost(id("nobody")));
        }
    }

    /// The nodes that report a state other than the quorum's.
    pub(crate) fn diverged(&self) -> Vec<&'static str> {
        let reported = |at: &usize| {
            let reported = self.nodes[*at].reported.iter();
            let says =
                reported.filter(|output| matches!(output, Output::Diverged { .. })).count() > 0;
            assert_eq!(says, self.nodes[*at].log.has_diverged());
            says
        };
        (0..3).filter(reported).map(|at| NAMES[at]).collect()
    }

    /// The peers with another state than the leader's, as reported by the leader.
    pub(crate) fn differ(&self, leader: usize) -> Vec<NodeId> {
        let reported = self.nodes[leader].reported.iter();
        let peers = reported.filter_map(|output| match output {
            Output::StatesDiffer { peer, .. } => Some(peer.clone()),
            _ => None,
        });
        peers.collect()
    }

    pub(crate) fn tip(&self, at: usize) -> LogIndex {
        self.nodes[at].log.log().tip().index
    }
}
