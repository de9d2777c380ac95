//! Locks through a remote client.

use std::time::Duration;

use quorate_dist_state::{LockQueue, QueuePlace, TurnStatus};
use quorate_kv::{Answer, Failure, Found, LockError, TicketState};
use tokio::time::Instant;

use crate::client::{Client, Remote};
use crate::connection::CallResult;
use crate::error::WriteError;
use crate::retries::WAIT_MAX;

/// A held lock of the shared state, which is extended until it is released or dropped.
pub type Lock = quorate_lock::Lock<Client>;

impl LockQueue for Remote {
    /// Never repeats the request at another node, because the first node releases the call when it loses the client.
    async fn turn(&self, place: &QueuePlace, wait: Duration) -> Result<TurnStatus, LockError> {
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
    }

    fn lock_error(error: WriteError) -> LockError {
        match error {
            WriteError::Failed(failure) => LockError::Failed(failure),
            WriteError::Unknown(_) => LockError::Unknown { waited: Duration::ZERO },
            WriteError::Unreachable(_) => LockError::Failed(Failure::NoLeader),
        }
    }
}

/// How long the response to a wait may take after the wait is over.
const RESPOND_WITHIN: Duration = Duration::from_millis(600);
