//! The commands of operators: switchover, manual failover and failback, pause and resume.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, LockService, NodeId, Unanswered};
use tokio::sync::oneshot;

use super::Failover;
use super::lock_service_calls::Group;
use super::task::Command;
use crate::agent::HANDOVER;
use crate::record::{Change, ChangeKind, Record};
use crate::view::{Holder, View};

/// Why the role did not move.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MoveError {
    /// Nothing was changed.
    #[error(
        "{to} is not ready to become primary: start its program and wait until it is healthy; ready \
         are: {}", listed(.ready)
    )]
    NotReady {
        /// The node that was named.
        to: NodeId,
        /// The nodes that are ready.
        ready: Vec<NodeId>,
    },
    /// Nothing was changed.
    #[error(
        "no other node is ready to become primary: start the program on another node, and make its critical checks pass"
    )]
    NoCandidate,
    /// Nothing was changed: there is no home before the first primary.
    #[error("there is no home yet: name a node and switch over to it")]
    NoHome,
    /// The order was carried out by another node, or replaced, or it was too old.
    #[error("{to} did not become primary; the last primary is {}", .last.as_ref().map_or("unknown", NodeId::as_str))]
    NotMoved {
        /// The node that should have become primary.
        to: NodeId,
        /// The newest primary.
        last: Option<NodeId>,
    },
    /// Nothing was changed: failover is off, or this node stops.
    #[error(transparent)]
    NotRunning(#[from] Unanswered),
    /// The role may still move, so check the status. Name the node if you repeat the order, because without a node it
    /// may move the role once more.
    #[error("the outcome is unknown after {waited:?}: check the status before you retry ({cause})")]
    Unknown {
        /// How long the call has waited.
        waited: Duration,
        /// The last error.
        cause: String,
    },
}

fn listed(nodes: &[NodeId]) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

impl<S: LockService + Clone + 'static> Failover<S> {
    /// Moves the role to `to`, or to the best ready node, and makes that node the home. Returns when its
    /// program acts. That node first runs its critical checks again, and nothing moves if one of them fails.
    ///
    /// If `to` holds the role already, it only becomes the home. The result is then the earlier change that made it
    /// primary, and doesn't show that its program still acts.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the move.
    pub async fn switch_over(&self, to: Option<NodeId>) -> Result<Change, MoveError> {
        self.move_role(to, ChangeKind::Switchover, "an operator has switched over").await
    }

    /// Moves the role to `to`, or to the best ready node. The home stays, and gets the role back when it has
    /// been ready for `recovery_wait_time`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the move.
    pub async fn fail_over(&self, to: Option<NodeId>) -> Result<Change, MoveError> {
        self.move_role(to, ChangeKind::Failover, "an operator has moved the role").await
    }

    /// Moves the role home. If the home is primary already, returns the last change.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the move.
    pub async fn attempt_failback(&self) -> Result<Change, MoveError> {
        let end = BootClock.now() + self.patience();
        let group = self.group().await?;
        let view = self.look(&group, end, 0, Duration::ZERO).await?;
        let home = view.record.home.ok_or(MoveError::NoHome)?;
        let reason = "an operator has sent the role home";
        self.move_role(Some(home), ChangeKind::Failback, reason).await
    }

    /// Pauses automatic failover until [`resume`](Self::resume).
    ///
    /// # Errors
    ///
    /// [`MoveError::Unknown`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, failover may be paused.
    pub async fn pause(&self) -> Result<(), MoveError> {
        self.change_pause(Record::pause).await
    }

    /// As [`pause`](Self::pause), and the nodes of the group begin no recovery of a health check either. Use it before you
    /// stop a service for maintenance.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, both may be paused.
    pub async fn pause_with_recoveries(&self) -> Result<(), MoveError> {
        self.change_pause(Record::pause_with_recoveries).await
    }

    /// Ends a pause. The role returns home again, even if it has moved often within the last hour.
    ///
    /// # Errors
    ///
    /// [`MoveError::Unknown`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, failover may be resumed.
    pub async fn resume(&self) -> Result<(), MoveError> {
        self.change_pause(Record::resume).await
    }

    async fn change_pause(&self, change: fn(&mut Record)) -> Result<(), MoveError> {
        let edit = |_: &View, record: &mut Record| {
            change(record);
            Ok(())
        };
        self.edit(BootClock.now() + self.patience(), edit).await
    }

    /// As [`switch_over`](Self::switch_over) and the others, with a reason for the history.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the move.
    pub async fn move_role(
        &self,
        to: Option<NodeId>,
        kind: ChangeKind,
        reason: &str,
    ) -> Result<Change, MoveError> {
        let end = BootClock.now() + self.patience();
        // Once chosen, the target is fixed, because a retry must not move the role a second time.
        let mut target = to;
        let before = self
            .edit(end, |view, record| {
                let primary = holder(view);
                let ready = view.ranking();
                let best = ready.iter().find(|node| primary.as_ref() != Some(*node));
                let to = target.clone().or_else(|| best.cloned()).ok_or(MoveError::NoCandidate)?;
                target = Some(to.clone());
                // A primary that is handing over is about to lose the role, and isn't ready to take it again yet.
                let is_leaving = record
                    .order
                    .as_ref()
                    .is_some_and(|order| order.to != to && view.ready.contains(&order.to));
                if primary.as_ref() == Some(&to) && !is_leaving {
                    if kind == ChangeKind::Switchover {
                        record.home = Some(to);
                    }
                    return Ok(None);
                }
                if !view.ready.contains(&to) {
                    return Err(MoveError::NotReady { to, ready });
                }
                record.order(view.version, to, kind, reason);
                Ok(Some(view.record.epoch()))
            })
            .await?;
        let to = target.ok_or(MoveError::NoCandidate)?;
        let group = self.group().await?;
        let mut seen = 0;
        let mut wait = Duration::ZERO;
        loop {
            let view = self.look(&group, end, seen, wait).await?;
            let record = &view.record;
            let is_new = |change: &&Change| before.is_none_or(|before| change.epoch > before);
            let mut changes = record.changes.iter().rev().take_while(is_new);
            if let Some(change) = changes.find(|change| change.to == to) {
                return Ok(change.clone());
            }
            if record.order.is_none() {
                if before == Some(record.epoch()) && !view.ready.contains(&to) {
                    return Err(MoveError::NotReady { to, ready: view.ranking() });
                }
                return Err(MoveError::NotMoved { to, last: record.last_primary().cloned() });
            }
            seen = view.seen;
            wait = self.lease / 3;
        }
    }

    pub(super) async fn group(&self) -> Result<Group<S>, Unanswered> {
        let (answer, group) = oneshot::channel();
        self.send(Command::Group(answer)).await?;
        group.await.map_err(|_| Unanswered::Stopped)
    }

    /// Longer than any move takes: an agent removes an order after this time.
    fn patience(&self) -> Duration {
        HANDOVER + self.lease * 3
    }

    /// Changes the record. If the response is lost, the same change is made again.
    async fn edit<T>(
        &self,
        end: Instant,
        mut change: impl FnMut(&View, &mut Record) -> Result<T, MoveError>,
    ) -> Result<T, MoveError> {
        let group = self.group().await?;
        loop {
            let view = self.look(&group, end, 0, Duration::ZERO).await?;
            let mut record = view.record.clone();
            let done = change(&view, &mut record)?;
            if record == view.record {
                return Ok(done);
            }
            let written = tokio::time::timeout(self.lease, group.write(view.version, &record));
            let error = match written.await {
                Ok(Ok(true)) => return Ok(done),
                Ok(Ok(false)) | Err(_) => continue,
                Ok(Err(error)) => error,
            };
            tokio::time::sleep(self.lease / 30).await;
            if is_permanent(&error) || BootClock.now() >= end {
                // An earlier attempt may have taken effect.
                return Err(MoveError::Unknown {
                    waited: self.patience(),
                    cause: error.to_string(),
                });
            }
        }
    }

    /// Reads the shared view, and retries until `end` if the service does not respond.
    async fn look(
        &self,
        group: &Group<S>,
        end: Instant,
        seen: u64,
        wait: Duration,
    ) -> Result<View, MoveError> {
        let mut cause = "the role has not moved yet".to_owned();
        while BootClock.now() < end {
            match tokio::time::timeout(self.lease + wait, group.look(seen, wait)).await {
                Ok(Ok(view)) => return Ok(view),
                Ok(Err(error)) => {
                    cause = error.to_string();
                    if is_permanent(&error) {
                        break;
                    }
                    tokio::time::sleep(self.lease / 30).await;
                }
                Err(_) => "the lock service is not responding".clone_into(&mut cause),
            }
        }
        Err(MoveError::Unknown { waited: self.patience(), cause })
    }
}

/// As [`stop`](Failover::stop), for a node that starts another agent right away. If it is the primary, the other nodes
/// leave the role to it for one lease.
pub async fn stop_for_restart<S: LockService + Clone + 'static>(failover: &Failover<S>) {
    if let Ok(status) = failover.last_status().await
        && status.is_primary
    {
        let reserve = |view: &View, record: &mut Record| {
            if let Some(me) = holder(view)
                && status.primary_node.as_ref() == Some(&me)
                && record.order.is_none()
            {
                record.order(view.version, me, ChangeKind::Restart, "its settings changed");
            }
            Ok(())
        };
        // Without the reservation, the role moves as it does at any other stop.
        let _ = failover.edit(BootClock.now() + failover.lease, reserve).await;
    }
    failover.stop().await;
}

const fn is_permanent(error: &Unanswered) -> bool {
    matches!(error, Unanswered::Stopped | Unanswered::Refused(_))
}

fn holder(view: &View) -> Option<NodeId> {
    view.holder.as_ref().and_then(Holder::node)
}
