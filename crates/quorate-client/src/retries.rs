//! The retry rules of a client: which calls are repeated after which failure, and at which node.

use std::time::Duration;

use quorate_kv::{Answer, ClientCall, Failure, LockReply, Reply, UnknownOutcome};
use quorate_wire::CLIENT_VERSION_WITH_SCANS;
use tokio::time::{Instant, sleep_until};

use crate::connection::{CallResult, ConnectionState};
use crate::error::CallError;
use crate::link::Remote;
use crate::reconnect::pause;

impl Remote {
    /// Sends a call to one node after another, until one responds conclusively or the deadline passes.
    pub(crate) fn ask(
        &self,
        call: ClientCall,
        wait: Duration,
        retry: Retry,
    ) -> impl Future<Output = Result<Answer, CallError>> + Send {
        self.ask_holding(call, wait, wait, retry)
    }

    /// Like [`ask`](Self::ask), but a node works on the call for at most `hold`.
    pub(crate) async fn ask_holding(
        &self,
        call: ClientCall,
        wait: Duration,
        hold: Duration,
        retry: Retry,
    ) -> Result<Answer, CallError> {
        let deadline = Instant::now() + wait.min(WAIT_MAX);

        let abandon_at = match retry {
            Retry::Never => None,
            Retry::Numbered => Some(ConnectionState::NotServing),
            Retry::Always => Some(ConnectionState::Retired),
        };
        // Set when an earlier attempt may have run, so that a later failure is not reported as a failure of the write.
        let mut unknown_outcome = None;
        let mut pauses = 0;
        loop {
            let connection = match self.reconnector.connection(deadline).await {
                Ok(connection) => connection,
                Err(error) => {
                    return Err(final_error(unknown_outcome, CallError::Unreachable(error)));
                }
            };
            if let ClientCall::Read { query, .. } = &call
                && query.is_new_in_0_2()
                && connection.version() < CLIENT_VERSION_WITH_SCANS
            {
                return Err(CallError::Failed(Failure::NeedsUpgrade {
                    node: connection.node.clone(),
                }));
            }
            let failure = match connection.ask(&call, deadline, hold, abandon_at).await {
                CallResult::Answered(Answer::Failed(failure)) => failure,
                CallResult::Answered(Answer::Unknown(why)) => {
                    // The next leader recognises the sequence number.
                    let is_transient = matches!(
                        why,
                        UnknownOutcome::ForwardLost
                            | UnknownOutcome::Deposed { .. }
                            | UnknownOutcome::Stopping
                    );
                    if retry != Retry::Numbered || !is_transient {
                        return Err(CallError::Unknown(why));
                    }
                    let stops = why == UnknownOutcome::Stopping;
                    unknown_outcome = Some(why);
                    if stops { Failure::Stopping } else { Failure::ForwardLost }
                }
                CallResult::Answered(answer) => {
                    self.reconnector.succeeded();
                    // An earlier attempt may still acquire the lock that this one was refused.
                    if let Some(why) = unknown_outcome
                        && refuses_lock(&answer)
                    {
                        return Err(CallError::Unknown(why));
                    }

                    return Ok(answer);
                }
                CallResult::Unsent => {
                    self.reconnector.leave(&connection);
                    continue;
                }
                CallResult::Abandoned | CallResult::Lost => {
                    self.reconnector.leave(&connection);
                    match retry {
                        Retry::Never => {
                            return Err(CallError::Unknown(UnknownOutcome::ForwardLost));
                        }
                        Retry::Numbered => unknown_outcome = Some(UnknownOutcome::ForwardLost),
                        Retry::Always => {}
                    }
                    continue;
                }
                CallResult::Late => return Err(CallError::Unknown(UnknownOutcome::Deadline)),
            };
            // Nothing happened, or the sequence number prevents a second effect: repeat the call.
            match next_step(&failure) {
                NextStep::OtherNode => self.reconnector.leave(&connection),
                NextStep::SameNode => {
                    let later = Instant::now() + pause(pauses);
                    pauses += 1;
                    sleep_until(later.min(deadline)).await;
                }
                NextStep::End => {
                    return Err(final_error(unknown_outcome, CallError::Failed(failure)));
                }
            }
            if Instant::now() >= deadline {
                return Err(final_error(unknown_outcome, CallError::Failed(failure)));
            }
        }
    }
}

/// Whether a call may be sent again after its outcome became unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// A second attempt could take effect twice.
    Never,
    /// The sequence number limits the call to one effect. The outcome may still be unknown.
    Numbered,
    /// The call changes nothing.
    Always,
}

/// Where a call is repeated after a failure, if at all.
enum NextStep {
    OtherNode,
    SameNode,
    End,
}

const fn next_step(failure: &Failure) -> NextStep {
    match failure {
        Failure::NoLeader | Failure::NoQuorum | Failure::Stopping | Failure::Behind => {
            NextStep::OtherNode
        }
        // The leader has just changed. This node will soon know the new one.
        Failure::NotLeading | Failure::ForwardLost => NextStep::SameNode,
        _ => NextStep::End,
    }
}

const fn refuses_lock(answer: &Answer) -> bool {
    let Answer::Written { reply: Reply::Lock(reply), .. } = answer else { return false };
    matches!(reply, LockReply::Held { .. } | LockReply::Deadlock { .. })
}

/// The error of a failed call. It is `Unknown` if an earlier attempt may have run.
fn final_error(unknown_outcome: Option<UnknownOutcome>, error: CallError) -> CallError {
    unknown_outcome.map_or(error, CallError::Unknown)
}

/// The longest time that a node works on one call.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(60);
