//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::LogId;

use crate::protocol::command::{Op, SessionId, Tag};
use crate::protocol::failure::{Failure, UnknownOutcome};
use crate::protocol::item::Revision;
use crate::protocol::limits::Limits;
use crate::protocol::reply::{LimitKind, Rejection, Reply};
use crate::store::Store;
use crate::store::applied_commands::CommandOutcome;

/// Renamed to [`CommandOutcome`].
#[deprecated(note = "renamed to `CommandOutcome`")]
pub type Fate = CommandOutcome;

/// Renamed to [`LimitKind`].
#[deprecated(note = "renamed to `LimitKind`")]
pub type Bounded = LimitKind;

/// Renamed to [`SEQ_WINDOW`](crate::SEQ_WINDOW).
#[deprecated(note = "renamed to `SEQ_WINDOW`")]
pub const WINDOW: u64 = crate::protocol::limits::SEQ_WINDOW;

#[allow(non_upper_case_globals, reason = "the old names of enum variants")]
#[doc(hidden)]
impl CommandOutcome {
    /// Renamed to [`CommandOutcome::Applied`].
    #[deprecated(note = "renamed to `Applied`")]
    pub const Acted: Self = Self::Applied;
    /// Renamed to [`CommandOutcome::RolledBack`].
    #[deprecated(note = "renamed to `RolledBack`")]
    pub const Dropped: Self = Self::RolledBack;
}

#[allow(non_upper_case_globals, reason = "the old name of an enum variant")]
#[doc(hidden)]
impl Rejection {
    /// Renamed to [`Rejection::AlreadyApplied`].
    #[deprecated(note = "renamed to `AlreadyApplied`")]
    pub const Acted: Self = Self::AlreadyApplied;
}

#[allow(non_upper_case_globals, reason = "the old name of an enum variant")]
#[doc(hidden)]
impl Reply {
    /// Renamed to [`Reply::Pending`].
    #[deprecated(note = "renamed to `Pending`")]
    pub const Awaited: Self = Self::Pending;
}

#[doc(hidden)]
impl Op {
    /// Renamed to [`Op::is_session_op`].
    #[deprecated(note = "renamed to `is_session_op`")]
    #[must_use]
    pub const fn is_of_session(&self) -> bool {
        self.is_session_op()
    }

    /// See [`Op::format`].
    #[deprecated(note = "use `format`")]
    #[must_use]
    pub fn needs_format_3(&self) -> bool {
        self.format() >= 3
    }
}

#[doc(hidden)]
impl Limits {
    /// Renamed to [`Limits::check_key`].
    ///
    /// # Errors
    ///
    /// Those of `check_key`.
    #[deprecated(note = "renamed to `check_key`")]
    pub const fn key(&self, key: &[u8]) -> Result<(), Rejection> {
        self.check_key(key)
    }
}

#[doc(hidden)]
impl SessionId {
    /// Renamed to [`SessionId::ROLLED_BACK`].
    #[deprecated(note = "renamed to `ROLLED_BACK`")]
    pub const DROPPED: Self = Self::ROLLED_BACK;
}

#[doc(hidden)]
impl Tag {
    /// Renamed to [`Tag::of_rolled_back`].
    #[deprecated(note = "renamed to `of_rolled_back`")]
    #[must_use]
    pub const fn of_dropped(id: LogId) -> Self {
        Self::of_rolled_back(id)
    }

    /// Renamed to [`Tag::rolled_back`].
    #[deprecated(note = "renamed to `rolled_back`")]
    #[must_use]
    pub fn dropped(self) -> Option<LogId> {
        self.rolled_back()
    }
}

#[doc(hidden)]
impl Store {
    /// Renamed to [`Store::outcome_of`].
    #[deprecated(note = "renamed to `outcome_of`")]
    #[must_use]
    pub fn fate(&self, of: LogId, applied: LogId) -> CommandOutcome {
        self.outcome_of(of, applied)
    }

    /// Renamed to [`Store::advance_revision_to`].
    #[deprecated(note = "renamed to `advance_revision_to`")]
    pub fn count_on_from(&mut self, revision: Revision) {
        self.advance_revision_to(revision);
    }
}

#[expect(non_upper_case_globals, reason = "the names were those of variants")]
#[doc(hidden)]
impl Failure {
    /// See [`NoTransferTarget`](Self::NoTransferTarget).
    #[deprecated(note = "renamed to `NoTransferTarget`")]
    pub const NoHeir: Self = Self::NoTransferTarget;
    /// See [`TransferInProgress`](Self::TransferInProgress).
    #[deprecated(note = "renamed to `TransferInProgress`")]
    pub const HandingOver: Self = Self::TransferInProgress;
    /// See [`TransferTimedOut`](Self::TransferTimedOut).
    #[deprecated(note = "renamed to `TransferTimedOut`")]
    pub const NotHandedOver: Self = Self::TransferTimedOut;
}

#[expect(non_upper_case_globals, reason = "the name was that of a variant")]
#[doc(hidden)]
impl UnknownOutcome {
    /// See [`TransferPending`](Self::TransferPending).
    #[deprecated(note = "renamed to `TransferPending`")]
    pub const HeirTold: Self = Self::TransferPending;
}
