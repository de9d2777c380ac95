//! Jobs on a cron schedule, as programs use them.
//!
//! `scheduled` is the builder, and `steps` lets a retried run skip the work that it has already done.

pub(super) mod scheduled;
pub(super) mod steps;
