//! Jobs on a cron schedule.
//!
//! `parser` reads an expression, `next_due_time` computes its times, and `missed_runs` decides which of them get a run.
//! `scheduled` is the builder that programs use, and `steps` lets a retried run skip the work that it has already done.

pub(super) mod missed_runs;
pub(super) mod next_due_time;
mod parser;
pub(super) mod scheduled;
pub(super) mod steps;
