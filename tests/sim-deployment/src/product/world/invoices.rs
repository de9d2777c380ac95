//! [`Invoices`]: the numbers that work under a lock has issued.

use std::collections::{BTreeMap, BTreeSet};

use quorate::status::ClusterId;

use super::findings::{Findings, Invariant};

pub(crate) const NO_LOST_UPDATE: &str = "work under a lock loses no update";

/// The numbers of the job, or those of the primary, in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Series {
    pub(crate) cluster: ClusterId,
    pub(crate) issuer: &'static str,
}

#[derive(Default)]
pub(crate) struct Invoices(BTreeMap<Series, BTreeSet<u64>>);

impl Invoices {
    /// The highest acknowledged number, which every later read must see.
    pub(crate) fn last(&self, series: Series) -> u64 {
        self.0.get(&series).and_then(BTreeSet::last).copied().unwrap_or(0)
    }

    /// The write of `number` was acknowledged.
    pub(crate) fn issued(&mut self, series: Series, number: u64, findings: &mut Findings) {
        if !self.0.entry(series).or_default().insert(number) {
            let detail = format_args!("the {} issues {number} twice", series.issuer);
            findings.violate(Invariant::OneWriter, NO_LOST_UPDATE, detail);
        }
    }
}
