//! `cargo xtask sim`: tests the node in simulated clusters with faults.

mod args;
mod campaign;
mod exhaust;
mod failure_report;
mod hangs;
mod members;
mod mutants;
mod scenario;
mod single_run;
mod table;

use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quorate_core::choose_mutant as choose;
use quorate_sim_cluster::MUTANTS;

use args::Kind;
use campaign::Campaign;
use scenario::Chosen;
use xtask::{USAGE, say};

pub use args::{SEEDS_END, is_of_product};
pub use exhaust::World;
pub use hangs::RunningSeeds;
pub use scenario::PRODUCT;
pub use single_run::SingleRun;

/// Tests the node in simulated clusters with faults.
#[derive(Debug, Args)]
#[command(after_help = TEACHES)]
pub struct Sim {
    /// The command, if there is one instead of a campaign.
    #[command(subcommand)]
    pub single_run: Option<SingleRun>,
    /// Seeds from A up to, but not including, B [default: from 0, as many as the time budget
    /// allows].
    #[arg(long, value_name = "A..B", value_parser = args::seeds)]
    pub seeds: Option<Range<u64>>,
    /// Time budget, such as 45s, 10m or 1h. Ignored with --seeds.
    #[arg(long, value_name = "TIME", default_value = "57s", value_parser = xtask::budget)]
    budget: Duration,
    /// Number of threads.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = args::jobs())]
    pub jobs: usize,
    /// Run only short simulations: some seconds with many faults [default: a mix of short, long and
    /// bootstrap].
    #[arg(long, global = true)]
    short: bool,
    /// Run only long simulations: some minutes with few faults.
    #[arg(long, conflicts_with = "short", global = true)]
    long: bool,
    /// Run only simulations of the cluster's bootstrap.
    #[arg(long, conflicts_with_all = ["short", "long"], global = true)]
    birth: bool,
    /// Run only this scenario; see --list.
    #[arg(long, value_name = "NAME", value_parser = scenario::scenario, global = true,
        conflicts_with_all = ["short", "long", "birth"])]
    scenario: Option<Chosen>,
    /// With --scenario product: turn these options on in every run, such as `reuse,stops`. An unknown
    /// name lists all options.
    #[arg(long, value_name = "OPTIONS", value_delimiter = ',', global = true)]
    pub with: Vec<String>,
    /// List the scenarios.
    #[arg(long)]
    list: bool,
    /// Number of nodes in every run [default: drawn from the seed, or set by the scenario].
    #[arg(long, value_name = "N", value_parser = scenario::nodes, global = true)]
    pub nodes: Option<u8>,
    /// Simulate only the membership, with this number of nodes (up to thousands). Runs every gossip
    /// scenario for each of --seeds [default: 0..1].
    #[arg(long, value_name = "N", value_parser = args::members(),
        conflicts_with_all = ["short", "long", "birth", "scenario", "nodes", "plan", "mutant",
            "mutants", "hashes"])]
    members: Option<u32>,
    /// With --members: run only scenarios with this text in their names, such as "crash".
    #[arg(long, value_name = "TEXT", requires = "members")]
    only: Option<String>,
    /// Same as `sim replay FILE`.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "mutants", "hashes"])]
    pub plan: Option<PathBuf>,
    /// Activate this seeded bug; the run succeeds if the bug is found. An unknown name lists all
    /// bugs.
    #[arg(long, value_name = "NAME", global = true)]
    pub mutant: Option<String>,
    /// Activate every seeded bug in turn; each must be found within the time budget.
    #[arg(long, conflicts_with = "mutant")]
    pub mutants: bool,
    /// With --mutants: also minimise the failing plan of each bug.
    #[arg(long, requires = "mutants")]
    pub minimise: bool,
    /// With --minimise: write the minimised plans to this directory, as NAME.toml.
    #[arg(long, value_name = "FOLDER", requires = "minimise")]
    plans: Option<PathBuf>,
    /// Print a hash of each run. Equal seeds have equal hashes in every build and process.
    #[arg(long)]
    pub hashes: bool,
    /// Directory for the plan, report, trace and timeline of a failure or replay [default:
    /// target/sim of the workspace].
    #[arg(long, value_name = "FOLDER", global = true)]
    report: Option<PathBuf>,
}

/// The general part of the help.
const TEACHES: &str = "\
A seed determines the nodes, faults, clients and delays of a run. The invariants are checked after
each event. After a violation the plan is minimised and written to target/sim, with a timeline to
open in a browser.

Exit code: 0 no violation, 1 violation, 64 invalid command line or file. A campaign with --mutant or
--mutants: 0 all seeded bugs found, 1 otherwise. A replay with --mutant exits with 1 on a violation.

Try it:
  cargo xtask sim                            run seeds for 57 seconds
  cargo xtask sim --seeds 7..8               run only seed 7
  cargo xtask sim replay 7                   run seed 7 and write its timeline
  cargo xtask sim --mutant vote-twice        find a seeded bug
  cargo xtask sim replay target/sim/plan.toml --mutant vote-twice   replay its minimised plan
  cargo xtask sim --scenario product         simulate a whole service with its operator
  cargo xtask sim exhaust --small            visit all states of small clusters
  cargo xtask sim --members 1000             simulate gossip with 1,000 nodes
  cargo xtask sim --members 5000 --only crashes --jobs 1   5,000 nodes need 10 GB of memory";

impl Sim {
    pub(crate) fn run(self, run_product: fn(&Self) -> ExitCode) -> ExitCode {
        if self.list {
            return scenario::list();
        }
        if let Some(nodes) = self.members
            && self.single_run.is_none()
        {
            return members::run(nodes, self.only.as_deref(), self.seeds.as_ref(), self.jobs);
        }
        if matches!(self.scenario, Some(Chosen::Product)) {
            return run_product(&self);
        }
        if !self.with.is_empty() {
            say("--with needs `--scenario product`");
            return ExitCode::from(USAGE);
        }
        if let Some(name) = &self.mutant
            && !MUTANTS.iter().any(|mutant| mutant.name == name)
        {
            let names: Vec<&str> = MUTANTS.iter().map(|mutant| mutant.name).collect();
            say(&format!("unknown seeded bug `{name}`; choose one of\n  {}", names.join("\n  ")));
            return ExitCode::from(USAGE);
        }
        if let Some(error) = self.unused_option() {
            say(&error);
            return ExitCode::from(USAGE);
        }
        if self.mutants || self.mutant.is_some() {
            silence_panics();
        }
        if let Some(single_run) = &self.single_run {
            return self.run_one(single_run);
        }
        if let Some(file) = &self.plan {
            return self.run_one(&SingleRun::Replay { what: file.display().to_string() });
        }
        if self.mutants { self.find_all_bugs() } else { self.run_campaign() }
    }

    /// An error message for an option that has no effect on a single run.
    pub fn unused_option(&self) -> Option<String> {
        let single_run = self.single_run.as_ref()?;
        let mut given = vec![
            ("--seeds", self.seeds.is_some()),
            ("--plan", self.plan.is_some()),
            ("--mutants", self.mutants),
            ("--hashes", self.hashes),
            ("--members", self.members.is_some()),
            ("--only", self.only.is_some()),
        ];
        if matches!(single_run, SingleRun::Exhaust { .. }) {
            let others = [
                ("--short", self.short),
                ("--long", self.long),
                ("--birth", self.birth),
                ("--scenario", self.scenario.is_some()),
                ("--nodes", self.nodes.is_some()),
                ("--report", self.report.is_some()),
            ];
            given.extend(others);
        }
        let (option, _) = given.into_iter().find(|(_, is_given)| *is_given)?;
        Some(format!("{option} has no effect on `sim {}`; remove it", single_run.name()))
    }

    fn run_campaign(&self) -> ExitCode {
        let mutant = self.mutant.as_deref();
        // Checked first, so that the campaign does not run in vain.
        if let Err(error) = self.create_folder() {
            say(&error);
            return ExitCode::from(USAGE);
        }
        let start = self.seeds.as_ref().map_or(0, |seeds| seeds.start);
        let campaign = self.campaign(mutant, start, true);
        if campaign.summary.seeds == 0 {
            say("no seed was run: increase --budget");
            return ExitCode::from(USAGE);
        }
        table::print_results(&campaign);
        self.judge(&campaign)
    }

    /// The kind of the runs. A seeded bug may need a certain kind.
    fn kind(&self, mutant: Option<&str>) -> Kind {
        let breaks = MUTANTS.iter().find(|known| Some(known.name) == mutant).map(|m| m.breaks);
        if self.long {
            Kind::Long
        } else if self.birth || breaks == Some("E12") {
            Kind::Bootstrap
        } else if self.short || mutant.is_some() {
            Kind::Short
        } else {
            Kind::Mixed
        }
    }

    fn judge(&self, campaign: &Campaign) -> ExitCode {
        match (&campaign.failure, &self.mutant) {
            (None, None) => {
                say("no violation");
                if self.shows_expected_result() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
            }
            (None, Some(name)) => {
                say(&format!("{name} was NOT found"));
                ExitCode::FAILURE
            }
            (Some(failure), Some(name)) => {
                self.report_failure(failure, Some(campaign));
                say(&format!("{name} found: {}: {}", failure.invariant, failure.message));
                ExitCode::SUCCESS
            }
            (Some(failure), None) => {
                self.report_failure(failure, Some(campaign));
                ExitCode::FAILURE
            }
        }
    }
}

/// Disables the output of panics in simulated nodes. The minimiser repeats a panic many times, and
/// the violation already reports it.
fn silence_panics() {
    std::panic::set_hook(Box::new(|_| {}));
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        sim: Sim,
    }

    #[test]
    fn options_without_effect_are_rejected() {
        let unused_option = |line: &[&str]| {
            let line = Line::try_parse_from([&["sim"], line].concat()).unwrap();
            line.sim.unused_option()
        };
        for line in [
            &["--seeds", "0..5", "replay", "5"] as &[&str],
            &["--hashes", "minimise", "5"],
            &["--plan", "FILE", "exhaust"],
            &["exhaust", "--short"],
        ] {
            let error = unused_option(line).unwrap();
            assert!(error.contains(" has no effect on `sim "), "{line:?}: {error}");
        }
        assert_eq!(unused_option(&["replay", "5", "--short", "--report", "FOLDER"]), None);
        assert_eq!(unused_option(&["exhaust", "--mutant", "vote-twice"]), None);
    }
}
