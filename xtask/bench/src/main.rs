//! Compares quorate with etcd, Redis and PostgreSQL on this machine, in alternating measurements.
//!
//! Run it as `cargo xtask bench`, which builds all programs in the profile `dist`. Each figure for
//! a write says whether the write waited for the disk.

mod balanced;
mod collections;
mod comparison;
mod election;
mod etcd;
mod failover;
mod features;
mod http;
mod large;
mod load;
mod locks;
mod machine_limits;
mod memory;
mod moves;
mod native;
mod paused_process;
mod postgres_state;
mod programs;
mod report;
mod spread;
mod state;
mod system;

// The services that `bench failover` measures.
#[path = "../../../examples/examples/rolling_update.rs"]
mod service;
#[path = "../../../tests/tests/support/web_service.rs"]
mod web_service;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use quorate_bench_report::say;
use quorate_tests::SERVE_ORDERS;
use quorate_tests::balanced::SERVE_WEB;

use crate::spread::instance::SERVE_SHARDS;

/// Compares quorate with etcd, Redis and PostgreSQL on this machine, in alternating measurements.
///
/// `cargo xtask bench embedded` is a separate program. It compares an embedded node with hiqlite and openraft.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench")]
struct Cli {
    #[command(subcommand)]
    bench: Bench,
}

#[derive(Debug, Subcommand)]
enum Bench {
    Features(features::Bench),
    State(state::Bench),
    Locks(locks::Bench),
    Spread(spread::Bench),
    Collections(collections::Bench),
    Moves(moves::Bench),
    Large(large::Bench),
    Memory(memory::Bench),
    Election(election::Bench),
    Failover(failover::Bench),
    Postgres(postgres_state::Bench),
}

impl Bench {
    async fn run(self) -> Result<(), String> {
        match self {
            Self::Features(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
            Self::State(bench) => bench.run().await,
            Self::Locks(bench) => bench.run().await,
            Self::Spread(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
            Self::Collections(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
            Self::Moves(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
            Self::Large(bench) => bench.run().await,
            Self::Memory(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
            Self::Election(bench) => bench.run().await,
            Self::Failover(bench) => bench.run(),
            Self::Postgres(bench) => bench.run().await.map_err(|error| format!("{error:#}")),
        }
    }
}

fn main() -> ExitCode {
    // `bench failover` and `bench spread` start this program again as a service.
    let served = match std::env::args().nth(1).as_deref() {
        Some(SERVE_ORDERS) => Some(service::main()),
        Some(SERVE_WEB) => Some(web_service::main()),
        Some(SERVE_SHARDS) => Some(spread::instance::main()),
        _ => None,
    };
    if let Some(result) = served {
        return match result {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                say(&format!("the service failed: {error:#}"));
                ExitCode::FAILURE
            }
        };
    }
    let Cli { bench } = Cli::parse();
    // One thread runs the clients of all systems, so that the servers have the other cores. The
    // report contains the CPU time of the clients.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime.map_err(|error| error.to_string()).and_then(|runtime| {
        runtime.block_on(async {
            tokio::select! {
                ended = bench.run() => ended,
                // Dropping the other future stops all processes of the benchmark.
                why = interrupted() => Err(why),
            }
        })
    });
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            say(&format!("the benchmark failed: {why}"));
            ExitCode::FAILURE
        }
    }
}

/// Waits for SIGINT or SIGTERM.
async fn interrupted() -> String {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut interrupt) = signal(SignalKind::interrupt()) else {
        return std::future::pending().await;
    };
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => "interrupted".to_owned(),
        _ = terminate.recv() => "terminated".to_owned(),
    }
}
