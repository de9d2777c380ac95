//! Calls to the state machine of the program: [`StateMachineHandle`].

use std::fmt;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_dist_state::internal::{
    fence_off_predecessors, in_current_scope, open_command_session, under_lock, unexpected,
};
use quorate_dist_state::{Error, Lock, State};
use quorate_kv::{Command, Failure, Op, Reply, StateMachineOp, UnknownOutcome};
use quorate_machine::NodeMachine;
use quorate_machine::internal::keep_decoded;
use quorate_raft::internal::{encode_and_read_back, finalization, with_enough_stack};
use quorate_raft::{StateMachine, decode};

use super::embedded::Embedded;
use crate::runtime::inner::Inner;
use crate::runtime::upgrades;

/// Why [`apply`](StateMachineHandle::apply) returned no reply, and whether the command took effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ApplyError {
    /// The command had no effect and will have none.
    #[error(transparent)]
    Failed(Failure),
    /// The command may have taken effect, or may still do so. A second call may apply it again.
    #[error(transparent)]
    Unknown(UnknownOutcome),
    /// The command cannot be encoded, or not decoded again. It had no effect.
    #[error("the command cannot be encoded, so it had no effect: {0}")]
    Encoding(String),
    /// The command has taken effect, but its reply cannot be decoded, or is too large to be sent from the
    /// leader to this node.
    #[error("the command has taken effect, but its reply cannot be read: {0}")]
    UnreadableReply(String),
}

/// A handle to the [`StateMachine`] of the program; cheap to clone.
///
/// Any node accepts any call. Every call ends by its deadline. The methods are cancel safe unless they say otherwise.
pub struct StateMachineHandle<S> {
    state: State,
    node: Arc<Embedded>,
    of: PhantomData<fn() -> S>,
}

impl<S> Clone for StateMachineHandle<S> {
    fn clone(&self) -> Self {
        self.with_state(self.state.clone())
    }
}

impl<S> fmt::Debug for StateMachineHandle<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateMachineHandle").field("name", &self.name()).finish_non_exhaustive()
    }
}

impl<S> StateMachineHandle<S> {
    pub(crate) fn new(inner: &Arc<Inner>) -> Self {
        let state = Embedded::state(inner).with_retries();
        Self { state, node: Arc::new(Embedded::new(inner)), of: PhantomData }
    }

    fn with_state(&self, state: State) -> Self {
        Self { state, node: Arc::clone(&self.node), of: PhantomData }
    }

    /// The same handle with another timeout for its calls. Default 5 s.
    #[must_use]
    pub fn within(self, wait: Duration) -> Self {
        self.with_state(self.state.within(wait))
    }

    /// The same handle, but its commands fail once `lock` is no longer held. Use it with a bare guard, and in the tasks
    /// that work under the lock spawns.
    #[must_use]
    pub fn under(&self, lock: &Lock) -> Self {
        self.with_state(under_lock(&self.state, lock))
    }

    /// The same handle, for commands that don't depend on any lock, even if work under a lock applies them.
    #[must_use]
    pub fn unfenced(&self) -> Self {
        self.with_state(self.state.unfenced())
    }

    fn name(&self) -> &str {
        self.node.inner.dry_runs.as_ref().map_or("", |runs| runs.state_machine.name())
    }

    /// Without a leader, the calls that this one has waited behind were not the cause of its failure.
    fn apply_error(&self, error: &Error) -> ApplyError {
        if let Some(outcome) = error.unknown_outcome() {
            return ApplyError::Unknown(outcome.clone());
        }
        let has_leader = self.node.inner.published.status().leader.is_some();
        ApplyError::Failed(match error.failure() {
            Some(Failure::Overloaded) if has_leader => Failure::Overloaded,
            // Without a failure, the call had no time left.
            Some(Failure::Overloaded) | None => Failure::NoQuorum,
            Some(failure) => failure.clone(),
        })
    }
}

impl<S: StateMachine> StateMachineHandle<S> {
    /// Applies `command` on all nodes, and returns the reply. The command is on the disks of a majority then.
    /// It takes effect once, also if the leader fails meanwhile and the node sends it again. Up to 1,024 commands of a
    /// node are in flight at once. Further ones wait, and fail as [`Overloaded`](Failure::Overloaded), without effect, if
    /// their turn doesn't come in time.
    ///
    /// In the work of a job, of the primary or of a lock, the command is fenced like the write of a key. Once that lock is
    /// lost, it fails with [`LockLost`](quorate_kv::Rejection::LockLost).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the command may or may not take effect.
    pub async fn apply(&self, command: S::Command) -> Result<S::Reply, ApplyError> {
        let state = in_current_scope(&self.state);
        let required = S::required_version(&command);
        let inner = &*self.node.inner;
        let drop_fields = &inner.config.state_machine.drop_fields;
        let (encoded, decoded) = encode_and_read_back::<S>(&command, drop_fields)
            .map_err(|error| ApplyError::Encoding(error.0))?;
        drop(command);
        let own = inner.dry_runs.as_ref().map(|runs| &runs.state_machine);
        let _kept = own.map(|own| keep_decoded(own, encoded.clone(), Box::new(decoded)));
        let end = BootClock.now() + self.state.timeout();
        if !inner.published.status().is_member() {
            // Opening the session waits for the join, or says why this node can't join.
            open_command_session(&state).await.map_err(|error| self.apply_error(&error))?;
        }
        let agreed = upgrades::agree_on(inner, encoded, required, end).await;
        let reply = self.propose(&state, agreed.map_err(ApplyError::Failed)?, end).await?;
        with_enough_stack(&reply, decode).map_err(|error| ApplyError::UnreadableReply(error.0))
    }

    /// Activates [`StateMachine::VERSION`] of this program, and returns the active version. From then on, programs with a
    /// lower version cannot run in this cluster, so call it once you no longer need to roll back. Repeating it is safe.
    ///
    /// # Errors
    ///
    /// [`ApplyError`]. [`Failure::UpgradeBlocked`] names the members that are down or run an older version.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the upgrade may or may not take effect.
    pub async fn finalize_upgrade(&self) -> Result<u32, ApplyError> {
        let inner = &*self.node.inner;
        let end = BootClock.now() + self.state.timeout();
        let runs = match &inner.dry_runs {
            Some(runs) if S::VERSION > runs.active().max(1) => runs,
            _ => return Ok(S::VERSION.max(1)),
        };
        upgrades::check_all_support(inner, S::VERSION, end).await.map_err(ApplyError::Failed)?;
        let reply = self.propose(&self.state.unfenced(), finalization(S::VERSION), end).await?;
        let active = decode(&reply).map_err(|error| ApplyError::UnreadableReply(error.0))?;
        runs.saw_active(active);
        Ok(active)
    }

    /// Commits an encoded command exactly once, and returns the encoded reply.
    async fn propose(
        &self,
        state: &State,
        command: Bytes,
        end: Instant,
    ) -> Result<Bytes, ApplyError> {
        let op = Op::StateMachine(StateMachineOp::Apply { name: self.name().to_owned(), command });
        let state = state.within(end.since(BootClock.now()));
        let ran = state.write(Command { tag: None, op }).await;
        let ran = ran.map_err(|error| self.apply_error(&error))?;
        match ran.reply {
            Reply::StateMachine { answer, .. } => Ok(answer),
            Reply::Pending => Err(ApplyError::UnreadableReply(
                "it is larger than 8 MiB, so only the leader could return it".to_owned(),
            )),
            other => Err(self.apply_error(&unexpected(&other))),
        }
    }

    /// Reads the state with every command that was acknowledged before the call. `read` runs in the loop of
    /// the node, so it must be fast: copy out what you need.
    ///
    /// # Errors
    ///
    /// [`Error`]; [`Behind`](Failure::Behind) if this node has no complete state in time.
    ///
    /// # Panics
    ///
    /// If `read` panics.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let mut read = Some(read);
        let run = move |machine: &NodeMachine| {
            let state = machine.own_state()?.downcast_ref::<S>()?;
            let read = read.take()?;
            Some(catch_unwind(AssertUnwindSafe(|| read(state))))
        };
        let wait = fence_off_predecessors(&self.state).await?;
        let (found, _) = self.node.in_newest_state(wait, run).await?;
        Ok(found.unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
