//! Old names of public items, so that programs written for them still compile.

use crate::campaign::profile::Profile;
use crate::clients::operation::Act;

#[allow(non_upper_case_globals, reason = "the names were those of variants")]
impl Act {
    /// See [`ReadLocal`](Self::ReadLocal).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ReadLocal`")]
    pub const Peek: Self = Self::ReadLocal;

    /// See [`ReadBounded`](Self::ReadBounded).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ReadBounded`")]
    pub const Glance: Self = Self::ReadBounded;

    /// See [`TransferLeadership`](Self::TransferLeadership).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `TransferLeadership`")]
    pub const HandOver: Self = Self::TransferLeadership;

    /// See [`QueryOutcome`](Self::QueryOutcome).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `QueryOutcome`")]
    pub const Follow: Self = Self::QueryOutcome;
}

impl Profile {
    /// See [`bootstrap`](Self::bootstrap).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `bootstrap`")]
    #[must_use]
    pub fn birth() -> Self {
        Self::bootstrap()
    }
}
