//! The numbers that tell the calls of one lock owner apart.

use quorate_core::entropy;
use quorate_kv::internal::DEFAULT_CALL;

/// Which call holds or waits for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallNumber {
    /// A number that only this call has.
    Own(u64),
    /// The call that all callers of a named owner share if they get only a ticket instead of a guard.
    Shared,
}

impl CallNumber {
    pub(super) const fn from_wire(number: u64) -> Self {
        match number {
            DEFAULT_CALL => Self::Shared,
            number => Self::Own(number),
        }
    }

    pub(super) const fn to_wire(self) -> u64 {
        match self {
            Self::Own(number) => number,
            Self::Shared => DEFAULT_CALL,
        }
    }
}

/// A number for a new call.
#[must_use]
pub fn new_call() -> u64 {
    entropy().max(DEFAULT_CALL + 1)
}
