//! Runs checks and recoveries on tokio.

mod blocking;
pub(crate) mod check;
mod check_result;
mod command;
mod command_output;
mod conformance;
mod descendants;
mod disk_space;
mod driver;
pub(crate) mod environment;
pub(crate) mod health;
mod platform;
mod process_group;
mod recovery;
mod servers;
mod url;

pub use check::{Check, Checker};
pub use check_result::CheckResult;
pub use conformance::check_checker;
pub use descendants::descendants;
pub use disk_space::DiskCheck;
pub use health::Health;
pub use recovery::Recovery;
pub use url::InvalidCheck;
