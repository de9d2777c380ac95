//! The process that ends a command before its lock expires, for `quoratectl lock` and `failover.command`. Linux only.

pub(crate) mod lock_deadline;
pub(crate) mod locked_command;
pub(crate) mod process_groups;
pub(crate) mod signals;
