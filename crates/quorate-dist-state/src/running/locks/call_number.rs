//! The numbers that tell the calls of one lock owner apart.

use quorate_core::entropy;
use quorate_kv::internal::DEFAULT_CALL;

/// Which call holds or waits for a lock. The protocol sends both `Shared` and `Unnumbered` as [`DEFAULT_CALL`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallNumber {
    /// A number that only this call has. Needs format 4.
    Own(u64),
    /// The call of a named owner that other callers may use, too: either the caller gets only a ticket instead of a
    /// guard, or the cluster is older than format 4.
    Shared,
    /// The only call of an anonymous owner, in a cluster that is older than format 4.
    Unnumbered,
}

impl CallNumber {
    /// Interprets a number of the protocol. `is_named` says whether the caller chose the owner.
    pub(super) const fn from_wire(number: u64, is_named: bool) -> Self {
        match number {
            DEFAULT_CALL if is_named => Self::Shared,
            DEFAULT_CALL => Self::Unnumbered,
            number => Self::Own(number),
        }
    }

    pub(super) const fn to_wire(self) -> u64 {
        match self {
            Self::Own(number) => number,
            Self::Shared | Self::Unnumbered => DEFAULT_CALL,
        }
    }

    pub(super) const fn is_own(self) -> bool {
        matches!(self, Self::Own(_))
    }
}

/// A number for a new call. The last 8 bits are free for [`ClientCall::next_try`](crate::ClientCall::next_try).
#[must_use]
pub fn new_call() -> u64 {
    // Never `DEFAULT_CALL`.
    (entropy() << 8).max(1 << 8)
}
