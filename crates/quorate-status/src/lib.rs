//! Judges the state of a quorate cluster: its health summary, whether a node is ready, and whether a node can stop.
//!
//! A node collects the facts, and this crate draws the conclusions, without I/O or a clock. Services use its types through
//! `quorate::status`.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-status = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_status::{Level, Problem};
//!
//! fn main() {
//!     assert_eq!(Problem::ServiceDown.level(), Level::Bad);
//!     assert_eq!(Problem::NoSecondary.level(), Level::Warning);
//! }
//! ```
//!
//! # Invariants
//!
//! - [`Problem`] alone decides a problem's level, its effect on readiness, its gossip tag and its advice.
//! - The summary and the check before a stop ask one function whether everything that is enabled works without some nodes.
//! - A node that isn't ready never reports that all is well.
//!
//! # Out of scope
//!
//! No protocol depends on these conclusions, which rest on one node's view and may be a few seconds old.
//!
//! # Sources
//!
//! Ceph's health checks also have stable codes beside their prose, and its `ok-to-stop` asks the same question.

mod advice;
mod availability;
mod can_stop;
mod detection;
mod facts;
pub mod internal;
mod problem;
mod readiness;
mod summary;
mod summary_log;
mod tags;
#[cfg(test)]
mod tests;
mod text;
mod view;

pub use can_stop::StopGuard;
pub use problem::Problem;
pub use readiness::NotReady;
pub use summary::{Level, ReportedProblem, Verdict};
