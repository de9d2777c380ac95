//! `quoratectl`: sets up, inspects and manages a cluster, and repairs the data directory of a stopped node.
//!
//! The package `quorate-node` installs the program. This crate lets another package ship it too.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-ctl = { git = "REPOSITORY" }
//! ```
//!
//! ```no_run
//! fn main() -> std::io::Result<std::process::ExitCode> {
//!     let launcher = vec![std::env::current_exe()?.into()];
//!     let arguments = std::env::args_os().skip(1).collect();
//!     Ok(quorate_ctl::run(launcher, arguments).into())
//! }
//! ```

mod backup_file;
mod completions;
mod database;
mod duration;
mod exit;
mod offline;
mod online;
mod output;
mod platform;
mod progress;
mod secret_arguments;
mod setup;

use std::ffi::OsString;
use std::io::{self, Write as _};

use clap::{Parser, Subcommand};

use crate::exit::CommandError;
use crate::secret_arguments::SecretArguments;

/// Sets up, inspects and manages a cluster, and repairs stopped nodes.
///
/// Begin with `quoratectl status`: it names each problem and the next step. The commands with --data-dir work
/// on the data directory of a stopped node; they print all changes and ask before they make them. Most
/// other commands query a running node, by default the one on this machine.
///
/// Exit codes: 0 done, 1 failed or needs attention, 3 refused (nothing was changed), 4 no response (the
/// change may have taken effect), 64 invalid arguments.
#[derive(Debug, Parser)]
#[command(name = "quoratectl", version = quorate_core::internal::version_text())]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    api: online::Api,
}

#[derive(Debug, Subcommand)]
enum Command {
    Setup(setup::Setup),
    Status(online::Status),
    Members(online::Members),
    Node(online::Node),
    Merged(online::Merged),
    Health(online::Health),
    Probe(online::Probe),
    Events(online::Events),
    CanStop(online::CanStop),
    Init(online::Init),
    Add(online::Add),
    Remove(online::Remove),
    #[command(flatten)]
    MemberChange(online::MemberChange),
    TransferLeadership(online::TransferLeadership),
    Failover(online::Failover),
    Switchover(online::Switchover),
    /// Moves the primary role back to its home
    Failback,
    Pause(online::Pause),
    /// Resumes automatic failover
    Resume,
    Kv(online::Kv),
    Locks(online::Locks),
    Lock(online::Lock),
    Jobs(online::Jobs),
    Keyring(online::Keyring),
    RolledBack(online::RolledBack),
    Backup(online::Backup),
    VerifyBackup(offline::VerifyBackup),
    Inspect(offline::Inspect),
    Recover(offline::Recover),
    Restore(offline::Restore),
    Bootstrap(offline::Bootstrap),
    Completions(completions::Completions),
}

/// Runs `quoratectl` with `arguments`, which exclude the program's name, and returns its exit code.
///
/// `launcher` is the command line that starts this program again, such that any further arguments reach this function.
/// `quoratectl lock` starts its supervisor with it, which must be a direct child and inherit the open files.
///
/// Call this once, as the only job of the process. It uses the standard streams, and `quoratectl lock` handles signals
/// and adopts orphans. In the supervisor, it exits the process instead of returning.
#[must_use]
pub fn run(launcher: Vec<OsString>, arguments: Vec<OsString>) -> u8 {
    let code = run_command(&launcher, arguments);
    // Only a Rust program flushes at its exit. The commands have reported their own failed writes.
    let _ = io::stdout().flush();
    code
}

fn run_command(launcher: &[OsString], arguments: Vec<OsString>) -> u8 {
    let secrets = SecretArguments::among(&arguments);
    // Outside of `Cli`, so that neither the help nor a completion shows it.
    #[cfg(target_os = "linux")]
    if let Some(ended) = online::run_supervisor(&arguments) {
        return exit_code(ended, &secrets);
    }
    let command_line = std::iter::once("quoratectl".into()).chain(arguments);
    let Cli { command, api } = match Cli::try_parse_from(command_line) {
        Ok(cli) => cli,
        Err(error) if secrets.are_in(&error.to_string()) => {
            return exit_code(Err(CommandError::Usage(error.to_string())), &secrets);
        }
        Err(error) => {
            // clap reports `--help` and `--version` as errors, too.
            let _ = error.print();
            return if error.use_stderr() { CommandError::USAGE } else { 0 };
        }
    };
    let prints_text_only = matches!(
        command,
        Command::Setup(_)
            | Command::Recover(_)
            | Command::Restore(_)
            | Command::Bootstrap(_)
            | Command::Backup(_)
    );
    let done = match command {
        _ if prints_text_only && api.output.is_json() => {
            Err(CommandError::Usage("this command prints text only: omit `-o json`".to_owned()))
        }
        Command::Setup(command) => command.run(),
        Command::Status(command) => command.run(&api),
        Command::Members(command) => command.run(&api),
        Command::Node(command) => command.run(&api),
        Command::Merged(command) => command.run(&api),
        Command::Health(command) => command.run(&api),
        Command::Probe(command) => command.run(&api),
        Command::Events(command) => command.run(&api),
        Command::CanStop(command) => command.run(&api),
        Command::Init(command) => command.run(&api),
        Command::Add(command) => command.run(&api),
        Command::Remove(command) => command.run(&api),
        Command::MemberChange(command) => command.run(&api),
        Command::TransferLeadership(command) => command.run(&api),
        Command::Failover(command) => command.run(&api),
        Command::Switchover(command) => command.run(&api),
        Command::Failback => online::FailoverAction::Failback.run(&api, None),
        Command::Pause(command) => command.run(&api),
        Command::Resume => online::FailoverAction::Resume.run(&api, None),
        Command::Kv(command) => command.run(&api),
        Command::Locks(command) => command.run(&api),
        Command::Lock(command) => match command.run(&api, launcher) {
            Ok(code) => return code,
            Err(error) => Err(error),
        },
        Command::Jobs(command) => command.run(&api),
        Command::Keyring(command) => command.run(&api),
        Command::RolledBack(command) => command.run(&api),
        Command::Backup(command) => command.run(&api),
        Command::VerifyBackup(command) => command.run(api.output),
        Command::Inspect(command) => command.run(api.output),
        Command::Recover(command) => command.run(&api),
        Command::Restore(command) => command.run(),
        Command::Bootstrap(command) => command.run(),
        Command::Completions(command) => {
            command.run::<Cli>();
            Ok(())
        }
    };
    exit_code(done.and_then(|()| output::check_printed()), &secrets)
}

fn exit_code(done: Result<(), CommandError>, secrets: &SecretArguments) -> u8 {
    match done {
        Ok(()) => 0,
        Err(error) => {
            output::print_error(&secrets.hide(error.text()));
            error.code()
        }
    }
}
