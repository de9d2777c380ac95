//! The former names of public types and methods.

use crate::error::WriteError;
use quorate_dist_state::UnknownOutcome;

pub use quorate_dist_state::Ticket;

/// See [`UnknownOutcome`].
#[deprecated(note = "renamed to `UnknownOutcome`")]
pub type Doubt = UnknownOutcome;

#[doc(hidden)]
impl WriteError {
    /// See [`Self::unknown_outcome`].
    #[deprecated(note = "renamed to `unknown_outcome`")]
    #[must_use]
    pub const fn doubt(&self) -> Option<&UnknownOutcome> {
        self.unknown_outcome()
    }
}
