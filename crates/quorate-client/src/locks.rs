//! Locks through a remote client.

use std::time::Duration;

use quorate_core::BoxFuture;
use quorate_dist_state::internal::{LockQueue, QueuePlace, TurnStatus};
use quorate_kv::{Answer, Found, LockError, TicketState};
use tokio::time::Instant;

use crate::connection::CallResult;
use crate::link::Remote;
use crate::retries::WAIT_MAX;

impl LockQueue for Remote {
    /// Never repeats the request at another node, because the first node releases the call when it loses the client.
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>> {
        Box::pin(async move {
            let wait = wait.min(WAIT_MAX);
            let deadline = Instant::now() + wait + RESPOND_WITHIN;
            let Ok(connection) = self.reconnector.connection(deadline).await else {
                return Ok(TurnStatus::NotYet);
            };
            match connection.await_turn(place, wait, deadline).await {
                CallResult::Answered(Answer::Found { found, .. }) => Ok(match found {
                    Found::Ticket(TicketState::Holds) => TurnStatus::Holds { since: None },
                    _ => TurnStatus::NotYet,
                }),
                CallResult::Answered(Answer::Failed(failure)) => Err(LockError::Failed(failure)),
                CallResult::Answered(_) | CallResult::Late => Ok(TurnStatus::Interrupted),
                CallResult::Unsent | CallResult::Lost | CallResult::Abandoned => {
                    self.reconnector.leave(&connection);
                    Ok(TurnStatus::Interrupted)
                }
            }
        })
    }
}

/// How long the response to a wait may take after the wait is over.
const RESPOND_WITHIN: Duration = Duration::from_millis(600);
