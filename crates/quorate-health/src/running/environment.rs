//! The environment of the processes that checks and recoveries start.

use std::sync::OnceLock;

use tokio::process::Command;

/// There is one filter for the whole process, as there is one environment.
static FILTER: OnceLock<fn(&mut std::process::Command)> = OnceLock::new();

/// Applies `filter` to every process that a check or a recovery starts from now on. A node removes its secrets with it.
/// Only the first call counts.
pub fn filter_environment(filter: fn(&mut std::process::Command)) {
    FILTER.get_or_init(|| filter);
}

/// The command that runs `program` with the filtered environment.
pub(super) fn filtered(program: &str) -> Command {
    let mut command = std::process::Command::new(program);
    if let Some(filter) = FILTER.get() {
        filter(&mut command);
    }
    command.into()
}
