//! [`Bootstrapping`]: how a node gets its cluster. It agrees on a new one with other nodes, or joins the
//! cluster of a leader.

use std::collections::VecDeque;

use quorate_core::{
    BootstrapPromise, BootstrapProposal, ClusterId, Instant, Lane, Machine as _, NodeId, Outbox,
    PersistBarrier, Record, Recovered, Rng, Token,
};
use quorate_election::{
    Bootstrap, BootstrapInput, BootstrapMessage, BootstrapOutput, BootstrapStatus, Discovery,
};

use crate::applier::first_state::FirstState;
use crate::cluster::peers::{BOOTSTRAP_TAG, Peers};
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::message::PeerMessage;
use crate::replica::raft::RaftReplica;
use crate::setup::NodeSetup;

/// The bootstrap protocol, and its records on their way to the disk.
#[derive(Debug)]
pub(crate) struct Bootstrapping {
    protocol: Bootstrap,
    outputs: Outbox<BootstrapOutput>,
    /// Holds back messages until the Paxos promises that they depend on are durable.
    barrier: PersistBarrier<Effect>,
    promises: VecDeque<(Token, BootstrapPromise)>,
    /// The identity record with the cluster, until it is durable.
    joined_with: Option<Token>,
}

impl Bootstrapping {
    /// Resumes from the promise on the disk. Also returns the cluster that this node must create, if its
    /// first members are known.
    pub(crate) fn recover(
        setup: &NodeSetup,
        recovered: &Recovered,
        raft: &RaftReplica,
        seed: u64,
        now: Instant,
    ) -> (Self, Option<BootstrapProposal>) {
        let cluster = raft.cluster();
        let has_log = !raft.configuration().is_empty();
        // A crash may have interrupted a bootstrap between the cluster's record and its first
        // entry.
        let promised = recovered.promise.accepted.as_ref().map(|(_, proposal)| proposal.clone());
        let interrupted = promised.filter(|proposal| Some(proposal.cluster) == cluster);
        let proposal = if has_log { None } else { interrupted.or_else(|| setup.founders.clone()) };
        let formed = if has_log || proposal.is_some() { cluster } else { None };
        let mut protocol = Bootstrap::new(
            setup.me.clone(),
            setup.bootstrap.clone(),
            recovered.promise.clone(),
            formed,
            Rng::stream(seed, "bootstrap"),
            now,
        );
        if setup.tags.extra.contains_key(BOOTSTRAP_TAG) {
            protocol.propose_first();
        }
        let this = Self {
            protocol,
            outputs: Outbox::new(),
            barrier: PersistBarrier::new(Token(0)),
            promises: VecDeque::new(),
            joined_with: None,
        };
        (this, proposal)
    }

    /// Whether the cluster exists, and if not, the reason why the bootstrap waits.
    pub(crate) fn status(&self, peers: &Peers) -> BootstrapStatus {
        match self.protocol.status() {
            // Operators often count a witness as one of the first nodes.
            status @ BootstrapStatus::WaitingForNodes { .. } if peers.has_live_witness() => {
                status.beside_witness()
            }
            status => status,
        }
    }

    pub(crate) const fn is_quiet(&self) -> bool {
        self.outputs.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.protocol.deadline()
    }

    pub(crate) fn wake(&mut self, now: Instant) {
        self.protocol.wake(now, &mut self.outputs);
    }

    fn step(&mut self, now: Instant, input: BootstrapInput) {
        self.protocol.handle(now, input, &mut self.outputs);
    }

    pub(crate) fn received(
        &mut self,
        now: Instant,
        from: NodeId,
        message: BootstrapMessage,
        is_member: bool,
    ) {
        // A node with a configuration accepts no new bootstrap, even before it knows the name of its
        // cluster.
        let is_request =
            matches!(message, BootstrapMessage::Prepare { .. } | BootstrapMessage::Accept { .. });
        if !(is_member && is_request) {
            self.step(now, BootstrapInput::Received { from, message });
        }
    }

    /// Gossip or the connections have changed.
    pub(crate) fn saw(&mut self, now: Instant, discovery: Discovery) {
        self.step(now, BootstrapInput::Saw(discovery));
    }

    /// Processes the outputs of the protocol.
    pub(crate) fn settle(
        &mut self,
        now: Instant,
        raft: &mut RaftReplica,
        peers: &mut Peers,
        out: &mut Outbox<Effect>,
    ) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain() {
            match output {
                BootstrapOutput::Persist(promise) => {
                    if let Some(token) =
                        raft.persist(Record::BootstrapPromise(promise.clone()), out)
                    {
                        self.barrier.depend_on(token);
                        self.promises.push_back((token, promise));
                    }
                }
                BootstrapOutput::Send { to, message } => {
                    let message = PeerMessage::Bootstrap(message);
                    let send = Effect::Send { to, lane: Lane::Urgent, message };
                    self.barrier.push(send, |effect| out.push(effect));
                }
                BootstrapOutput::Founded(proposal) => self.create(now, proposal, raft, peers, out),
                BootstrapOutput::Conflict { ours, theirs } => {
                    out.push(Effect::Event(NodeEvent::TwoClusters { ours, theirs }));
                }
            }
        }
        if self.outputs.is_empty() {
            self.outputs = outputs;
        }
    }

    /// The cluster was created, and this node is one of its first members.
    pub(crate) fn create(
        &mut self,
        now: Instant,
        proposal: BootstrapProposal,
        raft: &mut RaftReplica,
        peers: &mut Peers,
        out: &mut Outbox<Effect>,
    ) {
        self.join(now, proposal.cluster, raft, peers, out);
        raft.bootstrap(now, proposal.configuration);
        out.push(Effect::Event(NodeEvent::Founded { cluster: proposal.cluster }));
    }

    /// Creates a cluster of this empty node alone.
    pub(crate) fn create_alone(
        &mut self,
        now: Instant,
        FirstState { cluster, snapshot, .. }: FirstState,
        raft: &mut RaftReplica,
        peers: &mut Peers,
        out: &mut Outbox<Effect>,
    ) {
        self.join(now, cluster, raft, peers, out);
        raft.bootstrap_at(now, snapshot, out);
        out.push(Effect::Event(NodeEvent::Founded { cluster }));
    }

    /// Records that this node belongs to `cluster`.
    pub(crate) fn join(
        &mut self,
        now: Instant,
        cluster: ClusterId,
        raft: &mut RaftReplica,
        peers: &mut Peers,
        out: &mut Outbox<Effect>,
    ) {
        if cluster == ClusterId::NONE || raft.cluster().is_some() {
            return;
        }
        // Written before any entry, so that a disk with a configuration also names its cluster.
        let written = raft.persist_identity(|identity| identity.cluster = cluster, out);
        if let Some(token) = written {
            self.barrier.depend_on(token);
            self.joined_with = Some(token);
        }
        self.barrier.push(Effect::Belong { cluster }, |effect| out.push(effect));
        self.step(now, BootstrapInput::Formed(cluster));
        peers.note_change();
    }

    /// All records up to `token` are durable. Returns whether the cluster of this node became durable.
    pub(crate) fn persisted(
        &mut self,
        now: Instant,
        token: Token,
        out: &mut Outbox<Effect>,
    ) -> bool {
        self.barrier.release(token, |effect| out.push(effect));
        let mut promise = None;
        while self.promises.front().is_some_and(|(written, _)| *written <= token)
            && let Some((_, written)) = self.promises.pop_front()
        {
            promise = Some(written);
        }
        if let Some(promise) = promise {
            self.step(now, BootstrapInput::Persisted(promise));
        }
        self.joined_with.take_if(|written| *written <= token).is_some()
    }
}
