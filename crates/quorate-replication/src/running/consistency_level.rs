//! Writes with a consistency level, and the progress of the replicas.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ConsistencyLevel, LogId, LogView as _, NodeId, RawStateMachine, Replica, WriteState,
    WriteStatus,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::{ProposeError, ReadError, Running};
use crate::consensus::leadership::Leadership;
use crate::io::ProposeRefused;
use crate::replicated::Replicated;
use crate::replicated::io::ReplicatedInput;

/// A write that reached its level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The answer of the state machine; `None` at level [`Eventual`](ConsistencyLevel::Eventual),
    /// where the command has not been applied yet.
    pub answer: Option<Bytes>,
    /// The entry, its level, and the replicas that hold it.
    pub status: WriteStatus,
}

impl<S: RawStateMachine + 'static, L: Leadership> Running<S, L> {
    /// Proposes a command and waits until it has reached `level`. Only the leader accepts it.
    /// [`propose`](Self::propose) does the same at level `Quorum` and is a little cheaper, since it
    /// does not report the replicas that hold the command.
    ///
    /// # Errors
    ///
    /// [`ProposeError`] tells whether the command may have taken effect. In that case a second call
    /// may run it twice. A `Strong` write is `Indeterminate`, with the state `Committed`, if the log is
    /// compacted past it before the slowest replica has it.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the command.
    pub async fn write(
        &self,
        command: impl Into<Bytes>,
        level: ConsistencyLevel,
        within: Duration,
    ) -> Result<Written, ProposeError> {
        let command = command.into();
        let begun = Instant::now();
        let left = || within.saturating_sub(begun.elapsed());
        if level == ConsistencyLevel::Strong {
            self.check_strong_reachable(within).await?;
        }
        let (placed, mut log_id) = oneshot::channel();
        let asked = self.ask(left(), Some(placed), |id| ReplicatedInput::Propose { id, command });
        let (at, answer) = tokio::select! {
            biased;
            // A refused command has no entry and gets an answer.
            Ok(at) = &mut log_id, if level == ConsistencyLevel::Eventual => (at, None),
            answered = asked => match answered {
                Ok((at, answer)) => (at, Some(answer)),
                // The command has an entry, which the error can name.
                Err(ProposeError::Late) => {
                    (log_id.try_recv().map_err(|_| ProposeError::Late)?, None)
                }
                Err(error) => return Err(error),
            },
        };
        let mut status = if answer.is_some() && level <= ConsistencyLevel::Quorum {
            self.status_of(at).await
        } else {
            match self.await_level(at, level, left()).await {
                Ok(status) | Err(ProposeError::Indeterminate { status, .. }) => status,
                Err(error) => return Err(error),
            }
        };
        if answer.is_some() {
            // The command took effect, even if another node leads now.
            status.state = WriteState::Committed;
            status.reached = status.reached.max(Some(ConsistencyLevel::Quorum));
        }
        let is_answered = answer.is_some() || level == ConsistencyLevel::Eventual;
        if is_answered && status.reached >= Some(level) {
            return Ok(Written { answer, status });
        }
        Err(ProposeError::Indeterminate { wanted: level, status })
    }

    /// Waits until the write at `at` has reached `level`, can no longer reach it, or is unknown:
    /// see [`WriteStatus::state`]. Only the leader knows the replicas that hold it.
    ///
    /// # Errors
    ///
    /// [`Indeterminate`](ProposeError::Indeterminate) if the level is not reached in time: call
    /// again. [`Unknown`](ProposeError::Unknown) if another node leads: ask that node.
    pub async fn await_level(
        &self,
        at: LogId,
        level: ConsistencyLevel,
        within: Duration,
    ) -> Result<WriteStatus, ProposeError> {
        let settled = self.watch(move |machine, _| {
            let status = machine.replicator().write_status(at);
            let leads = machine.is_leading();
            let is_known = leads || status.state == WriteState::Committed;
            (status.settles(level) || !is_known).then_some((status, leads))
        });
        let (status, leads) = match timeout(within, settled).await {
            Ok(Some(told)) => told,
            Ok(None) => return Err(ProposeError::Ended),
            Err(_) => (self.status_of(at).await, true),
        };
        if status.settles(level) {
            Ok(status)
        } else if leads || status.state == WriteState::Committed {
            Err(ProposeError::Indeterminate { wanted: level, status })
        } else {
            Err(ProposeError::Unknown { at })
        }
    }

    /// The status of the write at `at`; without details if the machine is busy or has ended.
    async fn status_of(&self, at: LogId) -> WriteStatus {
        let status = self.watch(move |machine, _| Some(machine.replicator().write_status(at)));
        let status = timeout(STATUS_TIMEOUT, status).await.ok().flatten();
        status.unwrap_or_else(|| WriteStatus {
            log_id: at,
            state: WriteState::Pending,
            reached: None,
            acked: Vec::new(),
            missing: Vec::new(),
        })
    }

    /// The progress of each replica, this leader included. Only the leader knows it. While nothing
    /// is written, [`silent_for`](Replica::silent_for) grows.
    pub async fn replicas(&self, within: Duration) -> Result<Vec<Replica>, ReadError> {
        let told = self.watch(|machine, now| {
            Some(machine.is_leading().then(|| machine.replicator().replicas(now)))
        });
        match timeout(within, told).await {
            Ok(Some(replicas)) => replicas.ok_or(ReadError::Refused),
            Ok(None) => Err(ReadError::Ended),
            Err(_) => Err(ReadError::Late),
        }
    }

    /// Refuses a `Strong` write if one of the required replicas is unreachable.
    async fn check_strong_reachable(&self, within: Duration) -> Result<(), ProposeError> {
        let holders = |machine: &Replicated<S, L>| {
            let tip = machine.log().tip().index;
            let holders = machine.replicator().strong_holders(tip).unwrap_or_default();
            holders.into_iter().map(|holder| holder.id).collect::<Vec<NodeId>>()
        };
        let holders =
            self.watch(move |machine, _| Some(machine.is_leading().then(|| holders(machine))));
        let holders = match timeout(within, holders).await {
            Ok(Some(Some(holders))) => holders,
            Ok(Some(None)) => return Err(ProposeRefused::NotLeading.into()),
            Ok(None) => return Err(ProposeError::Ended),
            Err(_) => return Err(ProposeError::Late),
        };
        let connected = self.shared.connected.lock();
        let is_away = |id: &NodeId| *id != self.shared.me && !connected.contains(id);
        let missing: Vec<NodeId> = holders.into_iter().filter(is_away).collect();
        if missing.is_empty() { Ok(()) } else { Err(ProposeError::Unavailable { missing }) }
    }
}

/// The time that the machine may take to report the status of a write.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
