//! Compares quorate with other systems that a Rust service embeds: hiqlite and openraft.
//!
//! Run it as `cargo xtask bench embedded`. Each node is a process of this program. The load runs
//! inside the process of the leader, as in a service that embeds its node.

mod cluster;
mod contention;
mod floor;
mod in_hiqlite;
mod in_openraft;
mod in_quorate;
mod load;
mod node;
mod report;
mod system;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Args, Parser, Subcommand, value_parser};
use indicatif::{ProgressBar, ProgressStyle};
use load::{LOADS, Work};
use node::NodeArgs;
use quorate_bench_report::say;
use report::Row;
use system::System;

/// The allocator of `quorated`, for all systems.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Compares quorate with other systems that a Rust service embeds: hiqlite and openraft
///
/// Three processes on this machine embed a node each, and the load runs inside the process of the
/// leader. A write is confirmed when a majority has synced it to disk, in all systems. Otherwise
/// they have their default settings. openraft has raft-log as its log storage (with a sync delay of
/// 50 us instead of 1 ms, which doubles its puts), a map in memory as its state machine, no
/// snapshots, and a plain TCP transport of this benchmark.
///
/// In each round every system starts a new cluster, in turn, so that other activity of the machine
/// affects all of them. The table shows medians over the rounds. The floor of a lone put is
/// measured just before it, with plain threads, sockets and files.
#[derive(Debug, Parser)]
#[command(
    name = "cargo xtask bench embedded",
    bin_name = "cargo xtask bench embedded",
    verbatim_doc_comment,
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  cargo xtask bench embedded                                  a full run
  cargo xtask bench embedded --systems quorate,openraft       only these two
  cargo xtask bench embedded --loads update --kills 0         only the hot key
  cargo xtask bench embedded --rounds 1 --seconds 1 --kills 1 a short look"
)]
struct Cli {
    #[command(subcommand)]
    process: Option<Process>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Process {
    /// Runs one node, which takes its orders from standard input.
    #[command(hide = true)]
    Node(NodeArgs),
}

#[derive(Debug, Args)]
struct Options {
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 5)]
    rounds: usize,
    /// Duration of each load, in seconds.
    #[arg(long, value_name = "S", default_value_t = 3, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of times that the leader of each system is killed.
    #[arg(long, value_name = "N", default_value_t = 10)]
    kills: usize,
    /// Pause the leader with SIGSTOP instead of killing it, as if its host had lost power.
    #[arg(long)]
    silent: bool,
    /// The systems to compare.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_values_t = System::DEFAULT)]
    systems: Vec<System>,
    /// The kinds of requests to measure. Default: all.
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    loads: Vec<Work>,
    /// Also measure the first system with this earlier build of the benchmark.
    #[arg(long, value_name = "FILE")]
    beside: Option<PathBuf>,
    /// Instead, measure how quorate's updates and transactions in three processes share one key.
    #[arg(long, conflicts_with_all = ["systems", "loads", "beside", "kills", "silent"])]
    contention: bool,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let ended = match cli.process {
        Some(Process::Node(arguments)) => node::run(&arguments).inspect_err(|error| {
            eprintln!("node {} failed: {error:#}", arguments.number);
            // Otherwise the benchmark would keep waiting for a response.
            say("the node has failed");
        }),
        None => cli.options.run().inspect_err(|error| eprintln!("the benchmark failed: {error:#}")),
    };
    if ended.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Options {
    fn run(&self) -> Result<()> {
        if self.contention {
            return contention::run(self.rounds, Duration::from_secs(self.seconds));
        }
        let mut rows: Vec<Row> =
            self.systems.iter().map(|system| Row::new(*system, None)).collect();
        if self.beside.is_some() {
            rows.insert(1, Row::new(self.systems[0], self.beside.clone()));
        }
        let bar = bar(rows.len() * (self.rounds + 2));
        for row in &mut rows {
            bar.set_message(format!("{}, without load", row.system));
            row.idle_mib = idle_memory(row)?;
            bar.inc(1);
        }
        for round in 1..=self.rounds {
            // Each system takes its turn at being first.
            let first = round % rows.len();
            let (later, earlier) = rows.split_at_mut(first);
            for row in earlier.iter_mut().chain(later) {
                bar.set_message(format!("{}, round {round}", row.system));
                self.add_round(row).with_context(|| row.system.to_string())?;
                bar.inc(1);
            }
        }
        for row in &mut rows {
            bar.set_message(format!("{}, killed leaders", row.system));
            row.outages = self.kill_leaders(row).with_context(|| row.system.to_string())?;
            bar.inc(1);
        }
        bar.finish_and_clear();
        report::print(&rows);
        Ok(())
    }

    /// A virtual machine can stall for longer than an election timeout, so a failed round is repeated once. The report
    /// lists the failure.
    fn add_round(&self, row: &mut Row) -> Result<()> {
        let before = row.clone();
        let Err(error) = self.round(row) else { return Ok(()) };
        *row = before;
        row.failed_rounds.push(format!("{error:#}"));
        self.round(row)
    }

    /// Runs each load once, on a new cluster.
    fn round(&self, row: &mut Row) -> Result<()> {
        let mut cluster = row.start_cluster()?;
        let leader = cluster.wait_ready()?;
        cluster.fill(leader)?;
        for (load, rounds) in LOADS.iter().zip(&mut row.rounds) {
            let is_chosen = self.loads.is_empty() || self.loads.contains(&load.work);
            if is_chosen && row.system.supports(load.work) {
                if load.is_lone_write() {
                    row.write_floors.push(cluster.write_floor()?);
                }
                let measured = cluster.measure(leader, *load, Duration::from_secs(self.seconds));
                rounds.push(measured.with_context(|| load.to_string())?);
            }
        }
        Ok(())
    }

    /// The time from each loss of a leader to the next confirmed write.
    fn kill_leaders(&self, row: &Row) -> Result<Vec<Duration>> {
        let mut cluster = row.start_cluster()?;
        let mut outages = Vec::new();
        for _ in 0..self.kills {
            let leader = cluster.wait_ready()?;
            // A node that has restarted catches up.
            cluster.rest(Duration::from_secs(2));
            outages.push(cluster.kill(leader, self.silent)?);
            cluster.restart(leader)?;
        }
        Ok(outages)
    }
}

/// The memory of the largest node after some seconds without load, in MiB.
fn idle_memory(row: &Row) -> Result<f64> {
    let mut cluster = row.start_cluster()?;
    cluster.wait_ready().with_context(|| row.system.to_string())?;
    cluster.rest(Duration::from_secs(10));
    Ok(cluster.memory_mib())
}

fn bar(steps: usize) -> ProgressBar {
    let bar = ProgressBar::new(steps as u64);
    let style = ProgressStyle::with_template("{bar:30} {pos:>3}/{len} {elapsed:>4} {msg}");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}
