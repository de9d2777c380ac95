//! The handle of a running replicated state: propose, read, change members, stop.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{Change, ChangeRefused, DiskId, Instant, LogId, MemberKind, NodeId};
use quorate_tokio::Ended;
use quorate_tokio::internal::{Requests, StopHandle};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use super::member::MemberInput;
use super::{End, ProposeError, ReadError};
use crate::consensus::leadership::Leadership;
use crate::io::{ProposalId, ReadId};
use crate::named_master::Mastership;
use crate::replicated::Replicated;
use crate::replicated::io::ReplicatedInput;

/// The handle of a running replicated state machine. Clones refer to the same node, and dropping
/// the last one stops it. Calls with a timeout need a tokio runtime with time, not necessarily the
/// one that runs the state.
///
/// All methods are cancel safe unless they say otherwise.
pub struct Running<S, L: Leadership = Mastership> {
    pub(super) shared: Arc<Shared<S, L>>,
    pub(super) stop: StopHandle,
}

/// The channels that wait for the answer to a proposal.
pub(super) struct Reply {
    /// Gets the entry's id as soon as the proposal is in the log.
    pub(super) log_id: Option<oneshot::Sender<LogId>>,
    /// Gets the entry's id and the answer.
    pub(super) answer: oneshot::Sender<Result<(LogId, Bytes), ProposeError>>,
}

/// Inspects the machine after each turn until it returns `true`.
pub(super) type Watch<S, L> = Box<dyn FnMut(&Replicated<S, L>, Instant) -> bool + Send>;

/// Reads the state once the read is confirmed.
pub(super) type PendingRead<S> = Box<dyn FnOnce(&S) + Send>;

pub(super) struct Shared<S, L: Leadership> {
    pub(super) me: NodeId,
    disk: DiskId,
    pub(super) inputs: mpsc::Sender<MemberInput<L>>,
    failed: mpsc::Sender<End>,
    local: SocketAddr,
    next: AtomicU64,
    /// The peers to which this node is connected.
    pub(super) connected: Mutex<BTreeSet<NodeId>>,
    pub(super) replies: Requests<ProposalId, Reply>,
    pub(super) pending_reads: Requests<ReadId, PendingRead<S>>,
    pub(super) watches: Requests<u64, Watch<S, L>>,
    pub(super) leader: watch::Sender<Option<NodeId>>,
    pub(super) ended: Ended<End>,
}

impl<S, L: Leadership> Shared<S, L> {
    pub(super) fn new(
        me: NodeId,
        disk: DiskId,
        inputs: mpsc::Sender<MemberInput<L>>,
        failed: mpsc::Sender<End>,
        local: SocketAddr,
    ) -> Self {
        Self {
            me,
            disk,
            inputs,
            failed,
            local,
            next: AtomicU64::new(1),
            connected: Mutex::default(),
            replies: Requests::default(),
            pending_reads: Requests::default(),
            watches: Requests::default(),
            leader: watch::Sender::new(None),
            ended: Ended::new(),
        }
    }

    /// Ends the node for this reason, unless it is ending already.
    pub(super) fn fail(&self, why: End) {
        let _ = self.failed.try_send(why);
    }

    /// Drops all open requests and forgets the leader, since another node may lead soon.
    pub(super) fn retire(&self) {
        self.leader.send_replace(None);
        self.replies.close();
        self.pending_reads.close();
        self.watches.close();
    }
}

impl<S: 'static, L: Leadership> Running<S, L> {
    /// This node's name.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.shared.me
    }

    /// The address on which this node listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.local
    }

    /// The ID of the disk that holds this node's data directory. Use it for the
    /// [`Member`](quorate_core::Member) when you add this node.
    #[must_use]
    pub fn disk(&self) -> DiskId {
        self.shared.disk
    }

    /// The leader that this node knows. A named master stays the leader while it is down.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.shared.leader.borrow().clone()
    }

    /// Waits until this node knows `node` as the leader; `false` if this node ends first.
    pub async fn wait_for_leader(&self, node: &NodeId) -> bool {
        let mut leader = self.shared.leader.subscribe();
        let leads = leader.wait_for(|leader| leader.as_ref() == Some(node));
        tokio::select! {
            biased;
            _ = leads => true,
            _ = self.ended() => false,
        }
    }

    /// Proposes a command, waits until it is committed and applied here, and returns the answer of
    /// the state machine. Only the leader accepts it.
    ///
    /// # Errors
    ///
    /// [`ProposeError`] tells whether the command may have taken effect.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the command.
    pub async fn propose(
        &self,
        command: impl Into<Bytes>,
        within: Duration,
    ) -> Result<Bytes, ProposeError> {
        let command = command.into();
        let input = |id| ReplicatedInput::Propose { id, command };
        let (_, answer) = self.ask(within, None, input).await?;
        Ok(answer)
    }

    /// Changes the members and waits until the change is complete and committed. Only the leader
    /// accepts it. Set a member's [`address`](quorate_core::Member::address) to where the others
    /// reach it.
    ///
    /// # Errors
    ///
    /// [`ProposeError`] tells whether the change may have taken effect.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the change.
    pub async fn change(&self, change: Change, within: Duration) -> Result<(), ProposeError> {
        // Only a complete node can run as a witness.
        if let Change::Add { id, member } = &change
            && member.kind == MemberKind::Witness
        {
            return Err(ChangeRefused::BeginsAsLearner { id: id.clone(), kind: member.kind }.into());
        }
        self.ask(within, None, |id| ReplicatedInput::Change { id, change }).await.map(drop)
    }

    /// Proposes `input`, sends its entry's id to `log_id`, and waits until it took effect.
    pub(super) async fn ask(
        &self,
        within: Duration,
        log_id: Option<oneshot::Sender<LogId>>,
        input: impl FnOnce(ProposalId) -> ReplicatedInput<L::Nomination, L::Message>,
    ) -> Result<(LogId, Bytes), ProposeError> {
        let id = ProposalId(self.shared.next.fetch_add(1, Ordering::Relaxed));
        let (reply, answer) = oneshot::channel();
        let reply = Reply { log_id, answer: reply };
        let _waiting = self.shared.replies.insert(id, reply).ok_or(ProposeError::Ended)?;
        let input = input(id);
        let asked = async {
            // An error means that the node has stopped, which `answer` reports.
            let _ = self.shared.inputs.send(input.into()).await;
            answer.await.unwrap_or(Err(ProposeError::Ended))
        };
        timeout(within, asked).await.unwrap_or(Err(ProposeError::Late))
    }

    /// Reads the current state: it contains every command that was acknowledged by any node before
    /// this call. Only the leader can serve it. `look` runs on the task that applies commands, so
    /// it must be short.
    ///
    /// # Panics
    ///
    /// If `look` does.
    ///
    /// # Cancel safety
    ///
    /// Safe: `look` may still run once, without effect.
    pub async fn read<T: Send + 'static>(
        &self,
        look: impl FnOnce(&S) -> T + Send + 'static,
        within: Duration,
    ) -> Result<T, ReadError> {
        let id = ReadId(self.shared.next.fetch_add(1, Ordering::Relaxed));
        let (reply, answer) = oneshot::channel();
        // An error means that the caller no longer waits.
        let look: PendingRead<S> = Box::new(move |state| {
            drop(reply.send(catch_unwind(AssertUnwindSafe(|| look(state)))));
        });
        let _waiting = self.shared.pending_reads.insert(id, look).ok_or(ReadError::Ended)?;
        let asked = async {
            let _ = self.shared.inputs.send(ReplicatedInput::Read { id }.into()).await;
            // The closure was dropped, because the read was refused or the node has stopped.
            let refused = || self.shared.pending_reads.with(|_| ReadError::Refused);
            let seen = answer.await.map_err(|_| refused().unwrap_or(ReadError::Ended))?;
            // Only the caller of this `look` sees the panic.
            Ok(seen.unwrap_or_else(|panic| resume_unwind(panic)))
        };
        timeout(within, asked).await.unwrap_or(Err(ReadError::Late))
    }

    /// Nominates a node as the leader: see
    /// [`ReplicatedInput::Named`](crate::ReplicatedInput::Named). Returns `false` if the node has
    /// ended.
    pub async fn nominate(&self, wish: L::Nomination) -> bool {
        self.shared.inputs.send(ReplicatedInput::Named(wish).into()).await.is_ok()
    }

    /// Inspects the machine after each turn until `look` returns a value; `None` if the node ends
    /// first. `look` runs on the task that applies commands, so it must be short, and a panic in it ends the
    /// node.
    pub async fn watch<T: Send + 'static>(
        &self,
        mut look: impl FnMut(&Replicated<S, L>, Instant) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let id = self.shared.next.fetch_add(1, Ordering::Relaxed);
        let (reply, answer) = oneshot::channel();
        let mut reply = Some(reply);
        let watch: Watch<S, L> = Box::new(move |machine, now| {
            let Some(seen) = look(machine, now) else { return false };
            if let Some(reply) = reply.take() {
                // An error means that the caller no longer waits.
                let _ = reply.send(seen);
            }
            true
        });
        let _waiting = self.shared.watches.insert(id, watch)?;
        // An error means that the node has stopped, which `answer` reports.
        let _ = self.shared.inputs.send(ReplicatedInput::Look.into()).await;
        answer.await.ok()
    }

    /// Stops the node and waits until the port and the data directory are free. If this node leads,
    /// name another master first: then no write has an unknown outcome.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the stop.
    pub async fn stop(self) -> End {
        self.stop.stop();
        self.ended().await
    }

    /// Waits until the node has ended and returns the reason.
    pub async fn ended(&self) -> End {
        self.shared.ended.wait().await
    }
}

impl<S, L: Leadership> Clone for Running<S, L> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), stop: self.stop.clone() }
    }
}

impl<S, L: Leadership> fmt::Debug for Running<S, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running").field("id", &self.shared.me).finish_non_exhaustive()
    }
}
