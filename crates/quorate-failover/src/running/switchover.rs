//! The commands of operators: switchover, manual failover and failback, pause and resume.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, FencingToken, Instant, LockService, NodeId, Unanswered};
use tokio::sync::oneshot;

use super::Failover;
use super::lock_service_calls::Group;
use super::move_error::MoveError;
use super::task::Command;
use crate::config::HANDOVER;
use crate::record::{Change, ChangeKind, FailedStop, Record};
use crate::view::{Holder, View};

impl<S: LockService + Clone + 'static> Failover<S> {
    /// Moves the role to `to`, or to the best ready node, and makes that node the home. Returns when its
    /// program acts. That node first runs its critical checks again, and nothing moves if one of them fails.
    ///
    /// If the program has critical checks that run only on the primary, this also waits until they pass. If they fail, the
    /// role returns and the home stays.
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
        let group = self.group().await?;
        let view = self.look(&group, self.deadline(HANDOVER), 0, Duration::ZERO).await?;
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
        self.edit(self.deadline(HANDOVER), edit).await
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
        let Ordered { to, after, handover } = self.order_move(to, kind, reason).await?;
        let change = self.moved(&to, after, self.deadline(handover)).await?;
        if !change.has_not_served {
            return Ok(change);
        }
        let change = self.served(&change).await?;
        if after.is_none() {
            // The node had the role already, so no order has made it the home.
            self.order_move(Some(to), kind, reason).await?;
        }
        Ok(change)
    }

    async fn order_move(
        &self,
        mut target: Option<NodeId>,
        kind: ChangeKind,
        reason: &str,
    ) -> Result<Ordered, MoveError> {
        let order = |view: &View, record: &mut Record| {
            let primary = holder(view);
            let ready = view.ranking();
            let best =
                ready.iter().find(|node| primary.as_ref() != Some(*node) && !view.has_failed(node));
            let to = target.clone().or_else(|| best.cloned()).ok_or(MoveError::NoCandidate)?;
            // Once chosen, the target is fixed, because a retry must not move the role a second time.
            target = Some(to.clone());
            let handover = view.handover_max();
            // A primary that is handing over is about to lose the role, and isn't ready to take it again yet.
            let is_leaving = record
                .order
                .as_ref()
                .is_some_and(|order| order.to != to && view.ready.contains(&order.to));
            if primary.as_ref() == Some(&to) && !is_leaving {
                let has_served = record.changes.last().is_none_or(|change| !change.has_not_served);
                if kind == ChangeKind::Switchover && has_served {
                    record.home = Some(to.clone());
                }
                return Ok(Ordered { to, after: None, handover });
            }
            refuse_if_kept(view)?;
            if !view.ready.contains(&to) {
                return Err(MoveError::NotReady { to, ready });
            }
            record.order(view.version, to.clone(), kind, reason);
            Ok(Ordered { to, after: Some(view.record.epoch()), handover })
        };
        self.edit(self.deadline(HANDOVER), order).await
    }

    /// Waits for a change that makes `to` the primary, `after` that epoch.
    async fn moved(
        &self,
        to: &NodeId,
        after: Option<FencingToken>,
        deadline: Deadline,
    ) -> Result<Change, MoveError> {
        let outcome = |view: &View| {
            let record = &view.record;
            let is_new = |change: &&Change| after.is_none_or(|after| change.epoch > after);
            let mut changes = record.changes.iter().rev().take_while(is_new);
            let to = to.clone();
            if let Some(change) = changes.find(|change| change.to == to) {
                if record.failed_stop.is_some_and(|stop| Some(stop.epoch) == after) {
                    return Some(Err(MoveError::MovedWithoutStop { to }));
                }
                return Some(Ok(change.clone()));
            }
            if let Err(error) = refuse_if_kept(view) {
                return Some(Err(error));
            }
            match record.order {
                Some(_) => None,
                None if after == Some(record.epoch()) && !view.ready.contains(&to) => {
                    Some(Err(MoveError::NotReady { to, ready: view.ranking() }))
                }
                None => Some(Err(MoveError::NotMoved { to, last: record.last_primary().cloned() })),
            }
        };
        self.watch(deadline, outcome).await?
    }

    /// Waits until the program that began with `change` has passed its checks, or has lost the role.
    async fn served(&self, change: &Change) -> Result<Change, MoveError> {
        let outcome = |view: &View| {
            let same = view.record.changes.iter().find(|it| it.epoch == change.epoch);
            let served = same.filter(|it| !it.has_not_served);
            let has_role = view.holder.as_ref().is_some_and(|it| it.ticket == change.epoch);
            (served.is_some() || !has_role).then(|| served.cloned())
        };
        match self.watch(Deadline::after(START_MAX), outcome).await? {
            Some(change) => Ok(change),
            None => {
                let cause = self.why_ended(change.epoch).await;
                Err(MoveError::NotServed { to: change.to.clone(), cause })
            }
        }
    }

    /// The error that ended `epoch`. A node records it only after it has released the role.
    async fn why_ended(&self, epoch: FencingToken) -> String {
        let mut reason = "it lost its lock".to_owned();
        let failure = |view: &View| {
            if let Some(next) = view.record.changes.iter().find(|change| change.epoch > epoch) {
                reason.clone_from(&next.reason);
            }
            let failure = view.record.last_failure.as_ref().filter(|it| it.epoch == epoch)?;
            Some(failure.error.clone())
        };
        let error = self.watch(Deadline::after(self.lease / 3), failure).await;
        error.unwrap_or(reason)
    }

    /// Reads the shared view after each change, until `outcome` returns something.
    async fn watch<T>(
        &self,
        deadline: Deadline,
        mut outcome: impl FnMut(&View) -> Option<T>,
    ) -> Result<T, MoveError> {
        let group = self.group().await?;
        let mut view = self.look(&group, deadline, 0, Duration::ZERO).await?;
        loop {
            if let Some(outcome) = outcome(&view) {
                return Ok(outcome);
            }
            view = self.look(&group, deadline, view.seen, self.lease / 3).await?;
        }
    }

    pub(super) async fn group(&self) -> Result<Group<S>, Unanswered> {
        let (answer, group) = oneshot::channel();
        self.send(Command::Group(answer)).await?;
        group.await.map_err(|_| Unanswered::Stopped)
    }

    /// Longer than any move takes: an agent removes an order after this time.
    fn deadline(&self, handover: Duration) -> Deadline {
        Deadline::after(handover + self.lease * 3)
    }

    /// Changes the record. If the response is lost, the same change is made again.
    async fn edit<T>(
        &self,
        deadline: Deadline,
        mut change: impl FnMut(&View, &mut Record) -> Result<T, MoveError>,
    ) -> Result<T, MoveError> {
        let group = self.group().await?;
        loop {
            let view = self.look(&group, deadline, 0, Duration::ZERO).await?;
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
            if is_permanent(&error) || deadline.has_passed() {
                // An earlier attempt may have taken effect.
                return Err(MoveError::Unknown { waited: deadline.wait, cause: error.to_string() });
            }
        }
    }

    /// Reads the shared view, and retries until the `deadline` if the service does not respond.
    async fn look(
        &self,
        group: &Group<S>,
        deadline: Deadline,
        seen: u64,
        wait: Duration,
    ) -> Result<View, MoveError> {
        let mut cause = "the move has not ended yet".to_owned();
        while !deadline.has_passed() {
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
        Err(MoveError::Unknown { waited: deadline.wait, cause })
    }
}

/// A move that is under way.
struct Ordered {
    to: NodeId,
    /// The epoch before the move; `None` if `to` has the role already.
    after: Option<FencingToken>,
    /// How long the primary may take to finish.
    handover: Duration,
}

#[derive(Clone, Copy)]
struct Deadline {
    end: Instant,
    wait: Duration,
}

impl Deadline {
    fn after(wait: Duration) -> Self {
        Self { end: BootClock.now() + wait, wait }
    }

    fn has_passed(self) -> bool {
        BootClock.now() >= self.end
    }
}

/// How long a move waits for the program's checks. They fail by themselves after their start period.
const START_MAX: Duration = Duration::from_secs(600);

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
        let _ = failover.edit(Deadline::after(failover.lease), reserve).await;
    }
    failover.stop().await;
}

/// For a primary that could not stop its program: lets it renew the role of `epoch` beyond the time for a handover, until
/// this is called with `None`. The role still ends with its lease, and when the node stops.
pub async fn prolong_handover<S: LockService + Clone + 'static>(
    failover: &Failover<S>,
    epoch: Option<FencingToken>,
) {
    // An error means that failover has stopped.
    let _ = failover.send(Command::ProlongHandover(epoch)).await;
}

/// Tells whoever waits for the move that the primary of `epoch` could not stop its program. If it `keeps_role`, that ends
/// the order. Call this before the role is released.
pub async fn record_failed_stop<S: LockService + Clone + 'static>(
    failover: &Failover<S>,
    epoch: FencingToken,
    keeps_role: bool,
) -> Result<(), MoveError> {
    let note = |_: &View, record: &mut Record| {
        if record.epoch() == epoch {
            record.failed_stop = Some(FailedStop { epoch, keeps_role });
            if keeps_role {
                record.order = None;
            }
        }
        Ok(())
    };
    failover.edit(Deadline::after(failover.lease), note).await
}

/// The node `gone` will never return. If it is the home, the primary becomes the home.
///
/// # Errors
///
/// [`MoveError::Unknown`].
pub async fn replace_home<S: LockService + Clone + 'static>(
    failover: &Failover<S>,
    gone: &NodeId,
) -> Result<(), MoveError> {
    let replace = |view: &View, record: &mut Record| {
        if record.home.as_ref() == Some(gone)
            && let Some(primary) = holder(view)
        {
            record.home = Some(primary);
        }
        Ok(())
    };
    failover.edit(Deadline::after(failover.lease), replace).await
}

fn refuse_if_kept(view: &View) -> Result<(), MoveError> {
    match holder(view) {
        Some(primary) if view.is_role_kept() => Err(MoveError::NotStopped { primary }),
        _ => Ok(()),
    }
}

const fn is_permanent(error: &Unanswered) -> bool {
    matches!(error, Unanswered::Stopped | Unanswered::Refused(_))
}

fn holder(view: &View) -> Option<NodeId> {
    view.holder.as_ref().and_then(Holder::node)
}
