//! `quorated`: a quorate node as a process, with its HTTP API.

mod arbiter;
mod cli;
mod error_chain;
mod exit;
mod external_store;
mod flag_hints;
mod logging;
mod platform;
mod primary;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::Parser as _;
use quorate::{ConfigOption, Node, NodeBuilder, StopReason};
use quorate_api::Server;
use quorate_tokio::StopSignals;
use tracing_appender::non_blocking::WorkerGuard;

use crate::cli::Cli;
use crate::error_chain::chain;
use crate::exit::{Exit, Failure};
use crate::external_store::Purpose;
use crate::platform::{file_limit, pid_one, systemd};

/// Requests make many small allocations, so a node serves more of them with mimalloc than with the system allocator.
/// Systems other than Linux are only for development, and don't have to build it.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// Cargo unifies the features of all packages in a build, including those that only the simulator needs.
const _: () = assert!(
    cfg!(any(debug_assertions, test)) || !quorate_core::HAS_FAULT_SWITCHES,
    "a release build of quorated must not contain the simulator's fault switches: build it without `--workspace` and `--all-targets`, \
     for example with `cargo build --release --package quorate-node`"
);

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // clap reports `--help` and `--version` as errors, too.
            let _ = error.print();
            return if error.use_stderr() { Exit::Usage.into() } else { ExitCode::SUCCESS };
        }
    };
    if let Some(code) = pid_one::run() {
        return code;
    }
    let log = logging::start(cli.log);
    match run(&cli) {
        Ok(End::Requested) => ExitCode::SUCCESS,
        Ok(End::Rejoin) => restart_process(log),
        Err((exit, error)) => {
            let error = flag_hints::named_in(&error);
            if tracing::enabled!(tracing::Level::ERROR) {
                tracing::error!(%error, "quorated stops");
            } else {
                // `QUORATE_LOG` hides the log, but not the reason for an exit.
                let _ = writeln!(std::io::stderr(), "quorated stops: {error}");
            }
            exit.into()
        }
    }
}

/// Why a node stopped without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// A signal asked it to stop.
    Requested,
    /// Its data was restored from an old copy, has diverged, or was recovered. It must join the cluster again.
    Rejoin,
}

/// Replaces this process with a new one with the same arguments. The process id stays the same, so a
/// service manager sees no exit. Returns only if that fails.
fn restart_process(log: WorkerGuard) -> ExitCode {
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

/// Runs a node until a signal stops it or it fails.
fn run(cli: &Cli) -> Result<End, Failure> {
    let config = cli.config().map_err(|error| (Exit::Usage, chain(&*error)))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers())
        .thread_name("quorated")
        .enable_all()
        .build()
        .map_err(|error| (Exit::Internal, chain(&error)))?;
    let ended = if cli.check_config {
        runtime.block_on(check_config(config))
    } else {
        runtime.block_on(serve(config, cli.drain()))
    };
    // Otherwise a client with an open connection could keep the process alive.
    runtime.shutdown_timeout(Duration::from_millis(200));
    ended
}

/// Prints the options, and runs the checks of a real start that need no file, port or other machine.
async fn check_config(config: quorate::Config) -> Result<End, Failure> {
    for ConfigOption { name, value, origin, .. } in config.options() {
        let origin = origin.map_or_else(|| "default".to_owned(), |origin| origin.to_string());
        // The reader may have closed the pipe, as `head` does.
        let _ = writeln!(std::io::stdout(), "{name:<32}{value:<31} {origin}");
    }
    for note in config.notes() {
        tracing::warn!("{}", flag_hints::named_in(&note));
    }
    checked_builder(config, Purpose::Check).await.map(|_| End::Requested)
}

async fn checked_builder(
    config: quorate::Config,
    purpose: Purpose,
) -> Result<NodeBuilder, Failure> {
    // Nothing in this program blocks the runtime.
    let node = Node::builder(config).share_runtime();
    let node = external_store::plug_in(node, purpose).await.map_err(|why| (Exit::Usage, why))?;
    node.check().map_err(|error| (Exit::Usage, chain(&error)))?;
    Ok(node)
}

/// The number of threads for sockets, API and event loop: half of the cores, because the storage
/// thread and the kernel's network stack need cores, too. Few threads also pass requests to the
/// event loop in batches, without waking another thread for each request.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() / 2).clamp(1, WORKERS_MAX)
}

/// The event loop is a single task, so more threads would mostly wake one another.
const WORKERS_MAX: usize = 4;

/// Starts the node with its API, and runs it until it stops.
async fn serve(config: quorate::Config, drain: Duration) -> Result<End, Failure> {
    // Installed first, so that a signal also stops a node that is still starting.
    let mut signals = StopSignals::new().map_err(|error| (Exit::Internal, chain(&error)))?;
    file_limit::raise();
    let waits = ShutdownWaits::new(&config, drain);
    // Bound before the node starts: without its API port a node must not join the cluster.
    let server =
        Server::bind(&config).await.map_err(|error| (Exit::of_api(&error), chain(&error)))?;
    let api = server.address();
    tracing::info!(fault_switches = quorate_core::HAS_FAULT_SWITCHES.then_some(true), "starting");
    // This needs its own task, because reading a long journal blocks its thread.
    let starting = tokio::spawn(start(server.drain_max(drain), config));
    let node = tokio::select! {
        biased;
        node = starting => match node {
            Ok(node) => node?,
            Err(error) => return Err((Exit::Internal, chain(&error))),
        },
        () = signals.next() => {
            // Safe: the journal survives a crash, and the node has promised nothing to its peers
            // yet.
            tracing::info!("stopped by a signal during startup");
            return Ok(End::Requested);
        }
        () = systemd::extend_start() => unreachable!("it does not end"),
    };
    tracing::info!(
        node = %node.id(),
        cluster = node.config().cluster.name,
        cluster_address = %node.address(),
        %api,
        boot = node.boot(),
        // The default level of writes.
        writes = %node.config().replication.consistency,
        "started"
    );
    tokio::spawn(systemd::report(node.clone()));
    if node.config().failover.enabled {
        let node = node.clone();
        tokio::spawn(async move { primary::hold(&node).await });
    }
    run_until_stopped(&node, &mut signals, waits).await
}

/// Waits until the node stops by itself, or shuts it down at a signal.
async fn run_until_stopped(
    node: &Node,
    signals: &mut StopSignals,
    waits: ShutdownWaits,
) -> Result<End, Failure> {
    let stopped = tokio::select! {
        biased;
        reason = node.stopped() => Some(reason),
        () = signals.next() => None,
    };
    let is_requested = stopped.is_none();
    let reason = match stopped {
        Some(reason) => reason,
        None => shut_down(node, signals, waits).await?,
    };
    match reason {
        StopReason::Asked => {
            tracing::info!("drained");
            Ok(End::Requested)
        }
        // The node joins the cluster again at its next start.
        StopReason::RestoredFromOldCopy | StopReason::Diverged | StopReason::Recovered => {
            Ok(if is_requested { End::Requested } else { End::Rejoin })
        }
        reason => Err((Exit::of_stop(&reason), reason.to_string())),
    }
}

/// How long the process waits for a node that is shutting down.
#[derive(Clone, Copy)]
struct ShutdownWaits {
    /// After the first signal, when the node drains its clients and an ephemeral node leaves the cluster.
    graceful: Duration,
    /// After a second signal, when only the last writes to the disk remain.
    disk: Duration,
}

impl ShutdownWaits {
    fn new(config: &quorate::Config, drain: Duration) -> Self {
        let disk = drain.max(DISK_WAIT);
        let clients = config.api.drain_grace.saturating_add(drain);
        let leave =
            if config.ephemeral.enabled { config.ephemeral.leave_timeout } else { Duration::ZERO };
        Self { graceful: clients.max(leave).saturating_add(disk), disk }
    }
}

/// Shuts the node down gracefully. A second signal stops it without waiting for clients.
async fn shut_down(
    node: &Node,
    signals: &mut StopSignals,
    waits: ShutdownWaits,
) -> Result<StopReason, Failure> {
    tracing::info!("draining");
    systemd::stopping();
    node.stop();
    tokio::select! {
        biased;
        reason = stopped_within(node, waits.graceful) => reason,
        () = signals.next() => {
            tracing::info!("second signal: no longer waiting for clients");
            node.stop_now();
            stopped_within(node, waits.disk).await
        }
    }
}

/// Waits up to `wait` for a stopping node to finish.
async fn stopped_within(node: &Node, wait: Duration) -> Result<StopReason, Failure> {
    let text = "the disk has not finished the last writes; acknowledged writes are stored";
    let ended = tokio::time::timeout(wait, node.stopped()).await;
    ended.map_err(|_| (Exit::Internal, text.to_owned()))
}

/// Opens the arbiter's disk and the external store if they are configured, and starts the node.
async fn start(server: Server, mut config: quorate::Config) -> Result<Node, Failure> {
    let mut disk = None;
    if config.arbiter.key.is_some() {
        config.storage = arbiter::STORAGE;
        disk = Some(arbiter::open(config.arbiter.clone()).await?);
    }
    let mut node = checked_builder(config, Purpose::Start).await?;
    if let Some((disk, lease)) = disk {
        node = node.disk(disk).disk_lease(lease);
    }
    server.start(node).await.map_err(|error| (Exit::of_api(&error), chain(&error)))
}

/// How long a stopping node waits for its disk, even with a shorter `--drain-seconds`.
const DISK_WAIT: Duration = Duration::from_secs(5);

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
