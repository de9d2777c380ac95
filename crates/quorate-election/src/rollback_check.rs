//! The rollback check: detects at the start of a node that its disk was restored from an old copy.
//!
//! Such a disk looks valid, but lacks votes and entries that other nodes rely on and remember. A
//! starting node therefore asks them. Until they have answered, it neither votes nor campaigns, and
//! acknowledges no entries. If a peer remembers more than the disk holds, the disk gets a new
//! [`DiskId`], and the cluster treats it like an empty replacement disk.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{
    BootEpoch, Configuration, DiskId, Instant, LogId, LogView, NodeId, Outbox, mutant,
};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::message::Message;
use crate::peer_memory::{PeerMemories, PeerMemory};

/// The messages of the rollback check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollbackCheckMessage {
    /// The sender has started, and asks for the receiver's memory of its disk.
    Ask {
        /// The boot number of the sender.
        boot: BootEpoch,
    },
    /// The answer to an `Ask`.
    Tell {
        /// The boot number in the `Ask`.
        boot: BootEpoch,
        /// The sender's memory of the receiver's disk, since the sender's own start.
        promised: PeerMemory,
        /// The sender's newest entry.
        tip: LogId,
        /// The members in the sender's log. Those in the receiver's log may be outdated.
        configuration: Configuration,
    },
    /// The sender has passed its check. The receiver may repeat unanswered requests.
    Ready,
}

/// An input of the rollback check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RollbackCheckInput {
    /// A connection to this peer is open.
    Connected(NodeId),
    /// The connection to a peer was lost.
    Lost {
        /// The peer.
        peer: NodeId,
        /// Whether the peer's host reports that its process is gone. The memory of that process is
        /// then lost.
        refused: bool,
    },
    /// A message from a peer arrived.
    Received {
        /// The sender.
        from: NodeId,
        /// The sender's disk.
        disk: DiskId,
        /// The message.
        message: RollbackCheckMessage,
    },
}

/// An output of the rollback check. Carry outputs out in their order.
#[derive(Debug, PartialEq, Eq)]
pub enum RollbackCheckOutput {
    /// Send a message. It depends on no record.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: RollbackCheckMessage,
    },
    /// The check is passed: enough peers have answered, and the disk holds everything that they
    /// remember.
    Over,
    /// This node may exchange election and log messages with this peer from now on.
    Ready(NodeId),
    /// The disk was restored from an old copy.
    RestoredFromOldCopy {
        /// The peer that remembers more than the disk holds.
        witness: NodeId,
        /// Whether the other voters are a quorum without this node. If so, it must stop at once,
        /// give the disk a new [`DiskId`] and start again. Otherwise it continues with the entries
        /// that it has.
        leaves: bool,
    },
}

/// The rollback check of one node. It asks peers after a start, and answers their questions.
///
/// Like a [`Voter`](crate::Voter), it borrows the log in each step.
#[derive(Debug)]
pub struct RollbackCheck {
    me: NodeId,
    boot: BootEpoch,
    stage: Stage,
    /// The content of the disk at the start.
    found: PeerMemory,
    unanswered: BTreeSet<NodeId>,
    /// Peers that have answered. Only they receive election and log messages, so every answer is
    /// about earlier starts.
    answered: BTreeSet<NodeId>,
    /// Peers whose process has exited, as their hosts report.
    dead: BTreeSet<NodeId>,
    ask_at: Instant,
    ask_every: Duration,
    /// Until then the check waits for all running voters, afterwards for a quorum.
    all_until: Option<Instant>,
    /// When to ask these peers again for newer members.
    ask_again_at: Instant,
    /// The first peer that remembers more than the disk held.
    witness: Option<NodeId>,
    /// Until then this node stays silent if the other voters need it for a quorum.
    silent_until: Option<Instant>,
    wait_max: Duration,
    /// The members in the newest log that a peer has reported.
    newest: (LogId, Configuration),
    memory: PeerMemories,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// No process has ever run on this disk.
    New,
    /// Waits for answers.
    Asking,
    /// The check is passed.
    Over,
    RolledBack,
}

impl RollbackCheck {
    /// The check of the node `me` with a disk that held `found` at the start. Use `None` if no
    /// process ran on the disk before, so that no peer can remember anything of it.
    #[must_use]
    pub fn new(
        me: NodeId,
        boot: BootEpoch,
        found: Option<PeerMemory>,
        config: &Config,
        now: Instant,
    ) -> Self {
        let wait_max = config.election_max * 2;
        Self {
            me,
            boot,
            stage: if found.is_some() { Stage::Asking } else { Stage::New },
            found: found.unwrap_or_default(),
            unanswered: BTreeSet::new(),
            answered: BTreeSet::new(),
            dead: BTreeSet::new(),
            ask_at: now,
            ask_every: config.heartbeat,
            all_until: found.is_some().then(|| now + wait_max),
            ask_again_at: now + wait_max,
            witness: None,
            silent_until: None,
            wait_max,
            newest: (LogId::ZERO, Configuration::default()),
            memory: PeerMemories::default(),
        }
    }

    /// Whether the check is passed.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::New | Stage::Over)
    }

    /// Whether this node may send election and log messages to `peer`.
    #[must_use]
    pub fn may_send_to(&self, peer: &NodeId) -> bool {
        match self.stage {
            Stage::New => true,
            Stage::Over => self.answered.contains(peer),
            Stage::Asking | Stage::RolledBack => mutant!("speaks-before-rollback-check"),
        }
    }

    /// Remembers an election message that a member sent from `disk`.
    pub fn heard(&mut self, from: &NodeId, disk: DiskId, message: &Message) {
        self.memory.note(from, disk, PeerMemory::from_message(message));
    }

    /// Remembers anything else that a member acknowledged from `disk`, such as a copy of the log.
    pub fn note(&mut self, from: &NodeId, disk: DiskId, promised: PeerMemory) {
        self.memory.note(from, disk, promised);
    }

    /// When to call [`wake`](Self::wake) next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let ask_at = (!self.unanswered.is_empty()).then_some(self.ask_at);
        let ask_again_at = self.should_ask_again().then_some(self.ask_again_at);
        [self.all_until, self.silent_until, ask_at, ask_again_at].into_iter().flatten().min()
    }

    /// Applies one input.
    pub fn step(
        &mut self,
        now: Instant,
        input: RollbackCheckInput,
        log: &dyn LogView,
        out: &mut Outbox<RollbackCheckOutput>,
    ) {
        match input {
            RollbackCheckInput::Connected(peer) => {
                self.dead.remove(&peer);
                let asks = matches!(self.stage, Stage::Asking | Stage::Over);
                if asks && !self.answered.contains(&peer) {
                    self.ask(&peer, out);
                    self.unanswered.insert(peer);
                    self.ask_at = now + self.ask_every;
                }
            }
            RollbackCheckInput::Lost { peer, refused } => {
                self.unanswered.remove(&peer);
                if refused && self.stage == Stage::Asking {
                    self.dead.insert(peer);
                }
            }
            RollbackCheckInput::Received { from, disk, message } => match message {
                RollbackCheckMessage::Ask { boot } => {
                    let promised = self.memory.of(&from, disk);
                    let tip = log.tip();
                    let configuration = log.configuration().clone();
                    let message = RollbackCheckMessage::Tell { boot, promised, tip, configuration };
                    out.push(RollbackCheckOutput::Send { to: from, message });
                }
                RollbackCheckMessage::Tell { boot, promised, tip, configuration } => {
                    if boot == self.boot && tip > self.newest.0 {
                        self.newest = (tip, configuration);
                    }
                    if boot == self.boot && self.is_first_answer(&from) {
                        let was_over = self.stage == Stage::Over;
                        self.compare(now, &from, promised);
                        self.decide(now, log, out);
                        if was_over && self.stage == Stage::Over {
                            self.mark_ready(from, out);
                        }
                    }
                }
                RollbackCheckMessage::Ready => out.push(RollbackCheckOutput::Ready(from)),
            },
        }
        self.decide(now, log, out);
    }

    /// Handles all timers that are due at `now`.
    pub fn wake(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<RollbackCheckOutput>) {
        if !self.unanswered.is_empty() && now >= self.ask_at {
            self.ask_at = now + self.ask_every;
            for peer in &self.unanswered {
                self.ask(peer, out);
            }
        }
        if self.should_ask_again() && now >= self.ask_again_at {
            self.ask_again_at = now + self.wait_max;
            for peer in &self.answered {
                self.ask(peer, out);
            }
        }
        self.decide(now, log, out);
    }

    /// Whether the check still waits for a quorum, of which members may have been removed.
    fn should_ask_again(&self) -> bool {
        self.stage == Stage::Asking && !self.answered.is_empty()
    }

    fn ask(&self, peer: &NodeId, out: &mut Outbox<RollbackCheckOutput>) {
        let message = RollbackCheckMessage::Ask { boot: self.boot };
        out.push(RollbackCheckOutput::Send { to: peer.clone(), message });
    }

    fn is_first_answer(&mut self, from: &NodeId) -> bool {
        let asks = matches!(self.stage, Stage::Asking | Stage::Over);
        self.unanswered.remove(from);
        asks && self.answered.insert(from.clone())
    }

    fn compare(&mut self, now: Instant, from: &NodeId, promised: PeerMemory) {
        if !promised.is_contained_in(self.found) {
            self.witness.get_or_insert_with(|| from.clone());
            self.silent_until = Some(now + self.wait_max);
        }
    }

    fn decide(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<RollbackCheckOutput>) {
        self.all_until = self.all_until.filter(|until| now < *until);
        self.silent_until = self.silent_until.filter(|until| now < *until);
        let members = self.members(log);
        // The other voters are a quorum, so this node gives its disk up, even if none of them has
        // the lost entries (as with witnesses). If it continued, the loss would remain unnoticed,
        // and a voter that lags would count.
        if self.witness.is_some() && members.has_quorum(|id| *id != self.me) {
            return self.reject_disk(out);
        }
        if self.stage != Stage::Asking {
            return self.report_kept_disk(out);
        }
        // A node without known members has made no promises.
        if members.is_empty() || self.silent_until.is_some() {
            return;
        }
        let has_answered = |id: &NodeId| *id == self.me || self.answered.contains(id);
        let all = members.voters().all(|id| has_answered(id) || self.dead.contains(id));
        if (all || self.all_until.is_none()) && members.has_quorum(has_answered) {
            self.stage = Stage::Over;
            self.all_until = None;
            self.report_kept_disk(out);
            out.push(RollbackCheckOutput::Over);
            for peer in self.answered.clone() {
                self.mark_ready(peer, out);
            }
        }
    }

    fn reject_disk(&mut self, out: &mut Outbox<RollbackCheckOutput>) {
        let Some(witness) = self.witness.take() else { return };
        out.push(RollbackCheckOutput::RestoredFromOldCopy { witness, leaves: true });
        self.stage = Stage::RolledBack;
        self.unanswered.clear();
        self.all_until = None;
        self.silent_until = None;
    }

    /// Reports a restored disk that must stay in use, because the other voters need this node for a
    /// quorum. Of two voters, each has all committed entries. So nothing is lost once a leader that
    /// counts on the missing entries has stepped down.
    fn report_kept_disk(&mut self, out: &mut Outbox<RollbackCheckOutput>) {
        if let Some(witness) = self.witness.take() {
            out.push(RollbackCheckOutput::RestoredFromOldCopy { witness, leaves: false });
        }
    }

    fn mark_ready(&self, peer: NodeId, out: &mut Outbox<RollbackCheckOutput>) {
        let message = RollbackCheckMessage::Ready;
        out.push(RollbackCheckOutput::Send { to: peer.clone(), message });
        out.push(RollbackCheckOutput::Ready(peer));
    }

    /// The members in the newest known log. Every future leader has this log or a newer one.
    fn members<'a>(&'a self, log: &'a dyn LogView) -> &'a Configuration {
        if self.newest.0 > log.tip() { &self.newest.1 } else { log.configuration() }
    }
}
