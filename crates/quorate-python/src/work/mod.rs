//! Python functions that run under a lock, a job or the primary role.

pub(crate) mod job;
pub(crate) mod job_commands;
pub(crate) mod offer;
