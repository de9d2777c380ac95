//! Restarts `quorated` in place, with the same process ID and arguments.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use tracing_appender::non_blocking::WorkerGuard;

use crate::exit::Exit;
use crate::platform;

/// Replaces this process with a new one with the same arguments. The process id stays the same, so a
/// service manager sees no exit. Returns only if that fails.
pub(crate) fn restart_process(log: WorkerGuard) -> ExitCode {
    tracing::info!("restarting, to join the cluster again");
    drop(log);
    let error = match std::env::current_exe() {
        Ok(path) => {
            platform::exec(Command::new(program_to_restart(path)).args(std::env::args_os().skip(1)))
        }
        Err(error) => error,
    };
    let _ =
        writeln!(std::io::stderr(), "quorated cannot restart itself: {error}; start it manually");
    Exit::Internal.into()
}

/// The program to restart, if `path` is that of this process. After an upgrade Linux appends
/// ` (deleted)` to the path of the file that was replaced. If there is no new file, the running one is
/// still available.
fn program_to_restart(path: PathBuf) -> PathBuf {
    match path.to_str().and_then(|text| text.strip_suffix(" (deleted)")).map(PathBuf::from) {
        Some(new) if new.is_file() => new,
        Some(_) => PathBuf::from("/proc/self/exe"),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_restarts_although_its_program_file_was_replaced() {
        let file = std::env::current_exe().unwrap();
        let deleted = |path: &str| PathBuf::from(format!("{path} (deleted)"));
        assert_eq!(program_to_restart(file.clone()), file);
        assert_eq!(program_to_restart(deleted(file.to_str().unwrap())), file, "the new file");
        let running = program_to_restart(deleted("/no/such/file"));
        assert_eq!(running.canonicalize().unwrap(), file, "the running program");
    }
}
