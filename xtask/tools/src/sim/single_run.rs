//! `sim replay`, `sim minimise` and `sim exhaust`.

use std::process::ExitCode;

use clap::Subcommand;
use quorate_sim_cluster::{KvOperation, meaning};
use quorate_sim_engine::Plan;

use super::{Sim, args, exhaust};
use xtask::{USAGE, say};

/// Commands other than a campaign.
#[derive(Debug, Clone, Subcommand)]
pub enum SingleRun {
    /// Repeat a seed or plan, and write its trace and timeline.
    Replay {
        /// A seed or a plan file. The run of a seed depends on --short, --long and --birth: use the
        /// same option as in the original run.
        #[arg(value_name = "SEED|PLAN")]
        what: String,
    },
    /// Minimise a failing seed or plan.
    Minimise {
        /// A seed or a plan file. The run of a seed depends on --short, --long and --birth: use the
        /// same option as in the original run.
        #[arg(value_name = "SEED|PLAN")]
        what: String,
    },
    /// Visit every state of a cluster with three nodes, few terms and one crash (model checking).
    Exhaust {
        /// The world to check [default: both].
        #[arg(value_enum)]
        world: Option<exhaust::World>,
        /// Use the bounds of the tests: some seconds instead of minutes.
        #[arg(long)]
        small: bool,
    },
}

impl SingleRun {
    /// The name of the command.
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Replay { .. } => "replay",
            Self::Minimise { .. } => "minimise",
            Self::Exhaust { .. } => "exhaust",
        }
    }
}

impl Sim {
    pub(super) fn run_one(&self, one: &SingleRun) -> ExitCode {
        let what = match one {
            SingleRun::Replay { what } | SingleRun::Minimise { what } => what,
            SingleRun::Exhaust { world, small } => {
                return exhaust::run(*world, *small, self.mutant.as_deref());
            }
        };
        let profile = self.profile(self.mutant.as_deref());
        match self.create_folder().and_then(|()| args::plan(what, &profile)) {
            Ok(plan) if matches!(one, SingleRun::Replay { .. }) => self.replay(&plan),
            Ok(plan) => self.minimise_one(&plan),
            Err(error) => {
                say(&error);
                ExitCode::from(USAGE)
            }
        }
    }

    /// Runs `plan` and writes its trace and timeline.
    pub(super) fn replay(&self, plan: &Plan<KvOperation>) -> ExitCode {
        let (outcome, trace) = self.trace(plan);
        say(&format!(
            "seed {}: {} nodes, {} faults, {} operations; {} events in {:.2} simulated seconds, hash {:032x}",
            plan.seed,
            plan.nodes,
            plan.faults.len(),
            plan.operations.len(),
            outcome.events,
            outcome.nanos as f64 / 1e9,
            outcome.hash
        ));
        match &outcome.failure {
            Some(failure) => {
                say(&format!("violates {}: {}", failure.invariant, failure.message));
                say(&format!("  {}", meaning(&failure.invariant)));
            }
            None => say("no violation"),
        }
        let late = plan.faults.iter().filter(|fault| fault.at >= plan.calm_at).count();
        if late > 0 {
            let calm = plan.calm_at as f64 / 1e9;
            say(&format!(
                "{late} faults of the plan have no effect, because the calm phase begins at {calm:.3} s"
            ));
        }
        let written = self.write_files(plan, &outcome, &trace, None, None);
        match outcome.failure {
            Some(_) => ExitCode::FAILURE,
            None if written => ExitCode::SUCCESS,
            None => ExitCode::from(USAGE),
        }
    }

    fn minimise_one(&self, plan: &Plan<KvOperation>) -> ExitCode {
        let (outcome, _) = self.trace(plan);
        let Some(failure) = &outcome.failure else {
            say(
                "no violation, so there is nothing to minimise. If it was found with --short, --long, --birth or --mutant, add that option.",
            );
            return ExitCode::from(USAGE);
        };
        self.report_failure(failure, None);
        ExitCode::FAILURE
    }
}
