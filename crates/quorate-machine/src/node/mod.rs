//! [`NodeMachine`]: composes the parts of a node. In one step it turns the output of one part into the
//! input of another, and emits one ordered stream of effects.

mod collect_status;
mod shutdown;
pub(crate) mod startup;
pub(crate) mod view;

use quorate_core::{DiskId, Instant, Machine, NodeId, Outbox, Token, mutant};
use quorate_election::{self as election, RollbackCheckInput};
use quorate_kv::{Answer, Failure, UnknownOutcome};
use quorate_membership::{self as membership, HealthDigest};
use quorate_raft::Elected;
use quorate_replication::{self as replication, ConsensusEffect, Leadership as _};

use crate::applier::first_state::FirstState;
use crate::cluster::autopilot::Autopilot;
use crate::cluster::bootstrapping::Bootstrapping;
use crate::cluster::leadership_transfer::LeadershipTransfer;
use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::cluster::state_cap::CapAgreement;
use crate::cluster::state_machine_compatibility::publish_active_version;
use crate::effect::{Effect, NodeInput};
use crate::ephemeral::LEAVING;
use crate::ephemeral::Lifecycle;
use crate::event::NodeEvent;
use crate::message::PeerMessage;
use crate::replica::apply_lag::APPLY_BEHIND;
use crate::replica::raft::RaftReplica;
use crate::replica::session_and_lock_expiry::Expiry;
use crate::requests::Requests;
use crate::requests::context::RequestContext;
use crate::requests::read_confirmation::without_confirmation;

/// A node without I/O of its own: all protocols as one [`Machine`]. Real drivers and the simulator
/// run the same type.
#[derive(Debug)]
pub struct NodeMachine {
    raft: RaftReplica,
    peers: Peers,
    bootstrapping: Bootstrapping,
    autopilot: Autopilot,
    leadership: LeadershipTransfer,
    requests: Requests,
    expiry: Expiry,
    cap: CapAgreement,
    /// `None` unless this node is ephemeral.
    lifecycle: Option<Lifecycle>,
}

impl NodeMachine {
    /// Splits the node into its requests and the context that they need.
    const fn requests<'a>(
        &'a mut self,
        now: Instant,
        out: &'a mut Outbox<Effect>,
    ) -> (&'a mut Requests, RequestContext<'a>) {
        let Self { raft, peers, leadership, requests, .. } = self;
        (requests, RequestContext { now, raft, peers, leadership, out })
    }

    fn receive(
        &mut self,
        now: Instant,
        from: NodeId,
        disk: DiskId,
        message: PeerMessage,
        out: &mut Outbox<Effect>,
    ) {
        let counts = self.raft.configuration().accepts_disk(&from, disk);
        if counts {
            self.raft.remember(&from, disk, &message);
        } else {
            self.autopilot.heard_on_other_disk(from.clone(), disk);
        }
        match message {
            // A stopping node accepts no leadership.
            PeerMessage::Election(election::Message::TimeoutNow { .. })
                if self.leadership.is_stopping() => {}
            PeerMessage::Election(message) => {
                let counts = counts || mutant!("another-disk-votes");
                if let Some(input) = Elected::received(from, message, counts) {
                    self.raft.vote(now, input);
                }
            }
            PeerMessage::Replication(message) => {
                // The election sees the term first, so that both protocols agree on it.
                let seen = election::Input::TermSeen { term: message.term(), from: from.clone() };
                self.raft.vote(now, seen);
                self.settle(now, out);
                // A follower that has no room for more unapplied entries stays silent. The leader treats that as a
                // lost message, and probes again.
                let is_append = matches!(message, replication::Message::Append { .. });
                if is_append && self.raft.state().lag().is_full() {
                    return;
                }
                // Acknowledgements count only from the disk that the configuration names.
                if counts || !message.is_answer() || mutant!("another-disk-acks") {
                    let is_empty_pod =
                        self.lifecycle.is_some() && self.raft.configuration().is_empty();
                    let sender = is_empty_pod.then(|| from.clone());
                    self.raft.replicate(now, replication::Input::Received { from, message });
                    self.raft.write_pieces(out);
                    if let Some(leader) = sender
                        && !self.raft.configuration().is_empty()
                    {
                        self.peers.got_log_from(leader);
                    }
                }
            }
            PeerMessage::Forward { id, wait_ms, request } => {
                let counts = counts || mutant!("another-disk-confirms-read");
                let request = if counts { request } else { without_confirmation(request) };
                let (requests, mut ctx) = self.requests(now, out);
                requests.forwarded(from, id, wait_ms, request, &mut ctx);
            }
            PeerMessage::Answer { id, answer } => {
                if let Some(lifecycle) = &mut self.lifecycle
                    && lifecycle.answered(id, &answer)
                {
                    return;
                }
                let (requests, mut ctx) = self.requests(now, out);
                requests.answered(&from, id, answer, &mut ctx);
            }
            PeerMessage::Bootstrap(message) => {
                let is_member = self.raft.cluster().is_none() && self.peers.has_configuration();
                self.bootstrapping.received(now, from, message, is_member);
            }
            PeerMessage::RollbackCheck(message) => {
                let input = RollbackCheckInput::Received { from, disk, message };
                self.raft.check_rollback(now, input, out);
            }
        }
    }

    /// Creates a cluster of this node alone, unless it has a cluster or a log already.
    fn create(&mut self, now: Instant, state: FirstState, out: &mut Outbox<Effect>) {
        if self.raft.cluster().is_some() || !self.raft.configuration().is_empty() {
            return;
        }
        // The term reaches the disk before the state, so that a crash can't leave the cluster with a low one.
        let seen = election::Input::TermSeen { term: state.term, from: self.raft.me().clone() };
        self.raft.vote(now, seen);
        self.settle(now, out);
        self.bootstrapping.create_alone(now, state, &mut self.raft, &mut self.peers, out);
    }

    fn persisted(&mut self, now: Instant, token: Token, out: &mut Outbox<Effect>) {
        self.leadership.disk_answered();
        self.raft.persisted(now, token, out);
        if self.bootstrapping.persisted(now, token, out)
            && let Some(cluster) = self.raft.cluster()
        {
            self.peers.set_cluster(now, cluster);
        }
    }

    /// Passes outputs between the parts until none is left.
    fn settle(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        while !(self.raft.is_quiet() && self.peers.is_quiet() && self.bootstrapping.is_quiet()) {
            let mut turn = self.raft.begin_turn();
            while let Some(effect) = self.raft.next(now, &mut turn) {
                self.raft_effect(now, effect, out);
            }
            self.peers.settle(&mut self.raft, out);
            self.bootstrapping.settle(now, &mut self.raft, &mut self.peers, out);
        }
    }

    fn raft_effect(
        &mut self,
        now: Instant,
        effect: ConsensusEffect<Elected>,
        out: &mut Outbox<Effect>,
    ) {
        match effect {
            ConsensusEffect::Led => {
                self.expiry.led(Some(now));
                self.autopilot.led(Some(now));
                let (requests, mut ctx) = self.requests(now, out);
                requests.led(&mut ctx);
            }
            ConsensusEffect::News(event) => self.election_event(now, event, out),
            ConsensusEffect::RolledBack(entries) => {
                let (requests, mut ctx) = self.requests(now, out);
                requests.rolled_back(entries, &mut ctx);
            }
            ConsensusEffect::Log(output) => self.log_output(now, output, out),
            effect => self.raft.carry_out(effect, out),
        }
    }

    fn election_event(&mut self, now: Instant, event: election::Event, out: &mut Outbox<Effect>) {
        let event = match event {
            election::Event::BecameLeader { term } => {
                self.raft.elected();
                self.leadership.begin(now, self.raft.config());
                NodeEvent::BecameLeader { term }
            }
            election::Event::BecameFollower { leader, term } => {
                self.raft.follows(leader.as_ref());
                self.expiry.led(None);
                self.autopilot.led(None);
                let (requests, mut ctx) = self.requests(now, out);
                requests.forward_queued(&mut ctx);
                NodeEvent::BecameFollower { term, leader }
            }
            election::Event::QuorumLost => NodeEvent::QuorumLost,
            election::Event::QuorumRegained => NodeEvent::QuorumRegained,
            election::Event::BecameCandidate { .. } => return,
            election::Event::TransferStarted { to } => {
                NodeEvent::TransferStarted { to, why: self.leadership.reason() }
            }
            election::Event::TransferCompleted { to, term } => {
                let answer = Answer::TransferCompleted { leader: to.clone(), term };
                return self.transfer_ended(
                    now,
                    &answer,
                    NodeEvent::TransferCompleted { to, term },
                    out,
                );
            }
            election::Event::TransferFailed { to, told } => {
                let answer = match (self.raft.is_leading(), told) {
                    (false, _) => Answer::Unknown(UnknownOutcome::Deposed { at: None }),
                    (true, true) => Answer::Unknown(UnknownOutcome::TransferPending),
                    (true, false) => Answer::Failed(Failure::TransferTimedOut),
                };
                return self.transfer_ended(now, &answer, NodeEvent::TransferFailed { to }, out);
            }
        };
        out.push(Effect::Event(event));
    }

    fn transfer_ended(
        &mut self,
        now: Instant,
        answer: &Answer,
        event: NodeEvent,
        out: &mut Outbox<Effect>,
    ) {
        let failed = matches!(event, NodeEvent::TransferFailed { .. });
        // If the next transfer has begun already, the requests wait for its end.
        let is_last = self.leadership.target(&self.raft).is_none();
        if is_last {
            self.leadership.transfer_ended(now, failed, self.raft.config());
            let (requests, mut ctx) = self.requests(now, out);
            requests.transfer_ended(answer, &mut ctx);
        }
        out.push(Effect::Event(event));
        if is_last && failed && self.raft.is_leading() {
            let (requests, mut ctx) = self.requests(now, out);
            requests.serve_held(&mut ctx);
        }
        self.leadership.resign_if_stopping(now, &mut self.raft);
    }

    fn log_output(&mut self, now: Instant, output: replication::Output, out: &mut Outbox<Effect>) {
        use replication::Output;
        let (requests, mut ctx) = self.requests(now, out);
        match output {
            Output::Proposed { id, at } => requests.placed(id.0, at, &ctx),
            Output::Refused { id, why } => requests.refused(id.0, &why, &mut ctx),
            Output::ChangeRefused { id, why } => requests.change_refused(id.0, why, &mut ctx),
            Output::ReadAt { id, index } => requests.readable(id.0, index, &mut ctx),
            Output::ReadRefused { id } => requests.read_refused(id.0, &mut ctx),
            Output::Deposed => requests.deposed(&mut ctx),
            Output::Committed(_) => self.apply(now, out),
            Output::Install(snapshot) => {
                self.raft.install(snapshot, out);
                self.apply(now, out);
            }
            Output::SnapshotWanted { at } => self.raft.snapshot_wanted(now, at, out),
            Output::Diverged { at } => {
                self.raft.diverged(at, out);
                self.peers.set_health(now, HealthDigest::Unhealthy);
            }
            Output::StatesDiffer { peer, at } => self.raft.peer_differs(peer, at, out),
            Output::Distrusted { peer, why } => {
                out.push(Effect::Event(NodeEvent::Distrusted { peer, why }));
            }
            // `Consensus` handles them.
            Output::Persist(_)
            | Output::Send { .. }
            | Output::LeaderHeard { .. }
            | Output::PeerHeard { .. }
            | Output::CaughtUp { .. }
            | Output::Removed => {}
        }
    }

    /// Applies committed entries and answers the requests that waited for them.
    fn apply(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        if self.raft.is_witness() {
            return;
        }
        let Self { raft, peers, leadership, requests, expiry, .. } = self;
        let mut ctx = RequestContext { now, raft, peers, leadership, out };
        while let Some((entry, reply)) = ctx.raft.apply_next(now) {
            expiry.applied(&entry, ctx.raft);
            requests.committed(&entry, reply, &mut ctx);
            ctx.raft.take_snapshot(now, ctx.out);
        }
        ctx.raft.send_batch(ctx.out);
        ctx.raft.measure_apply_lag(now);
        requests.state_changed(&mut ctx);
    }

    /// After gossip or the configuration may have changed: informs the bootstrap and the driver.
    fn update_peers(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        publish_active_version(now, &self.raft, &mut self.peers);
        if !self.peers.update(now, &self.raft) {
            return;
        }
        let (requests, mut ctx) = self.requests(now, out);
        requests.report_other_state_machines(&mut ctx);
        let discovery = self.peers.discovery(&self.raft);
        if self.raft.cluster().is_none()
            && let Some(cluster) = self.peers.cluster_of_the_log(self.raft.me())
        {
            // The leader's entries arrived before the bootstrap's result.
            self.bootstrapping.join(now, cluster, &mut self.raft, &mut self.peers, out);
        }
        self.bootstrapping.saw(now, discovery);
        self.peers.update_connections(now, &self.raft, out);
    }

    /// Checks whether another voter should lead.
    fn check_leadership(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        if self.leadership.transfer_if_drained(now, &mut self.raft) {
            self.settle(now, out);
        }
        let Self { raft, peers, leadership, requests, .. } = self;
        leadership.watch_disk(now, raft);
        if !raft.is_leading() {
            if let Some((leader, change)) = leadership.vote_to_return(now, raft, peers) {
                requests.ask_for(leader, change, out);
            }
            return;
        }
        if leadership.resigns(now, raft) {
            return self.settle(now, out);
        }
        if leadership.transfer_after_vote(now, raft, peers) {
            self.settle(now, out);
        }
        if self.leadership.transfer_if_better(now, &mut self.raft, &self.peers) {
            self.settle(now, out);
        }
    }

    /// Lets the autopilot make its next change, if a check is due.
    fn run_autopilot(&mut self, now: Instant) {
        if self.autopilot.deadline().is_some_and(|due| due <= now)
            && let Some(change) = self.autopilot.check(now, Members::new(&self.raft, &self.peers))
        {
            self.raft.change_unasked(now, change);
        }
    }

    /// Runs after every input and wake-up: takes the steps that a change anywhere in the node may have made possible.
    fn finish(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        let (requests, mut ctx) = self.requests(now, out);
        if requests.activate_state_machine(&mut ctx) {
            self.settle(now, out);
        }
        if self.raft.resigns_after_divergence(now) {
            self.settle(now, out);
        }
        self.raft.rejoin_if_diverged(out);
        let (requests, mut ctx) = self.requests(now, out);
        requests.answer_levels(&mut ctx);
        self.check_leadership(now, out);
        let (requests, mut ctx) = self.requests(now, out);
        if requests.propose_queued(&mut ctx) {
            self.settle(now, out);
        }
        let (requests, mut ctx) = self.requests(now, out);
        if requests.expire_keys(&mut ctx) {
            self.settle(now, out);
        }
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.step(now, &self.raft, out);
        }
        if self.leadership.is_stopping() && !self.peers.has_left(self.raft.me()) {
            self.leave_gossip(now);
            self.settle(now, out);
        }
    }
}

impl Machine for NodeMachine {
    type Input = NodeInput;
    type Output = Effect;

    fn handle(&mut self, now: Instant, input: NodeInput, out: &mut Outbox<Effect>) {
        let concerns_peers = matches!(
            input,
            NodeInput::Packet { .. }
                | NodeInput::Resolved { .. }
                | NodeInput::Gossip(_)
                | NodeInput::PeerConnected { .. }
                | NodeInput::PeerLost { .. }
        );
        match input {
            NodeInput::Message { from, disk, message } => {
                self.receive(now, from, disk, message, out);
            }
            NodeInput::Packet { from, over, packet } => {
                self.peers.step(now, membership::Input::Received { from, over, packet });
            }
            NodeInput::Encoded(snapshot) => self.raft.encoded(now, snapshot, out),
            NodeInput::Described(head) => {
                self.raft.replicate(now, replication::Input::Described(head));
            }
            NodeInput::Create(state) => self.create(now, *state, out),
            NodeInput::Decoded(state) => {
                self.raft.finish_work(state, out);
                self.apply(now, out);
            }
            NodeInput::Resolved { name, addresses } => {
                self.peers.step(now, membership::Input::Resolved { name, addresses });
            }
            NodeInput::Gossip(input) => self.peers.step(now, input),
            NodeInput::PeerConnected { peer, disk } => {
                self.peers.connected(now, &peer);
                self.raft.peer_connected(now, peer, disk, out);
                let (requests, mut ctx) = self.requests(now, out);
                requests.peer_connected(&mut ctx);
            }
            NodeInput::PeerLost { peer, refused } => {
                self.peers.lost(now, &peer);
                self.raft.peer_lost(now, &peer, refused, out);
                let (requests, mut ctx) = self.requests(now, out);
                requests.peer_lost(&peer, &mut ctx);
            }
            NodeInput::Persisted(token) => self.persisted(now, token, out),
            NodeInput::Request { id, deadline, request } => {
                let (requests, mut ctx) = self.requests(now, out);
                requests.requested(id, deadline, request, &mut ctx);
            }
            NodeInput::Health(health) => {
                let is_diverged = self.raft.is_diverged();
                let health = if is_diverged { HealthDigest::Unhealthy } else { health };
                self.peers.set_health(now, health);
            }
            NodeInput::Leaving(phase) => {
                if let Some(lifecycle) = &mut self.lifecycle {
                    lifecycle.leaving(now, phase);
                    self.peers.set_tag(now, LEAVING, Some(phase.tag()));
                }
            }
            NodeInput::Tag { name, value } => self.peers.set_optional_tag(now, name, value),
            NodeInput::Stop => self.stop(now, out),
        }
        self.settle(now, out);
        // An entry may have brought a new configuration.
        if concerns_peers || self.peers.lacks_configuration(&self.raft) {
            self.update_peers(now, out);
            self.settle(now, out);
        }
        if !self.raft.disk_trust().is_trusted() {
            self.raft.wake_rollback_check(now, out);
        }
        let (requests, mut ctx) = self.requests(now, out);
        requests.activate_formats(&mut ctx);
        self.finish(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|due| due <= now);
        if self.raft.resume_applying(now) {
            self.apply(now, out);
        }
        self.raft.measure_apply_lag(now);
        self.peers.set_tag(now, APPLY_BEHIND, self.raft.state().lag().tag(now));
        self.raft.wake_election(now);
        self.settle(now, out);
        if is_due(self.peers.deadline()) || is_due(self.bootstrapping.deadline()) {
            self.peers.wake(now);
            self.bootstrapping.wake(now);
            self.settle(now, out);
            self.update_peers(now, out);
            self.cap.step(now, &mut self.raft, &self.peers);
            self.settle(now, out);
        }
        let (requests, mut ctx) = self.requests(now, out);
        requests.serve_reads(&mut ctx);
        requests.expire(&mut ctx);
        self.expiry.wake(now, &mut self.raft);
        self.run_autopilot(now);
        let disk_trust = self.raft.disk_trust();
        if !disk_trust.is_trusted() || is_due(disk_trust.deadline()) {
            self.raft.wake_rollback_check(now, out);
        }
        self.raft.wake_log(now);
        self.settle(now, out);
        // Settling may have made the log due again, for example to tell followers of a commit: do
        // that in the same turn.
        if is_due(self.raft.replicator().deadline()) {
            self.raft.wake_log(now);
            self.settle(now, out);
        }
        self.finish(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        [
            self.raft.deadline(),
            self.requests.deadline(&self.raft),
            self.expiry.deadline(&self.raft),
            self.autopilot.deadline(),
            self.peers.deadline(),
            self.bootstrapping.deadline(),
            self.raft.disk_trust().deadline(),
            self.leadership.deadline(&self.raft),
            self.lifecycle.as_ref().and_then(Lifecycle::deadline),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}
