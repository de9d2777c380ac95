//! Helpers for the calling side that need no async runtime: the transaction builder, lock service calls as commands,
//! key conversions, and the sequence numbers of a session.
//!
//! The first two run over [`Commands`], which nodes and remote clients both implement.

pub(crate) mod into_key;
pub mod lock_calls;
pub(crate) mod numbered_calls;
pub(crate) mod sequence_numbers;
pub(crate) mod transaction;

use std::future::Future;

use quorate_core::Unanswered;

use crate::protocol::answer::Found;
use crate::protocol::command::Op;
use crate::protocol::reply::Reply;
use crate::protocol::request::Query;

/// Executes single commands on a shared state: in this process, or over the network.
pub trait Commands: Send + Sync {
    /// Why a command did not succeed.
    type Error: Into<Unanswered> + Send;

    /// Executes a command.
    fn execute(&self, op: Op) -> impl Future<Output = Result<Reply, Self::Error>> + Send;

    /// Performs a linearizable read, which sees every write that was acknowledged before the call.
    fn find(&self, query: Query) -> impl Future<Output = Result<Found, Unanswered>> + Send;

    /// The error for a reply that belongs to another command, which is a bug.
    fn unexpected(reply: &Reply) -> Self::Error;
}
