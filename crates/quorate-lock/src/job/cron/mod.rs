//! Jobs on a cron schedule.
//!
//! `parser` reads an expression and computes its times, and `due_times` decides which of them get a run. `scheduled` is
//! the builder that programs use, and `steps` lets a retried run skip the work that it has already done.

pub(super) mod due_times;
pub(super) mod parser;
pub(super) mod scheduled;
pub(super) mod steps;
