//! Checks history files in NDJSON format.

mod check;
mod event;
mod read;
mod value;

pub use check::{MODEL_NAMES, Report, check_ndjson};
pub use read::{HistoryFileError, LineProblem};
pub use value::Value;
