//! Compares quorate-membership with foca, with hundreds to thousands of nodes in a simulated
//! network.
//!
//! Run it as `cargo xtask bench membership`, which builds it in the release profile.

mod group;
mod in_foca;
mod job;
mod plots;
mod report;
mod rows;
mod timed;

use quorate_bench_report::say;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};
use job::{Effort, Job, JobResult, Subject, Topic};

/// Compares quorate-membership with foca, with hundreds to thousands of nodes in a simulated
/// network
///
/// Both protocols run in one simulator with the same seeds. A datagram takes 0.5 to 1.5 ms. At the
/// start all nodes know each other, except for the cold boot. The event of the scenario follows
/// after ten quiet seconds. quorate uses `Config::lan` and its own codec, bincode. foca uses
/// `Config::new_lan` for the actual number of nodes, renewable identities, and its own codec,
/// postcard. The settings are the same in all rows.
///
/// Bytes are UDP payloads, without headers. CPU is the time of the protocol and its codec, measured
/// around each call of a node, without the network. It includes the timers that foca leaves to its
/// user. The time of the measurement itself is subtracted, and so is the time in which other
/// processes ran. All nodes share the processor caches, which affects the figures.
///
/// "Dead" is final, and corresponds to foca's "down". quorate reports "unreachable" earlier, and
/// can revoke that. "The median observer" is the median over all pairs of all seeds, "the last"
/// their maximum. A false death is that of a running node, and counts once per observer. A blocked
/// node runs, but neither sends nor receives. This is the experiment of the Lifeguard paper: 1 to
/// 32 of 128 nodes for 2 to 33 s, half a second apart, for two minutes. A frozen node is paused
/// completely. With blocked and frozen nodes only the false deaths of other nodes count.
#[derive(Debug, Parser)]
#[command(
    name = "cargo xtask bench membership",
    bin_name = "cargo xtask bench membership",
    verbatim_doc_comment,
    after_help = "\
Examples:
  cargo xtask bench membership --quick                      all topics, few seeds; some minutes
  cargo xtask bench membership --only crash,quiet --nodes 100,1000,5000
  cargo xtask bench membership --report target/membership   with JSON and plots"
)]
struct Cli {
    /// Numbers of nodes: one part of the table each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "100,1000")]
    nodes: Vec<u32>,
    /// Topics to measure; by default all.
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    only: Vec<Topic>,
    /// Protocols to measure; by default both.
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    subjects: Vec<Subject>,
    /// Number of seeds per scenario for 100 nodes. A crash has ten times as many, larger clusters
    /// have fewer.
    #[arg(long, value_name = "N", default_value_t = 10)]
    seeds: u64,
    /// Simulated node-hours with a packet loss of 25 % for 100 nodes, over all seeds.
    #[arg(long, value_name = "HOURS", default_value_t = 100.0)]
    node_hours: f64,
    /// A quick run: two seeds, ten node-hours.
    #[arg(long, conflicts_with_all = ["seeds", "node_hours"])]
    quick: bool,
    /// Directory for the figures as JSON and the plots as SVG.
    #[arg(long, value_name = "DIRECTORY")]
    report: Option<PathBuf>,
    /// Number of threads.
    #[arg(long, value_name = "N", default_value_t = 2)]
    jobs: usize,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    match cli.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("the benchmark failed: {why}");
            ExitCode::FAILURE
        }
    }
}

impl Cli {
    fn run(&self) -> Result<(), String> {
        if let Some(directory) = &self.report {
            // Created first, so that an error appears before the long run.
            std::fs::create_dir_all(directory)
                .map_err(|error| format!("{}: {error}", directory.display()))?;
        }
        let jobs = self.jobs();
        let overhead = timed::overhead();
        let outcomes = run_all(&jobs, self.jobs)?;
        let rows = rows::rows(&outcomes, overhead);
        report::print(&rows);
        if let Some(directory) = &self.report {
            report::write_json(directory, &rows, overhead)?;
            let plots = plots::draw(directory, &outcomes)?;
            say(&format!("{}: membership.json {}", directory.display(), plots.join(" ")));
        }
        Ok(())
    }

    fn jobs(&self) -> Vec<Job> {
        let effort = if self.quick {
            Effort { seeds: 2, node_hours: 10.0 }
        } else {
            Effort { seeds: self.seeds.max(1), node_hours: self.node_hours }
        };
        let topics = if self.only.is_empty() {
            <Topic as clap::ValueEnum>::value_variants()
        } else {
            &self.only
        };
        let subjects = if self.subjects.is_empty() {
            <Subject as clap::ValueEnum>::value_variants()
        } else {
            &self.subjects
        };
        let mut jobs = Vec::new();
        for nodes in &self.nodes {
            for topic in topics {
                for subject in subjects {
                    jobs.extend(effort.jobs(*subject, *topic, *nodes));
                }
            }
        }
        jobs
    }
}

/// Runs all jobs on several threads. Jobs with more than [`LARGE`] nodes run one after the other,
/// because they need much memory.
fn run_all(jobs: &[Job], threads: usize) -> Result<Vec<JobResult>, String> {
    let (large, small): (Vec<Job>, Vec<Job>) = jobs.iter().partition(|job| job.nodes > LARGE);
    let bar = bar(jobs.len());
    let mut outcomes = run_some(&small, threads, &bar)?;
    outcomes.extend(run_some(&large, 1, &bar)?);
    bar.finish_and_clear();
    Ok(outcomes)
}

fn run_some(jobs: &[Job], threads: usize, bar: &ProgressBar) -> Result<Vec<JobResult>, String> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    let work = || {
        while let Some(job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
            bar.set_message(job.name());
            let outcome = job.run();
            bar.inc(1);
            done.lock().expect("no thread panics while it holds the lock").push(outcome);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    done.into_inner().expect("no thread panicked while it held the lock").into_iter().collect()
}

fn bar(steps: usize) -> ProgressBar {
    let bar = ProgressBar::new(steps as u64);
    let style = ProgressStyle::with_template("{bar:30} {pos:>3}/{len} {elapsed:>4} {msg}");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

/// Jobs with more nodes run alone.
const LARGE: u32 = 2_000;
