//! [`Codes`]: checks by the true time when keys with a TTL are visible.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate::status::ClusterId;

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::millis;

/// Two clocks that both count as correct can differ by 400 ms, and an election loses the delay of a message.
const TOLERANCE: Duration = millis(500);

#[derive(Default)]
pub(crate) struct Codes {
    last_number: usize,
    issued: BTreeMap<String, Code>,
    /// When each code was first known to be missing in each cluster.
    missed_at: BTreeMap<(ClusterId, String), Duration>,
}

/// An acknowledged write.
pub(crate) struct Code {
    pub(crate) cluster: ClusterId,
    pub(crate) ttl: Duration,
    /// From the call to its response.
    pub(crate) written: Range<Duration>,
}

/// A listing that has just returned.
pub(crate) struct Lookup<'a> {
    pub(crate) cluster: ClusterId,
    pub(crate) began: Duration,
    pub(crate) found: &'a [String],
}

impl Codes {
    pub(crate) fn next_name(&mut self) -> String {
        self.last_number += 1;
        self.last_number.to_string()
    }

    pub(crate) fn issued(&mut self, name: String, code: Code) {
        self.issued.insert(name, code);
    }

    /// A disaster may lose a code, but even a restored one must keep its deadline.
    pub(crate) fn saw(
        &mut self,
        lookup: &Lookup<'_>,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        let now = conditions.now();
        let has_true_time = !conditions.has_had_wrong_clock();
        for (name, code) in self.issued.iter().filter(|(_, code)| code.written.end < lookup.began) {
            let mut violate = |claim| {
                let Code { written, ttl, .. } = code;
                let detail = format_args!("code {name}, written at {written:.2?} for {ttl:.2?}");
                findings.violate(Invariant::DeadlinesHold, claim, detail);
            };
            let id = (lookup.cluster, name.clone());
            if lookup.found.contains(name) {
                if self.missed_at.get(&id).is_some_and(|at| *at < lookup.began) {
                    violate("an expired key never reappears");
                }
                if has_true_time && code.written.end + code.ttl + TOLERANCE < lookup.began {
                    violate("no read sees a key after its deadline");
                }
            } else {
                self.missed_at.entry(id).or_insert(now);
                let is_early = now + TOLERANCE < code.written.start + code.ttl;
                if has_true_time && is_early && code.cluster == lookup.cluster {
                    violate("a key lasts until its deadline");
                }
            }
        }
    }
}
