//! Waiting in the queue of a lock, and what a link can do to shorten that.

use std::time::Duration;

use quorate_core::{BootClock, BoxFuture, Clock as _, FencingToken, Instant};
use quorate_kv::{Failure, Found, LockError, Query, ReadLevel, TicketState};
use tokio::sync::oneshot;

use super::waiter::Waiter;
use crate::error::Error;
use crate::link::{Link, TakeLock, TakenLock};

/// Tells a waiter when its turn has come. Without one, the waiter [polls](poll_turn).
pub trait LockQueue: Send + Sync {
    /// Waits until `place` holds its lock or is gone, for about `wait` at most.
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>>;

    /// Whether another owner seems to hold the lock `name`, if the link can tell without a request. A wrong answer
    /// only costs time.
    fn seems_held_by_another(&self, _name: &str, _owner: &[u8]) -> bool {
        false
    }
}

/// The place of one call in the queue of a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuePlace {
    /// The name of the lock.
    pub name: String,
    /// The ticket, which all calls of one owner share.
    pub ticket: FencingToken,
    /// The number of the call.
    pub call: u64,
}

/// The result of waiting for a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TurnStatus {
    /// The ticket holds the lock.
    Holds {
        /// A moment before the turn began, if the link knows a recent one.
        since: Option<Instant>,
    },
    /// The ticket still waits, or is gone.
    NotYet,
    /// There was no response. The node may release the call at any time, so the waiter needs a new call number.
    Interrupted,
}

impl TakeLock {
    /// The default of [`Link::take_lock`].
    ///
    /// The caller's own process keeps its place in the queue alive and claims its turn. A waiter that dies therefore
    /// loses its place, while one that moves to another node keeps it.
    pub(crate) async fn wait_in_queue(self) -> Result<TakenLock, Error> {
        let (mut caller, result) = oneshot::channel();
        let (receipt, received) = oneshot::channel();
        let state = self.state.clone();
        let mut waiter = Waiter::new(self);
        // A task outlives this future, so it learns the outcome of every command and can undo it.
        state.spawn(async move {
            let taken = waiter.take(&mut caller).await;
            // An error means that the caller has gone. Then no receipt arrives.
            let _ = caller.send(taken);
            if received.await.is_ok() {
                return waiter.hand_over().await;
            }
            waiter.clean_up().await;
        });
        let taken = result.await.unwrap_or(Err(LockError::Failed(Failure::Stopping)))?;
        // An error means that the runtime of the task has ended.
        let _ = receipt.send(());
        Ok(taken)
    }
}

/// Waits for a turn by querying the leader, for a link that cannot report a turn, such as a witness.
/// It is cancel safe.
pub async fn poll_turn(link: &dyn Link, place: &QueuePlace, wait: Duration) -> TurnStatus {
    let end = BootClock.now() + wait;
    let mut seen = 0;
    loop {
        let query = Query::Ticket { name: place.name.clone().into(), ticket: place.ticket };
        let left = end.since(BootClock.now()).max(READ_WITHIN);
        match link.read(query, ReadLevel::Linearizable, left).await {
            Ok((Found::Ticket(TicketState::Holds), _)) => {
                return TurnStatus::Holds { since: None };
            }
            Ok((Found::Ticket(TicketState::Gone), _)) => return TurnStatus::NotYet,
            _ if BootClock.now() >= end => return TurnStatus::NotYet,
            _ => {}
        }
        match link.changed(&place.name, seen, POLL_EVERY).await {
            Ok(number) => seen = number,
            Err(_) => tokio::time::sleep(POLL_EVERY).await,
        }
    }
}

const POLL_EVERY: Duration = Duration::from_millis(50);

/// How long the last query may take, even if the wait is over.
const READ_WITHIN: Duration = Duration::from_millis(500);
