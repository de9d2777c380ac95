//! `quorated`: a quorate node as a process, with its HTTP API.

mod arbiter;
mod check_config;
mod cli;
mod exit;
mod external_store;
mod flag_hints;
mod graceful_shutdown;
mod logging;
mod platform;
mod primary;
mod restart;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser as _;
use quorate::Node;
use quorate::internal::{boot, with_disk_lease};
use quorate_api::Server;
use quorate_core::internal::with_causes;
use quorate_tokio::StopSignals;
use tokio::runtime::{Handle, Runtime};

use crate::check_config::{check_config, checked_builder};
use crate::cli::Cli;
use crate::exit::{End, Exit, Failure};
use crate::external_store::Purpose;
use crate::graceful_shutdown::{ShutdownWaits, run_until_stopped};
use crate::platform::{file_limit, pid_one, systemd};
use crate::restart::restart_process;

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
    #[cfg(target_os = "linux")]
    if let Some(code) = primary::run_supervisor() {
        return code;
    }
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
        Ok(End::Rejoin) if cli.is_repeatable() => restart_process(log),
        Ok(End::Rejoin) => {
            tracing::error!(
                "quorated must restart to join the cluster again, but cannot read --config a second time: start it again"
            );
            Exit::Internal.into()
        }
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

/// Runs a node until a signal stops it or it fails.
fn run(cli: &Cli) -> Result<End, Failure> {
    let config = cli.config().map_err(|error| (Exit::Usage, with_causes(&*error)))?;
    // The primary renews its lease on the first runtime, where no HTTP client can delay it.
    let runtime = start_runtime("quorated", 1)?;
    let api = start_runtime("quorated-api", workers())?;
    let ended = if cli.check_config {
        runtime.block_on(check_config(config))
    } else {
        runtime.block_on(serve(config, cli.drain(), api.handle()))
    };
    // Otherwise a client with an open connection could keep the process alive.
    api.shutdown_timeout(Duration::from_millis(200));
    runtime.shutdown_timeout(Duration::from_millis(200));
    ended
}

fn start_runtime(name: &str, workers: usize) -> Result<Runtime, Failure> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(workers).thread_name(name).enable_all();
    builder.build().map_err(|error| (Exit::Internal, with_causes(&error)))
}

/// The number of threads for the API: half of the cores, because the node's own thread, the storage
/// thread and the kernel's network stack need cores, too.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() / 2).clamp(1, WORKERS_MAX)
}

/// The event loop is a single task, so more threads would mostly wake one another.
const WORKERS_MAX: usize = 4;

/// Starts the node with its API, and runs it until it stops.
async fn serve(config: quorate::Config, drain: Duration, api: &Handle) -> Result<End, Failure> {
    // Installed first, so that a signal also stops a node that is still starting.
    let mut signals = StopSignals::new().map_err(|error| (Exit::Internal, with_causes(&error)))?;
    file_limit::raise();
    // Bound before the node starts: without its API port a node must not join the cluster.
    let server = bind(config.clone(), api).await?;
    let api = server.address();
    tracing::info!(fault_switches = quorate_core::HAS_FAULT_SWITCHES.then_some(true), "starting");
    // This needs its own task, because reading a long journal blocks its thread.
    let starting = tokio::spawn(start(server.drain_max(drain), config));
    let node = tokio::select! {
        biased;
        node = starting => match node {
            Ok(node) => node?,
            Err(error) => return Err((Exit::Internal, with_causes(&error))),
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
        boot = boot(&node),
        // The default level of writes.
        writes = %node.config().replication.consistency,
        "started"
    );
    tokio::spawn(systemd::report(node.clone()));
    // Only now does this process have the directory's lock, so it is no second `quorated` beside one that runs the program.
    tokio::spawn(primary::run(node.clone()));
    run_until_stopped(&node, &mut signals, ShutdownWaits::new(&node, drain)).await
}

/// Binds the API. Its connections will run on `runtime`.
async fn bind(config: quorate::Config, runtime: &Handle) -> Result<Server, Failure> {
    let bound = runtime.spawn(async move { Server::bind(&config).await }).await;
    let bound = bound.map_err(|error| (Exit::Internal, with_causes(&error)))?;
    bound.map_err(|error| (Exit::of_api(&error), with_causes(&error)))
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
        node = with_disk_lease(node.disk(disk), lease);
    }
    server.start(node).await.map_err(|error| (Exit::of_api(&error), with_causes(&error)))
}
