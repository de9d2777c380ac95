//! The state machine of the cluster bootstrap: Paxos acceptor, proposer and learner.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{
    BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, Configuration, Instant,
    Machine, MemberKind, NodeId, Outbox, Rng, mutant,
};

use super::acceptor;
use super::config::BootstrapConfig;
use super::discovery::Discovery;
use super::message::BootstrapMessage as Message;
use super::proposer::Round;
use super::status::BootstrapStatus;

/// An input of the bootstrap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootstrapInput {
    /// The discovered nodes have changed.
    Saw(Discovery),
    /// A message arrived.
    Received {
        /// The sender, as authenticated by the transport.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// This promise and every earlier promise are durable.
    Persisted(BootstrapPromise),
    /// The node has a configuration in its log, so there is nothing to decide.
    Formed(ClusterId),
}

/// An output of the bootstrap. Carry outputs out in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootstrapOutput {
    /// Make the promise durable. The outputs that follow depend on it.
    Persist(BootstrapPromise),
    /// Send a message. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// The proposal is chosen and names this node. Its log begins with this configuration.
    Founded(BootstrapProposal),
    /// Two proposals were chosen: a seed lost its disk, or the seed lists differ. This node keeps
    /// its cluster.
    Conflict {
        /// The cluster of this node.
        ours: ClusterId,
        /// The other cluster.
        theirs: ClusterId,
    },
}

/// Decides the first members of a cluster, once.
#[derive(Debug)]
pub struct Bootstrap {
    me: NodeId,
    config: BootstrapConfig,
    rng: Rng,
    discovery: Discovery,
    /// A cluster that a peer has reported but gossip has not, valid until `act_at`. It is never
    /// passed on, or two nodes could confirm a cluster that does not exist to each other forever.
    reported_cluster: Option<ClusterId>,
    /// The newest promise, durable or not. Every change is a [`BootstrapOutput::Persist`] in the
    /// same step.
    promise: BootstrapPromise,
    durable: bool,
    formed: Option<ClusterId>,
    /// The chosen proposal, once it is known.
    chosen: Option<(BootstrapBallot, BootstrapProposal)>,
    round: Option<Round>,
    round_until: Instant,
    /// The highest known round of any node.
    seen: u64,
    /// When to begin a round or to repeat a request.
    act_at: Instant,
    /// Since when no other node has proposed and the discovered nodes have stayed the same.
    quiet_since: Instant,
    /// Whether this node waits for better-ranked candidates before it proposes.
    defers: bool,
}

impl Bootstrap {
    /// Creates the bootstrap from the promise and the cluster on the node's disk.
    #[must_use]
    pub fn new(
        me: NodeId,
        config: BootstrapConfig,
        promise: BootstrapPromise,
        formed: Option<ClusterId>,
        rng: Rng,
        now: Instant,
    ) -> Self {
        let seen = promise.promised.round;
        let chosen =
            promise.accepted.clone().filter(|(_, proposal)| Some(proposal.cluster) == formed);
        Self {
            me,
            config,
            rng,
            discovery: Discovery::default(),
            reported_cluster: None,
            promise,
            durable: true,
            formed,
            chosen,
            round: None,
            round_until: now,
            seen,
            act_at: now,
            quiet_since: now,
            defers: true,
        }
    }

    /// Makes this node propose without waiting for better-ranked candidates, because it knows that they never will.
    pub const fn propose_first(&mut self) {
        self.defers = false;
    }

    /// The newest promise of this node, durable or not.
    #[must_use]
    pub const fn promise(&self) -> &BootstrapPromise {
        &self.promise
    }

    /// The state, for operators.
    #[must_use]
    pub fn status(&self) -> BootstrapStatus {
        if let Some(cluster) = self.formed {
            return BootstrapStatus::Formed(cluster);
        }
        if let Some(cluster) = self.cluster().or(self.reported_cluster) {
            return BootstrapStatus::Joining(cluster);
        }
        if let Some(name) = self.ambiguous_seed() {
            return BootstrapStatus::AmbiguousSeed(name.to_owned());
        }
        if let Some(round) = &self.round {
            return BootstrapStatus::Asking(round.missing());
        }
        let heard = self.discovery.seeds.iter().flatten().count();
        let listed = self.discovery.seeds.len();
        let seen = self.discovery.ranked().len();
        let min_nodes = self.config.min_nodes;
        if listed == 0 && min_nodes > 1 {
            BootstrapStatus::NoSeeds
        } else if listed > 0 && min_nodes == 1 {
            BootstrapStatus::OnlyJoins
        } else if !self.discovery.hears_most_seeds() {
            BootstrapStatus::WaitingForSeeds { heard, listed }
        } else if seen < min_nodes {
            BootstrapStatus::WaitingForNodes { seen, min_nodes }
        } else {
            let best = self.discovery.ranked().first().copied().cloned();
            BootstrapStatus::WaitingFor(best.unwrap_or_else(|| self.me.clone()))
        }
    }

    /// The cluster of this name, if one is known.
    fn cluster(&self) -> Option<ClusterId> {
        let chosen = self.chosen.as_ref().map(|(_, proposal)| proposal.cluster);
        self.formed.or(chosen).or_else(|| self.gossiped_cluster())
    }

    /// The seed that keeps this node from proposing or accepting a cluster. A node that only joins counts no seeds.
    fn ambiguous_seed(&self) -> Option<&str> {
        self.discovery.ambiguous_seed.as_deref().filter(|_| self.config.min_nodes > 1)
    }

    /// A cluster that gossip reports.
    fn gossiped_cluster(&self) -> Option<ClusterId> {
        self.discovery.cluster.filter(|cluster| !self.accepted_cluster(*cluster))
    }

    /// Whether `cluster` is the proposal that this node has accepted. Its proposer may be gone
    /// permanently, so this node continues until it knows that the proposal was chosen.
    fn accepted_cluster(&self, cluster: ClusterId) -> bool {
        self.promise.accepted.as_ref().is_some_and(|(_, proposal)| proposal.cluster == cluster)
    }

    fn received(
        &mut self,
        now: Instant,
        from: NodeId,
        message: Message,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        if !message.is_sound() {
            return;
        }
        if let Message::Chosen { ballot, proposal } = message {
            return self.learn(ballot, proposal, out);
        }
        if let Some(cluster) = self.cluster() {
            if matches!(message, Message::Prepare { .. } | Message::Accept { .. }) {
                let message = match self.chosen.clone() {
                    Some((ballot, proposal)) => Message::Chosen { ballot, proposal },
                    None => Message::Exists { cluster },
                };
                out.push(BootstrapOutput::Send { to: from, message });
            }
            return;
        }
        // If the report is true, this node must not help to create a second cluster.
        if self.reported_cluster.is_some() {
            return;
        }
        // The proposer may have seen only one address of the same name.
        if self.ambiguous_seed().is_some() {
            return;
        }
        if matches!(message, Message::Prepare { .. } | Message::Accept { .. }) {
            self.quiet_since = now;
        }
        match message {
            Message::Prepare { ballot } => self.prepare(from, &ballot, out),
            Message::Accept { ballot, proposal } => self.accept(from, &ballot, &proposal, out),
            Message::Promise { ballot, accepted } => {
                if self.is_mine(&ballot) {
                    self.promised(from, accepted, out);
                }
            }
            Message::Accepted { ballot } => {
                if self.is_mine(&ballot) {
                    self.accepted(from, out);
                }
            }
            Message::Refused { ballot, promised } => {
                if self.observe_round(&promised) && self.is_mine(&ballot) {
                    self.give_up(now);
                }
            }
            Message::Exists { cluster } => {
                if !self.accepted_cluster(cluster) {
                    self.round = None;
                    self.reported_cluster = Some(cluster);
                    self.act_at = now + REPORTED_CLUSTER_MAX;
                }
            }
            Message::Chosen { .. } => {}
        }
    }

    // Acceptor.

    /// Notes the round of `ballot`. Returns `false` if the round is too far ahead to come from a
    /// correct node.
    ///
    /// A peer could otherwise jump to the last possible round. With this limit, getting there takes
    /// 2^32 steps, each with a durable promise.
    fn observe_round(&mut self, ballot: &BootstrapBallot) -> bool {
        let furthest = self.seen.saturating_add(LEAP_MAX);
        self.seen = self.seen.max(ballot.round.min(furthest));
        ballot.round <= furthest
    }

    fn prepare(
        &mut self,
        from: NodeId,
        ballot: &BootstrapBallot,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        if !self.observe_round(ballot) {
            return;
        }
        let is_new = *ballot != self.promise.promised;
        if !acceptor::prepare(&mut self.promise, ballot) {
            return self.refuse(from, ballot, out);
        }
        if is_new && !mutant!("bootstrap-promise-not-durable") {
            self.persist(out);
        }
        let ballot = ballot.clone();
        let accepted = self.promise.accepted.clone();
        out.push(BootstrapOutput::Send {
            to: from,
            message: Message::Promise { ballot, accepted },
        });
    }

    fn accept(
        &mut self,
        from: NodeId,
        ballot: &BootstrapBallot,
        proposal: &BootstrapProposal,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        if !self.observe_round(ballot) {
            return;
        }
        // The node does not answer, so that the status of the proposer shows it as missing.
        if *ballot >= self.promise.promised && self.lacks_quorum_of_disks(proposal) {
            return;
        }
        let before = self.promise.accepted.as_ref().map(|(ballot, _)| ballot);
        let is_new = before != Some(ballot);
        if !acceptor::accept(&mut self.promise, ballot, proposal) {
            return self.refuse(from, ballot, out);
        }
        if is_new && !mutant!("bootstrap-promise-not-durable") {
            self.persist(out);
        }
        let message = Message::Accepted { ballot: ballot.clone() };
        out.push(BootstrapOutput::Send { to: from, message });
    }

    /// Whether this node sees no quorum of `proposal` on the proposed disks. Members on other disks
    /// cannot vote, so the new cluster could never elect a leader.
    ///
    /// Waiting for unseen nodes delays nothing, since all proposed members must accept anyway.
    fn lacks_quorum_of_disks(&self, proposal: &BootstrapProposal) -> bool {
        let configuration = &proposal.configuration;
        !configuration.has_quorum(|id| {
            let seen = self.discovery.candidates.get(id);
            seen.is_some_and(|candidate| configuration.accepts_disk(id, candidate.disk))
        })
    }

    fn refuse(&self, to: NodeId, ballot: &BootstrapBallot, out: &mut Outbox<BootstrapOutput>) {
        let ballot = ballot.clone();
        let promised = self.promise.promised.clone();
        out.push(BootstrapOutput::Send { to, message: Message::Refused { ballot, promised } });
    }

    fn persist(&mut self, out: &mut Outbox<BootstrapOutput>) {
        self.durable = false;
        out.push(BootstrapOutput::Persist(self.promise.clone()));
    }

    // Proposer.

    fn is_mine(&self, ballot: &BootstrapBallot) -> bool {
        self.round.as_ref().is_some_and(|round| round.ballot == *ballot)
    }

    /// The proposal of this node, if it is its turn to propose.
    fn next_proposal(&self, now: Instant) -> Option<BootstrapProposal> {
        // A node that joins a cluster, or creates one alone, proposes nothing to other nodes.
        if self.cluster().is_some()
            || self.config.min_nodes < 2
            || self.ambiguous_seed().is_some()
            || !self.discovery.hears_most_seeds()
        {
            return None;
        }
        // The first candidate proposes first. The others wait by rank, in case it only joins or
        // hangs.
        let rank = self.discovery.ranked().iter().position(|id| **id == self.me)?;
        let wait = self.config.round_max.saturating_mul(u32::try_from(rank).ok()? * 2);
        if self.defers && now < self.quiet_since + wait {
            return None;
        }
        // An accepted proposal may have been chosen, so it is completed even if fewer nodes are
        // discovered.
        let carried = self.promise.accepted.as_ref().map(|(_, proposal)| proposal.clone());
        carried.or_else(|| {
            let configuration = self.discovery.best(self.config.min_nodes)?;
            Some(BootstrapProposal { cluster: ClusterId::NONE, configuration })
        })
    }

    /// A configuration of this node alone, if it may create a cluster without asking: it has no
    /// seeds, and has promised nothing to other proposers.
    fn single_node(&self) -> Option<Configuration> {
        let is_unbound = self.discovery.seeds.is_empty()
            && self.config.min_nodes == 1
            && self.promise == BootstrapPromise::default();
        let me = self.discovery.candidates.get(&self.me)?;
        if !is_unbound || me.kind != MemberKind::Voter {
            return None;
        }
        Some(Configuration::of_members([(self.me.clone(), me.member())].into()))
    }

    fn begin_round(
        &mut self,
        now: Instant,
        mut proposal: BootstrapProposal,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        let Some(next) = self.seen.checked_add(1) else { return };
        if proposal.cluster == ClusterId::NONE {
            proposal.cluster = self.draw_cluster();
        }
        self.seen = next;
        let priority = self.discovery.candidates.get(&self.me).map_or(0, |me| me.priority);
        let ballot =
            BootstrapBallot { round: self.seen, priority, proposer: Some(self.me.clone()) };
        // The promise is durable before the round is announced, so that a restarted node does not
        // use the ballot for another proposal.
        let promised = acceptor::prepare(&mut self.promise, &ballot);
        debug_assert!(promised, "the round is higher than every promised round");
        self.persist(out);
        self.round = Some(Round::new(ballot, self.discovery.seeds.clone(), proposal));
        self.round_until = now + self.config.round_max;
        self.send_request_and_wait(now, out);
    }

    fn draw_cluster(&mut self) -> ClusterId {
        let high = u128::from(self.rng.next_u64());
        ClusterId((high << 64 | u128::from(self.rng.next_u64())).max(1))
    }

    /// Sends the request of this round, and schedules its repetition.
    fn send_request_and_wait(&mut self, now: Instant, out: &mut Outbox<BootstrapOutput>) {
        self.act_at = now + self.config.retry;
        self.send_request(out);
    }

    fn send_request(&self, out: &mut Outbox<BootstrapOutput>) {
        let Some(round) = &self.round else { return };
        let ballot = round.ballot.clone();
        let proposal = round.proposal.clone();
        let message = if !round.is_accepting() {
            Message::Prepare { ballot }
        } else if self.lacks_quorum_of_disks(&proposal) {
            // The proposal may have been chosen, so the round waits instead of proposing another
            // one.
            return;
        } else {
            Message::Accept { ballot, proposal }
        };
        for to in round.missing().into_iter().filter(|id| *id != self.me) {
            out.push(BootstrapOutput::Send { to, message: message.clone() });
        }
    }

    fn promised(
        &mut self,
        from: NodeId,
        accepted: Option<(BootstrapBallot, BootstrapProposal)>,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        let Some(round) = &mut self.round else { return };
        if !round.promised(from, accepted) {
            return;
        }
        let ballot = round.ballot.clone();
        let proposal = round.proposal.clone();
        self.send_request(out);
        // If this node has promised a higher ballot meanwhile, this round has ended.
        if !self.lacks_quorum_of_disks(&proposal)
            && acceptor::accept(&mut self.promise, &ballot, &proposal)
        {
            self.persist(out);
        }
    }

    fn accepted(&mut self, from: NodeId, out: &mut Outbox<BootstrapOutput>) {
        let Some(round) = &mut self.round else { return };
        if !round.accepted(from) {
            return;
        }
        let ballot = round.ballot.clone();
        let proposal = round.proposal.clone();
        let asked = round.asked();
        self.learn(ballot, proposal, out);
        self.send_decision(asked, out);
    }

    /// First members that have missed the chosen proposal.
    fn uninformed(&self) -> impl Iterator<Item = &NodeId> {
        let chosen = self.chosen.iter();
        chosen.flat_map(|(_, proposal)| {
            let named =
                |id: &&NodeId| **id != self.me && proposal.configuration.member(id).is_some();
            self.discovery.candidates.keys().filter(named)
        })
    }

    fn send_decision(&self, nodes: BTreeSet<NodeId>, out: &mut Outbox<BootstrapOutput>) {
        let Some((ballot, proposal)) = &self.chosen else { return };
        for to in nodes.into_iter().filter(|id| *id != self.me) {
            let ballot = ballot.clone();
            let proposal = proposal.clone();
            out.push(BootstrapOutput::Send { to, message: Message::Chosen { ballot, proposal } });
        }
    }

    fn learn(
        &mut self,
        ballot: BootstrapBallot,
        proposal: BootstrapProposal,
        out: &mut Outbox<BootstrapOutput>,
    ) {
        if !self.observe_round(&ballot) {
            return;
        }
        let known =
            self.formed.or_else(|| self.chosen.as_ref().map(|(_, proposal)| proposal.cluster));
        if let Some(ours) = known {
            if ours != proposal.cluster {
                out.push(BootstrapOutput::Conflict { ours, theirs: proposal.cluster });
            }
            return;
        }
        acceptor::learn(&mut self.promise, &ballot, &proposal);
        self.persist(out);
        self.round = None;
        self.chosen = Some((ballot, proposal.clone()));
        if proposal.configuration.member(&self.me).is_some() {
            self.formed = Some(proposal.cluster);
            out.push(BootstrapOutput::Founded(proposal));
        }
    }

    /// Ends the round and waits, since another proposer is ahead.
    fn give_up(&mut self, now: Instant) {
        self.round = None;
        self.act_at = now + self.rng.duration(self.config.retry, self.config.round_max);
    }

    fn persisted(&mut self, promise: &BootstrapPromise, out: &mut Outbox<BootstrapOutput>) {
        if *promise != self.promise {
            return;
        }
        self.durable = true;
        // The answers of this node to itself count once they are durable, like those of the others.
        let Some(round) = &self.round else { return };
        if round.ballot != self.promise.promised {
            return;
        }
        let ballot = round.ballot.clone();
        let accepted_now =
            self.promise.accepted.as_ref().is_some_and(|(accepted_in, _)| *accepted_in == ballot);
        if round.is_accepting() && accepted_now {
            self.accepted(self.me.clone(), out);
        } else if !round.is_accepting() {
            self.promised(self.me.clone(), self.promise.accepted.clone(), out);
        }
    }
}

impl Machine for Bootstrap {
    type Input = BootstrapInput;
    type Output = BootstrapOutput;

    fn handle(&mut self, now: Instant, input: BootstrapInput, out: &mut Outbox<BootstrapOutput>) {
        match input {
            BootstrapInput::Saw(discovery) => {
                if discovery != self.discovery {
                    if discovery.ranked() != self.discovery.ranked() {
                        self.quiet_since = now;
                    }
                    self.discovery = discovery;
                    if self.round.is_none() {
                        self.act_at = self.act_at.max(now + self.config.settle);
                    }
                }
            }
            BootstrapInput::Received { from, message } => self.received(now, from, message, out),
            BootstrapInput::Persisted(promise) => self.persisted(&promise, out),
            BootstrapInput::Formed(cluster) => {
                self.formed = Some(cluster);
                self.round = None;
            }
        }
        if self.cluster().is_some() || self.ambiguous_seed().is_some() {
            self.round = None;
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<BootstrapOutput>) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        self.reported_cluster = None;
        let uninformed: BTreeSet<NodeId> = self.uninformed().cloned().collect();
        if !uninformed.is_empty() {
            self.act_at = now + self.config.retry;
            return self.send_decision(uninformed, out);
        }
        if self.round.is_some() {
            if now < self.round_until {
                return self.send_request_and_wait(now, out);
            }
            self.give_up(now);
            return;
        }
        self.act_at = now + self.config.retry;
        if let Some(configuration) = self.single_node() {
            let proposal = BootstrapProposal { cluster: self.draw_cluster(), configuration };
            let ballot = BootstrapBallot { round: 1, ..BootstrapBallot::default() };
            self.learn(ballot, proposal, out);
        } else if let Some(proposal) = self.next_proposal(now) {
            self.begin_round(now, proposal, out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        // A node without a cluster keeps acting, except while its promise is being written.
        if self.uninformed().next().is_some() {
            return Some(self.act_at);
        }
        let waits = self.cluster().is_none() && !self.discovery.candidates.is_empty();
        (waits && (self.durable || self.round.is_some())).then_some(self.act_at)
    }
}

/// How long the report of a peer keeps this node from creating a cluster. Gossip contacts lost
/// nodes every 30 s and reports an existing cluster by then. If not, the next round asks again, and
/// members of an existing cluster refuse.
const REPORTED_CLUSTER_MAX: Duration = Duration::from_secs(30);

/// No correct node is so many rounds ahead of another.
const LEAP_MAX: u64 = 1 << 32;
