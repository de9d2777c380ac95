//! Compares the engine of quorate-sim with turmoil and madsim, and measures the simulation of whole
//! nodes.
//!
//! Run it as `cargo xtask bench sim`, which builds it twice in the release profile. Only madsim is
//! measured in its own build (`--cfg madsim`). Each measurement runs in a separate process, which
//! prints its result as a line of JSON.

mod exchange;
mod measure;
mod report;
mod subject;

use quorate_bench_report::say;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use exchange::Setting;
use indicatif::{ProgressBar, ProgressStyle};
use measure::Measured;
use report::Row;
use subject::Subject;

/// Compares the engine of quorate-sim with turmoil and madsim, and measures the simulation of whole
/// nodes
///
/// The same exchange runs in each simulator: five nodes send each other pings of 64 bytes, as
/// frames of quorate-wire, and answer with pongs. A message takes 1 ms on average, and 1 % are
/// lost. The nodes count received messages and expired timers as events. Further work of a
/// simulator does not count. The time is the CPU time of one thread.
///
/// The simulators run in turn, for several rounds, so that other activity of the machine affects
/// all of them. Ratios compare measurements of the same round. The table shows their median,
/// minimum and maximum. "The messages alone" measures only their encoding and decoding, which every
/// simulator needs.
///
/// The whole-node runs simulate five quorate nodes with all faults and invariants. They show the
/// event count of the engine, which includes disks, clients and faults.
#[derive(Debug, Parser)]
#[command(
    name = "cargo xtask bench sim",
    bin_name = "cargo xtask bench sim",
    verbatim_doc_comment,
    after_help = "\
Examples:
  cargo xtask bench sim                           the figures of docs/reference/measurements.md
  cargo xtask bench sim --every-ms 100            mostly idle nodes"
)]
struct Cli {
    /// Times between two pings to the same node, in milliseconds: one part of the table each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "10,1")]
    every_ms: Vec<u64>,
    /// Number of ping rounds per node and run.
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    times: u32,
    /// Number of seeds per whole-node run of the short profile. The long profile uses a fiftieth.
    #[arg(long, value_name = "N", default_value_t = 300)]
    seeds: u64,
    /// Seed of all random generators. The whole-node runs begin with this seed.
    #[arg(long, value_name = "SEED", default_value_t = 7)]
    seed: u64,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 7)]
    rounds: usize,
    /// This program, built with `--cfg madsim`.
    #[arg(long, value_name = "FILE", hide = true)]
    madsim: Option<PathBuf>,
    /// Measures this subject once, in this process.
    #[arg(long, value_name = "SUBJECT", hide = true)]
    once: Option<Subject>,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let ended = match cli.once {
        Some(subject) => cli.once(subject),
        None => cli.rounds(),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("the benchmark failed: {why}");
            ExitCode::FAILURE
        }
    }
}

impl Cli {
    fn setting(&self, every_ms: u64) -> Setting {
        let every = Duration::from_millis(every_ms.max(1));
        Setting { every, times: self.times.max(1), seed: self.seed }
    }

    /// Runs one measurement, and prints it for the parent process.
    fn once(&self, subject: Subject) -> Result<(), String> {
        let every_ms = self.every_ms.first().copied().unwrap_or(1);
        let measured = subject.measure(&self.setting(every_ms), self.seeds)?;
        say(&measured.to_line());
        Ok(())
    }

    fn rounds(&self) -> Result<(), String> {
        if self.madsim.is_none() {
            say("\n*** madsim is skipped: `--madsim` names no build for it. ***\n");
        }
        let mut rows = self.rows();
        let bar = bar(rows.len() * self.rounds);
        for round in 1..=self.rounds {
            for row in &mut rows {
                bar.set_message(format!("{}, round {round}", row.subject.name()));
                row.rounds.push(self.in_a_process(row.subject, row.every_ms)?);
                bar.inc(1);
            }
        }
        bar.finish_and_clear();
        report::print(&rows);
        Ok(())
    }

    fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        let mut add = |subject, every_ms| rows.push(Row { subject, every_ms, rounds: Vec::new() });
        for every_ms in &self.every_ms {
            for subject in Subject::EXCHANGES {
                if subject != Subject::Madsim || self.madsim.is_some() {
                    add(subject, *every_ms);
                }
            }
        }
        for subject in Subject::CLUSTERS {
            add(subject, 0);
        }
        rows
    }

    fn in_a_process(&self, subject: Subject, every_ms: u64) -> Result<Measured, String> {
        let own = std::env::current_exe().map_err(|error| error.to_string())?;
        let program = match &self.madsim {
            Some(program) if subject == Subject::Madsim => program,
            _ => &own,
        };
        let flags = [
            ("--every-ms", every_ms),
            ("--times", self.times.into()),
            ("--seeds", self.seeds),
            ("--seed", self.seed),
        ];
        measure::in_a_process(program, subject, &flags)
    }
}

fn bar(steps: usize) -> ProgressBar {
    let bar = ProgressBar::new(steps as u64);
    let style = ProgressStyle::with_template("{bar:30} {pos:>3}/{len} {elapsed:>4} {msg}");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}
