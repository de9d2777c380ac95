//! Rolling upgrades of the program's state machine.
//!
//! While members run different builds, a command must mean the same to all of them. [`dry_runs`] is the peer protocol
//! that asks a member how it reads a command, and [`agreement`] decides from the responses what may enter the log.

mod agreement;
mod dry_runs;

pub(crate) use self::agreement::{ThisNode, agree_on, check_all_support};
pub(crate) use self::dry_runs::DryRuns;
