//! Old names and superseded behaviour, so that programs written for them keep working.

mod idle_sessions;

#[doc(hidden)]
pub use quorate_core::Ticket;
use quorate_core::{LogId, renamed};

use crate::caller::Commands;
use crate::caller::transaction::Transaction;
use crate::protocol::command::{Op, SessionId, Tag};
use crate::protocol::failure::{Failure, UnknownOutcome};
use crate::protocol::item::Revision;
use crate::protocol::limits::{Limits, SEQ_WINDOW};
use crate::protocol::reply::{LimitKind, Rejection, Reply};
use crate::store::Store;
use crate::store::applied_commands::CommandOutcome;

renamed!(type Fate = CommandOutcome);
renamed!(type Bounded = LimitKind);
renamed!(const WINDOW: u64 = SEQ_WINDOW);

impl CommandOutcome {
    renamed!(const Acted = Applied);
    renamed!(const Dropped = RolledBack);
}

impl Rejection {
    renamed!(const Acted = AlreadyApplied);
}

impl Reply {
    renamed!(const Awaited = Pending);
}

#[doc(hidden)]
impl Op {
    renamed!(#[must_use] const fn is_of_session(&self) -> bool = is_session_op);

    /// See [`Op::format`].
    #[deprecated(note = "use `format`")]
    #[must_use]
    pub fn needs_format_3(&self) -> bool {
        self.format() >= 3
    }
}

impl Limits {
    renamed!(const fn key(&self, key: &[u8]) -> Result<(), Rejection> = check_key);
}

impl SessionId {
    renamed!(const DROPPED = ROLLED_BACK);
}

impl Tag {
    renamed!(#[must_use] const fn of_dropped(id: LogId) -> Self = Self::of_rolled_back);
    renamed!(#[must_use] fn dropped(self) -> Option<LogId> = rolled_back);
}

impl Store {
    renamed!(#[must_use] fn fate(&self, of: LogId, applied: LogId) -> CommandOutcome = outcome_of);
    renamed!(fn count_on_from(&mut self, revision: Revision) = advance_revision_to);
}

impl Failure {
    renamed!(const NoHeir = NoTransferTarget);
    renamed!(const HandingOver = TransferInProgress);
    renamed!(const NotHandedOver = TransferTimedOut);
}

impl UnknownOutcome {
    renamed!(const HeirTold = TransferPending);
}

#[doc(hidden)]
impl<S: Commands> Transaction<S> {
    /// As [`commit`](Self::commit), but returns only whether all conditions were true.
    #[deprecated(note = "use `commit`, whose result cannot be ignored by accident")]
    pub async fn run(self) -> Result<bool, S::Error> {
        Ok(self.commit().await?.succeeded)
    }
}
