//! Checks the fencing token of a write. Such a write arrives as a transaction with the lock as a condition.

use bytes::Bytes;
use quorate_core::{FencingToken, mutant};

use super::Store;
use crate::protocol::reply::Rejection;

impl Store {
    /// A write under a lock takes effect only while its fencing token, the ticket, holds the lock.
    pub(super) fn check_fencing_token(
        &self,
        name: &Bytes,
        ticket: FencingToken,
    ) -> Result<(), Rejection> {
        let is_held = self.locks.is_held_by(name, ticket) || mutant!("lost-lock-writes");
        if is_held { Ok(()) } else { Err(Rejection::LockLost) }
    }
}
