//! The results of one scenario run, with the conditions that a scenario can demand of them.

use std::collections::BTreeMap;

use quorate_sim_engine::{FaultKind, OperationOutcome, Plan, TraceKind};

use crate::campaign::profile::Profile;
use crate::campaign::runner::{Outcome, trace_plan};
use crate::clients::operation::KvOperation;

/// The results of one scenario run.
#[derive(Debug)]
pub(crate) struct ScenarioRun {
    pub(crate) outcome: Outcome,
    pub(crate) nodes: u8,
    /// The outcome and duration of each client operation that ended before the calm phase.
    ended: Vec<(OperationOutcome, u64)>,
}

impl ScenarioRun {
    pub(crate) fn of(plan: &Plan<KvOperation>, profile: &Profile) -> Self {
        let (outcome, trace) = trace_plan(plan, profile);
        let mut begun = BTreeMap::new();
        let mut ended = Vec::new();
        for event in trace.iter().take_while(|event| event.at < plan.calm_at) {
            match &event.what {
                TraceKind::Began { operation, .. } => {
                    begun.insert(*operation, event.at);
                }
                TraceKind::Ended { operation, outcome, .. } => {
                    let since = begun.remove(operation).unwrap_or(event.at);
                    ended.push((*outcome, event.at - since));
                }
                _ => {}
            }
        }
        Self { outcome, nodes: plan.nodes, ended }
    }

    pub(crate) fn checked(&self, invariant: &str) -> u64 {
        let found = self.outcome.checked.iter().find(|(id, _)| *id == invariant);
        found.map_or(0, |(_, count)| *count)
    }

    pub(crate) const fn struck(&self, kind: FaultKind) -> u64 {
        self.outcome.tally.faults.of(kind)
    }

    pub(crate) fn at_least(&self, what: &str, count: u64, least: u64) -> Result<(), String> {
        let seed = self.outcome.seed;
        if count >= least {
            return Ok(());
        }
        Err(format!("{what}: {count}, expected at least {least} (seed {seed} in the plan)"))
    }

    pub(crate) fn failovers_within(&self, most: u64) -> Result<(), String> {
        let longest = self.outcome.failovers.iter().max().copied().unwrap_or_default();
        within("a failover", longest, most)
    }

    /// Demands that every operation ended within `most` nanoseconds, retries included.
    pub(crate) fn answered_within(&self, most: u64) -> Result<(), String> {
        let longest = self.ended.iter().map(|(_, took)| *took).max().unwrap_or_default();
        within("an operation", longest, most)
    }

    /// Demands that this share of all operations was answered, in millionths.
    pub(crate) fn answered_at_least(&self, share: u64) -> Result<(), String> {
        let all = self.ended.len() as u64;
        let answered =
            self.ended.iter().filter(|(ending, _)| *ending == OperationOutcome::Ok).count() as u64;
        if all >= OPERATIONS_MIN && answered * 1_000_000 >= all * share {
            return Ok(());
        }
        Err(format!("only {answered} of {all} operations were answered"))
    }
}

fn within(what: &str, took: u64, most: u64) -> Result<(), String> {
    if took <= most {
        return Ok(());
    }
    Err(format!("{what} took {:.2} s, more than {} s", took as f64 / 1e9, most / 1_000_000_000))
}

/// With fewer operations, the share is meaningless.
const OPERATIONS_MIN: u64 = 50;
