//! `cluster::upgrade` passes safe changes to a state machine, and reports the others.

use quorate::StateMachine;
use quorate::state::Applied;
use quorate_sim::cluster::upgrade;
use quorate_testnet::seeds;
use serde::{Deserialize, Serialize};
use std::ops::Range;

#[derive(Clone, Serialize, Deserialize)]
struct Old {
    sum: u32,
}

#[derive(Serialize, Deserialize)]
struct Pay {
    amount: u32,
}

impl StateMachine for Old {
    type Command = Pay;
    type Reply = u32;
    fn apply(&mut self, _: Applied, Pay { amount }: Pay) -> u32 {
        self.sum += amount;
        amount
    }
}

const GATED_RULE: u8 = 0;
const UNGATED_RULE: u8 = 1;
const OTHER_REPLY: u8 = 2;
const USED_FIELD: u8 = 3;
const UNGATED_DIGEST: u8 = 4;
const UNREACHABLE_VERSION: u8 = 5;
const UNSAVABLE_MIGRATION: u8 = 6;

/// Every variant has new fields, which only [`USED_FIELD`] fills before the upgrade is finalized.
#[derive(Clone, Serialize, Deserialize)]
struct New<const CHANGE: u8> {
    sum: u32,
    #[serde(default)]
    fee: u32,
    #[serde(default)]
    tips: u32,
    #[serde(default)]
    migrated: Option<()>,
}

#[derive(Serialize, Deserialize)]
struct PayAndTip {
    amount: u32,
    #[serde(default)]
    tip: u32,
}

impl<const CHANGE: u8> StateMachine for New<CHANGE> {
    const VERSION: u32 = 2;
    type Command = PayAndTip;
    type Reply = u32;
    fn upgrade(&mut self, _: u32) {
        self.fee = 1;
        self.migrated = (CHANGE == UNSAVABLE_MIGRATION && self.sum > 0).then_some(());
    }
    fn required_version(pay: &PayAndTip) -> u32 {
        if CHANGE == UNREACHABLE_VERSION {
            return 3;
        }
        if pay.tip > 0 && CHANGE != USED_FIELD { 2 } else { 1 }
    }
    fn apply(&mut self, _: Applied, PayAndTip { amount, tip }: PayAndTip) -> u32 {
        self.sum += amount.saturating_sub(self.fee + u32::from(CHANGE == UNGATED_RULE));
        self.tips += tip;
        amount + u32::from(CHANGE == OTHER_REPLY)
    }
    fn digest(&self) -> u64 {
        if self.fee > 0 || CHANGE == UNGATED_DIGEST { self.sum.into() } else { 0 }
    }
}

/// The violation that a seed finds.
fn violation<const CHANGE: u8>(seeds: Range<u64>) -> Option<String> {
    let old = |amount| Pay { amount };
    let new = |amount| PayAndTip { amount, tip: amount % 2 };
    let hunt = upgrade::<Old, New<CHANGE>>(Old { sum: 0 }, old, new).minimise_runs(0).seeds(seeds);
    hunt.found.map(|found| format!("seed {}: {}", found.whole.seed, found.small.violation))
}

#[test]
fn a_gated_rule_and_a_harmless_field_pass() {
    assert_eq!(violation::<GATED_RULE>(seeds(12)), None);
}

#[test]
fn an_ungated_rule_a_changed_reply_and_a_field_that_blocks_the_rollback_are_reported() {
    for (found, expected) in [
        (violation::<UNGATED_RULE>(0..3), "the builds reach different states"),
        (violation::<OTHER_REPLY>(0..3), "the builds give different replies"),
        (violation::<USED_FIELD>(0..3), "which this program would drop"),
    ] {
        assert!(found.as_ref().is_some_and(|found| found.contains(expected)), "{found:?}");
    }
}

#[test]
fn a_digest_that_changes_before_the_upgrade_is_reported() {
    let found = violation::<UNGATED_DIGEST>(0..3).unwrap();
    assert!(found.contains("the builds compute different digests"), "{found}");
}

#[test]
fn a_command_that_no_upgrade_allows_is_reported() {
    let found = violation::<UNREACHABLE_VERSION>(0..3).unwrap();
    assert!(found.contains("needs version 3"), "{found}");
}

#[test]
fn a_migration_to_a_state_that_cannot_be_saved_is_reported() {
    let found = violation::<UNSAVABLE_MIGRATION>(0..3).unwrap();
    assert!(found.contains("the state cannot be saved"), "{found}");
}
