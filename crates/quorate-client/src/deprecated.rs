//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;
pub use quorate_dist_state::Ticket;
use quorate_dist_state::UnknownOutcome;

use crate::error::WriteError;

renamed!(type Doubt = UnknownOutcome);

impl WriteError {
    renamed!(#[must_use] const fn doubt(&self) -> Option<&UnknownOutcome> = unknown_outcome);
}
