//! [`Uptime`]: the periods in which the cluster had a leader, according to the log.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{ClusterTime, Term};

/// How many terms are remembered. Forgetting one only lets sessions live longer.
const TERMS_MAX: usize = 64;

/// A leader was available from the first to the last committed entry of its term. The time between two terms counts
/// as an outage, and so does the time before the first entry that this node has applied.
#[derive(Debug, Default)]
pub(crate) struct Uptime {
    /// The oldest term comes first.
    terms: VecDeque<Period>,
}

#[derive(Debug)]
struct Period {
    term: Term,
    first: ClusterTime,
    last: ClusterTime,
}

impl Uptime {
    /// An entry of `term` with `time` was applied.
    pub(crate) fn applied(&mut self, term: Term, time: ClusterTime) {
        if let Some(period) = self.terms.back_mut().filter(|period| period.term == term) {
            period.last = time;
            return;
        }
        if self.terms.len() == TERMS_MAX {
            self.terms.pop_front();
        }
        self.terms.push_back(Period { term, first: time, last: time });
    }

    /// For how long the cluster was available between `from` and `now`, at which it has a leader in `term`.
    pub(crate) fn between(&self, from: ClusterTime, now: ClusterTime, term: Term) -> Duration {
        let micros = self.terms.iter().map(|period| {
            let end = if period.term == term { now } else { period.last };
            end.0.saturating_sub(period.first.max(from).0)
        });
        Duration::from_micros(micros.sum())
    }
}
