//! Locks through the node in this process.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, BoxFuture, Clock as _};
use quorate_dist_state::internal::{LockQueue, QueuePlace, TurnStatus, poll_turn};
use quorate_kv::LockError;
use quorate_tokio::sleep_until;

use super::embedded::Embedded;

impl LockQueue for Embedded {
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>> {
        Box::pin(async move {
            let inner = &self.inner;
            let began = BootClock.now();
            let turn = if inner.config.cluster.witness {
                poll_turn(self, place, wait).await
            } else {
                tokio::select! {
                    biased;
                    turn = self.turn_here(place, wait) => turn,
                    turn = self.missed_turn(place) => turn,
                }
            };
            inner.waits.locks().add_waited(BootClock.now().since(began));
            Ok(turn)
        })
    }

    fn seems_held_by_another(&self, name: &str, owner: &[u8]) -> bool {
        let locks = self.inner.waits.locks().image();
        locks
            .owner_of(&Bytes::copy_from_slice(name.as_bytes()))
            .is_some_and(|holder| holder != owner)
    }
}

impl Embedded {
    /// Waits until this node's own state shows the turn.
    async fn turn_here(&self, place: &QueuePlace, wait: Duration) -> TurnStatus {
        let began = BootClock.now();
        let until = |is_applied| {
            let wait = if is_applied { wait } else { wait.max(APPLY_WITHIN) };
            sleep_until(&BootClock, began + wait)
        };
        let name = Bytes::from(place.name.clone());
        match self.inner.waits.locks().turn(&name, place.ticket, until).await {
            Some(turn) => TurnStatus::Holds { since: turn.since },
            None => TurnStatus::NotYet,
        }
    }

    /// Asks the leader every second while this node is behind. The turn would otherwise go unused, and block the queue.
    async fn missed_turn(&self, place: &QueuePlace) -> TurnStatus {
        loop {
            self.inner.until_it_misses_changes().await;
            if let turn @ TurnStatus::Holds { .. } = poll_turn(self, place, Duration::ZERO).await {
                return turn;
            }
        }
    }
}

/// How long a follower may take to apply the command that created a ticket, even if the caller does not wait.
const APPLY_WITHIN: Duration = Duration::from_millis(500);
