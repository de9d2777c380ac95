//! [`Data`]: checks reads, mirrors and watches against the writes that were acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::status::ClusterId;

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::seconds;

/// The numbers in the counter, which only grow.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Totals {
    pub(crate) all: u64,
    /// The field that only the new release knows.
    pub(crate) audited: u64,
}

/// Each transaction sets these two accounts, and one [slot](slot), to its number.
pub(crate) const TWINS: [&str; 2] = ["a", "b"];

pub(crate) fn slot(number: u64) -> String {
    format!("slot{}", number % SLOTS)
}

const SLOTS: u64 = 5;

/// What one cluster has acknowledged.
#[derive(Default)]
struct Ledger {
    totals: Totals,
    /// The totals that updates have returned.
    counted: BTreeSet<u64>,
    /// The numbers of the transactions.
    transactions: BTreeSet<u64>,
    /// The revisions at which any watch has reported a transaction.
    revisions: BTreeSet<u64>,
    wrote_at: Option<Duration>,
}

#[derive(Default)]
pub(crate) struct Data {
    ledgers: BTreeMap<ClusterId, Ledger>,
    /// The totals with which the next cluster must begin.
    inherited: Totals,
    /// The number of the last transaction that was sent.
    last_number: u64,
    calls: u64,
    longest_pause: Duration,
    /// The additions to the multi-master counter that were acknowledged, and those that may have taken effect.
    pub(crate) merged_min: i64,
    pub(crate) merged_max: i64,
    /// When the console last listed the registered instances, in which cluster, and their names.
    pub(crate) registered: Option<(Duration, ClusterId, BTreeSet<String>)>,
}

impl Data {
    fn ledger(&mut self, cluster: ClusterId) -> &mut Ledger {
        let new = || Ledger { totals: self.inherited, ..Ledger::default() };
        self.ledgers.entry(cluster).or_insert_with(new)
    }

    /// The highest totals that anybody has seen.
    pub(crate) fn totals(&self, cluster: ClusterId) -> Totals {
        self.ledgers.get(&cluster).map_or_default(|ledger| ledger.totals)
    }

    /// A recovery or restore is about to create a cluster, which must have at least `totals`.
    pub(crate) const fn expect_in_next_cluster(&mut self, totals: Totals) {
        self.inherited = totals;
    }

    /// A call has returned `seen`. It began when the highest totals were `floor`.
    pub(crate) fn saw_totals(
        &mut self,
        cluster: ClusterId,
        floor: Totals,
        seen: Totals,
        findings: &mut Findings,
    ) {
        self.calls += 1;
        let is_first = !self.ledgers.contains_key(&cluster);
        let ledger = self.ledger(cluster);
        let floor = if is_first { ledger.totals } else { floor };
        if seen.all < floor.all {
            let detail = format_args!("the counter is {} after {}", seen.all, floor.all);
            findings.violate(Invariant::NothingLost, "no update is lost", detail);
        }
        ledger.totals.all = ledger.totals.all.max(seen.all);
        if seen.audited < floor.audited {
            let detail = format_args!("the new field is {} after {}", seen.audited, floor.audited);
            findings.violate(Invariant::NothingLost, "an old release keeps a new field", detail);
        }
        ledger.totals.audited = ledger.totals.audited.max(seen.audited);
    }

    /// An update has raised the counter to `total`.
    pub(crate) fn counted(
        &mut self,
        cluster: ClusterId,
        total: u64,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        if !self.ledger(cluster).counted.insert(total) {
            let detail = format_args!("two updates have returned {total}");
            findings.violate(Invariant::NothingLost, "no update is lost", detail);
        }
        self.ledger(cluster).wrote_at = Some(conditions.now());
    }

    pub(crate) const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(crate) const fn last_number(&self) -> u64 {
        self.last_number
    }

    /// The transaction `number`, which `began` at this time, is acknowledged.
    pub(crate) fn committed(
        &mut self,
        cluster: ClusterId,
        number: u64,
        began: Duration,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        let now = conditions.now();
        self.calls += 1;
        let ledger = self.ledger(cluster);
        ledger.transactions.insert(number);
        ledger.wrote_at = Some(now);
        if !conditions.is_quiet_since(began) {
            return;
        }
        self.longest_pause = self.longest_pause.max(now - began);
        if now - began > PAUSE_MAX {
            let took = now - began;
            let detail = format_args!("a transaction took {took:.1?}");
            findings.violate(Invariant::FreeStops, "writes go on", detail);
        }
    }

    pub(crate) fn wrote_at(&self, cluster: ClusterId) -> Option<Duration> {
        self.ledgers.get(&cluster)?.wrote_at
    }

    /// Checks that the accounts are those after some transaction.
    pub(crate) fn saw_accounts(
        &mut self,
        cluster: ClusterId,
        accounts: &BTreeMap<String, u64>,
        findings: &mut Findings,
    ) {
        let [first, second] = TWINS.map(|name| accounts.get(name).copied());
        let is_whole = first == second
            && first.is_none_or(|number| accounts.get(&slot(number)) == Some(&number));
        let acknowledged = &self.ledger(cluster).transactions;
        // A transaction with an unknown outcome may take effect after later ones, so only the others have an order.
        let is_missing = |number: &u64| {
            accounts
                .get(&slot(*number))
                .is_none_or(|seen| seen < number && acknowledged.contains(seen))
        };
        let lacks_one =
            acknowledged.range(..first.unwrap_or(0)).rev().take(SLOTS as usize).any(is_missing);
        if !is_whole || lacks_one {
            let detail = format_args!("{accounts:?}");
            findings.violate(Invariant::TrueReads, "a mirror shows a state that existed", detail);
        }
    }

    /// The number of the last transaction that is acknowledged.
    pub(crate) fn last_committed(&self, cluster: ClusterId) -> Option<u64> {
        self.ledgers.get(&cluster)?.transactions.last().copied()
    }

    /// A `get` of one of the [`TWINS`] has returned `seen`. It began after the transaction `floor` was acknowledged.
    pub(crate) fn saw_twin(
        &mut self,
        cluster: ClusterId,
        floor: Option<u64>,
        seen: Option<u64>,
        findings: &mut Findings,
    ) {
        let acknowledged = &self.ledger(cluster).transactions;
        // A transaction with an unknown outcome may take effect after later ones.
        if seen < floor && seen.is_none_or(|seen| acknowledged.contains(&seen)) {
            let detail = format_args!("it has returned {seen:?} after {floor:?}");
            findings.violate(Invariant::TrueReads, "a `get` sees every earlier write", detail);
        }
    }

    pub(crate) fn learn_revision(&mut self, cluster: ClusterId, revision: u64) {
        self.ledger(cluster).revisions.insert(revision);
    }

    /// A watch has reported `next`, and before it a change or a gap up to `position`.
    pub(crate) fn saw_change(
        &mut self,
        cluster: ClusterId,
        position: u64,
        next: u64,
        findings: &mut Findings,
    ) {
        let revisions = &self.ledger(cluster).revisions;
        if next <= position || revisions.range(position + 1..next).next().is_some() {
            let detail = format_args!("revision {next} follows {position}");
            findings.violate(Invariant::TrueReads, "a watch reports each change or a gap", detail);
        }
    }

    /// A watch has reported the transaction `next`, and without a gap before it those up to `highest`.
    pub(crate) fn saw_transaction(
        &mut self,
        cluster: ClusterId,
        highest: u64,
        next: u64,
        findings: &mut Findings,
    ) {
        let acknowledged = &self.ledger(cluster).transactions;
        // A transaction with an unknown outcome may take effect after later ones, which a gap may have covered.
        if acknowledged.contains(&highest)
            && let Some(skipped) = acknowledged.range(highest + 1..).next()
            && *skipped < next
        {
            let detail = format_args!("the transaction {skipped} is missing");
            findings.violate(Invariant::TrueReads, "a watch reports each change or a gap", detail);
        }
    }

    pub(crate) const fn calls(&self) -> u64 {
        self.calls
    }

    pub(crate) const fn longest_pause(&self) -> Duration {
        self.longest_pause
    }
}

/// The longest that a rollout or scaling may hold up a write.
const PAUSE_MAX: Duration = seconds(2);
