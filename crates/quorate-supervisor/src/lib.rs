//! The process that stops a command before its lock expires, for `quoratectl lock` and `failover.command`. It needs
//! Linux.
//!
//! This crate has no public API.

pub mod internal;
mod launcher;
#[cfg(target_os = "linux")]
mod lock_deadline;
#[cfg(target_os = "linux")]
mod locked_command;
#[cfg(target_os = "linux")]
mod process_groups;
#[cfg(target_os = "linux")]
mod program;
#[cfg(unix)]
mod reaper;
#[cfg(target_os = "linux")]
mod signals;
