//! [`Bank`]: checks the balances and receipts of transfers against their outcomes.

use std::collections::{BTreeMap, BTreeSet};

use quorate::status::ClusterId;
use quorate::{Error, ErrorKind};

use super::findings::{Findings, Invariant};

/// The keys of the balances, which add up to zero. Beside them, each transfer stores a receipt under its number.
pub(crate) const WALLETS: [&str; 3] = ["a", "b", "c"];

/// The wallets from which and to which the transfer `number` moves money. Its receipt has the amount.
pub(crate) const fn parties(number: usize) -> [&'static str; 2] {
    [WALLETS[number % WALLETS.len()], WALLETS[(number + 1) % WALLETS.len()]]
}

#[derive(Default)]
pub(crate) struct Bank {
    last_number: usize,
    acknowledged: BTreeMap<ClusterId, BTreeSet<usize>>,
    /// The transfers that were reported to have had no effect.
    failed: BTreeSet<usize>,
}

impl Bank {
    pub(crate) const fn next_number(&mut self) -> usize {
        self.last_number += 1;
        self.last_number
    }

    pub(crate) fn ended(&mut self, cluster: ClusterId, number: usize, result: &Result<(), Error>) {
        let outcomes = match result {
            Ok(()) => self.acknowledged.entry(cluster).or_default(),
            Err(error) if error.kind() == ErrorKind::Unknown => return,
            Err(_) => &mut self.failed,
        };
        outcomes.insert(number);
    }

    pub(crate) fn acknowledged(&self, cluster: ClusterId) -> BTreeSet<usize> {
        self.acknowledged.get(&cluster).cloned().unwrap_or_default()
    }

    /// Checks a listing of all balances and receipts, which began after these transfers were `acknowledged`.
    pub(crate) fn saw_books(
        &self,
        books: &BTreeMap<String, i64>,
        acknowledged: &BTreeSet<usize>,
        findings: &mut Findings,
    ) {
        let mut receipts = BTreeSet::new();
        let mut unexplained = BTreeMap::<&str, i64>::new();
        for (key, amount) in books {
            let Ok(number) = key.parse() else {
                *unexplained.entry(key).or_default() += amount;
                continue;
            };
            let [from, to] = parties(number);
            *unexplained.entry(from).or_default() += amount;
            *unexplained.entry(to).or_default() -= amount;
            receipts.insert(number);
        }
        if unexplained.values().any(|amount| *amount != 0) {
            let detail = format_args!("they differ by {unexplained:?}");
            findings.violate(Invariant::NothingLost, "the receipts explain the balances", detail);
        }
        let lost = acknowledged.difference(&receipts);
        if let Some(number) = lost.chain(self.failed.intersection(&receipts)).next() {
            let claim = "a transfer takes effect as it was reported";
            findings.violate(Invariant::NothingLost, claim, format_args!("number {number}"));
        }
    }
}
