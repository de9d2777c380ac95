//! What the shared state and its remote client have in common.

pub mod lock_calls;
mod transaction;

use std::future::Future;

use quorate_core::Unanswered;

pub use self::transaction::{Committed, Transaction};
use crate::answer::Found;
use crate::command::Op;
use crate::reply::Reply;
use crate::request::Query;

/// Executes single commands on a shared state: in this process, or over the network.
pub trait Commands: Send + Sync {
    /// Why a command did not succeed.
    type Error: Into<Unanswered> + Send;

    /// Executes a command.
    fn execute(&self, op: Op) -> impl Future<Output = Result<Reply, Self::Error>> + Send;

    /// Reads with every write that was acknowledged before the call.
    fn find(&self, query: Query) -> impl Future<Output = Result<Found, Unanswered>> + Send;

    /// The error for a reply that belongs to another command, which is a bug.
    fn unexpected(reply: &Reply) -> Self::Error;
}
