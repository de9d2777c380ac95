//! The client protocol on the cluster port: messages between clients and nodes after the handshake.

use bytes::Bytes;
use quorate_core::internal::limit;
use quorate_core::{ConsistencyLevel, FencingToken, LogId};
use serde::{Deserialize, Serialize};

use super::answer::Answer;
use super::command::{Command, Op};
use super::key_change::Seen;
use super::lock_op::LockOp;
use super::request::{Query, ReadLevel, Request};

/// How many watches and waits for locks one connection may have open.
pub const WAITS_MAX: usize = 768;

/// [`WAITS_MAX`], unless a simulation has shrunk it.
#[must_use]
pub fn waits_max() -> usize {
    limit("small-waits", WAITS_MAX, 8)
}

/// A message from a client to a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClientRequest {
    /// A request. Each gets one response, and responses may arrive in any order.
    Ask {
        /// Identifies the response. The client chooses it, and should use each number once per connection.
        number: u64,
        /// How long the client waits for the response, in milliseconds. The node waits at most 60 s.
        wait_ms: u32,
        /// The request itself.
        call: ClientCall,
    },
    /// Asks whether the node is alive and can serve requests.
    Ping,
    /// Ends a [`ClientCall::Wait`] or an [`AwaitTurn`](Self::AwaitTurn) early. The node still responds to that
    /// request once.
    Cancel {
        /// The number of the request.
        number: u64,
    },
    /// Waits until a ticket holds its lock. The response is [`Found::Ticket`](crate::Found::Ticket), with `Waits`
    /// in every case but `Holds`.
    ///
    /// If the request is cancelled or its connection closes, the node assumes that the client is gone and releases
    /// `call` soon afterwards. A client that gets no response must therefore continue under a new call number.
    AwaitTurn {
        /// Identifies the response.
        number: u64,
        /// How long to wait for the turn, in milliseconds. The node waits at most 60 s.
        wait_ms: u32,
        /// The name of the lock.
        name: String,
        /// The ticket from [`LockOp::AcquireCall`].
        ticket: FencingToken,
        /// The number of the call; 0 if the node must not release it.
        call: u64,
    },
}

/// A message from a node to a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeMessage {
    /// The response to [`ClientRequest::Ask`].
    Answer {
        /// The number of the request.
        number: u64,
        /// The outcome.
        answer: Answer,
    },
    /// The response to [`ClientRequest::Ping`], sent at once.
    Pong {
        /// Whether the node knows a leader, or lost one only a moment ago. If not, the node may be partitioned, so use
        /// another one.
        serves: bool,
    },
}

/// The requests that clients may send. All others are for nodes and operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientCall {
    /// As [`Request::Write`].
    Write {
        /// The command.
        command: Command,
        /// The required copies; `None` for the node's default.
        level: Option<ConsistencyLevel>,
    },
    /// As [`Request::Read`].
    Read {
        /// The query.
        query: Query,
        /// The required freshness.
        level: ReadLevel,
    },
    /// As [`Request::AwaitLevel`].
    AwaitLevel {
        /// The write's entry.
        log_id: LogId,
        /// The required copies.
        level: ConsistencyLevel,
    },
    /// As [`Request::WriteStatus`].
    WriteStatus {
        /// The write's entry.
        log_id: LogId,
    },
    /// A call that waits for other clients.
    Wait(WaitCall),
}

/// Calls that wait for other clients. The node that receives them responds from its own state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitCall {
    /// Never sent. It keeps the later variants at the positions at which 0.1.3 decodes them.
    Unused,
    /// Waits for a change of a key or of the holder of a lock. The response is
    /// [`Found::Changed`](crate::Found::Changed).
    Change {
        /// The common prefix of the keys and names.
        prefix: String,
        /// The number in the last response; 0 for none.
        seen: u64,
    },
    /// Waits for changes of keys. The response is [`Found::Watched`](crate::Found::Watched).
    Watch {
        /// The common prefix of the keys.
        prefix: Bytes,
        /// The client has seen all changes up to here.
        seen: Seen,
    },
}

impl ClientCall {
    /// Converts to a request of the node, with `level` as the default for writes. `None` if clients
    /// may not send the command.
    #[must_use]
    pub fn into_request(self, level: ConsistencyLevel) -> Option<Request> {
        Some(match self {
            Self::Write { command, .. } if !is_for_clients(&command) => return None,
            Self::Write { command, level: own } => {
                Request::Write { command, level: own.unwrap_or(level) }
            }
            Self::Read { query, level } => Request::Read { query, level },
            Self::AwaitLevel { log_id, level } => Request::AwaitLevel { log_id, level },
            Self::WriteStatus { log_id } => Request::WriteStatus { log_id },
            // The node serves these calls without a request.
            Self::Wait(_) => return None,
        })
    }
}

/// Whether clients may send the command. An allowlist, so that new commands are forbidden by
/// default.
fn is_for_clients(Command { tag, op }: &Command) -> bool {
    // Only a node may resubmit its rolled-back writes.
    let is_resubmitted = tag.is_some_and(|tag| tag.rolled_back().is_some());
    !is_resubmitted
        && op.state_machine_op().is_none()
        && matches!(
            op,
            Op::Set { .. }
                | Op::Delete { .. }
                | Op::CompareAndSwap { .. }
                | Op::OpenSession { .. }
                | Op::KeepAlive { .. }
                | Op::CloseSession { .. }
                | Op::Lock(
                    LockOp::Acquire { .. }
                        | LockOp::Extend { .. }
                        | LockOp::Release { .. }
                        | LockOp::AcquireCall { .. }
                        | LockOp::ExtendCall { .. }
                        | LockOp::ReleaseCall { .. }
                )
                | Op::Txn { .. }
                | Op::Keep { .. }
                | Op::SetWithTtl { .. }
                | Op::SwapWithTtl { .. }
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::state_machine::StateMachineOp;

    #[test]
    fn clients_cannot_command_the_state_machine_of_the_program() {
        let name = "stock".to_owned();
        let command = Bytes::new();
        let op = Op::StateMachine(StateMachineOp::Apply { name, command });
        let txn = Op::Txn { conditions: vec![], then: vec![op.clone()], otherwise: vec![] };
        for op in [op, txn] {
            let call = ClientCall::Write { command: Command { tag: None, op }, level: None };
            assert_eq!(call.into_request(ConsistencyLevel::Quorum), None);
        }
    }
}
