//! Reads on the caller's thread keep the guarantee of their level.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate::Config;
use quorate::parts::ReadLevel;
use quorate::state::Item;
use quorate_core::{Rng, choose_mutant, chosen_mutant, entropy};
use quorate_kv::{Found, Query};
use quorate_sim::service::Me;
use quorate_sim::{Hunt, service};
use quorate_testnet::seeds;
use tokio::time::sleep;

#[derive(Debug, Default)]
struct Register {
    /// The newest revision that a write or a strong read has returned.
    newest: u64,
    is_stale: bool,
    /// A value that is rolled back shares its revision with a later one.
    values: BTreeMap<u64, Vec<u8>>,
    has_forked: bool,
    has_read: bool,
}

impl Register {
    fn saw(&mut self, revision: u64, value: &[u8]) {
        self.has_forked |= self.values.entry(revision).or_insert_with(|| value.to_vec()) != value;
    }
}

async fn read(me: Me<Register>, state: quorate::State, level: ReadLevel) {
    let mut rng = Rng::seeded(entropy());
    loop {
        let before = me.outside().call(|register| register.newest).await;
        if let Ok(Found::Item(item)) = state.read(Query::Get { key: "k".into() }, level).await {
            me.outside().tell(move |register| {
                let revision = item.as_ref().map_or(0, |item| item.mod_revision.0);
                item.inspect(|Item { value, .. }| register.saw(revision, value));
                if level != ReadLevel::Local {
                    register.is_stale |= revision < before;
                    register.newest = register.newest.max(revision);
                    register.has_read = true;
                }
            });
        }
        sleep(Duration::from_millis(rng.below(300))).await;
    }
}

fn hunt(seeds: Range<u64>) -> Hunt<()> {
    let process = |me: Me<Register>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let state = node.state();
        for level in
            [ReadLevel::Local, ReadLevel::Lease, ReadLevel::Linearizable, ReadLevel::Linearizable]
        {
            tokio::spawn(read(me.clone(), state.clone(), level));
        }
        loop {
            let value = entropy().to_string();
            if let Ok(written) = state.set("k", value.clone()).await {
                let revision = written.mod_revision.map_or(0, |revision| revision.0);
                me.outside().tell(move |register| {
                    register.saw(revision, value.as_bytes());
                    register.newest = register.newest.max(revision);
                });
            }
            sleep(Duration::from_millis(150)).await;
        }
        #[expect(unreachable_code, reason = "it names the type of the errors")]
        anyhow::Ok(())
    };
    service(3, Register::default, process)
        .always("a strong read includes all earlier writes and reads", |register| {
            !register.is_stale
        })
        .always("no read sees a write that is rolled back", |register| !register.has_forked)
        .after_faults(|register| register.has_read = false)
        .finally("reads work again", |register| register.has_read)
        .minimise_runs(if chosen_mutant().is_some() { 0 } else { 1_000 })
        .seeds(seeds)
}

#[test]
fn each_read_level_keeps_its_guarantee() {
    let held = hunt(seeds(20));
    println!("{held}");
    assert!(held.found.is_none());
}

#[test]
fn a_view_that_is_published_too_early_or_used_too_long_is_found() {
    // Each search begins at a seed that is known to show its bug, and goes on if that changes.
    for (bug, first) in [("view-published-before-commit", 0), ("view-outlives-lease", 96)] {
        choose_mutant(Some(bug));
        let hunt = hunt(first..first + 300);
        choose_mutant(None);
        println!("{bug}: {} runs", hunt.runs);
        let found = hunt.found.unwrap_or_else(|| panic!("{bug} is not found"));
        assert_ne!(found.small.violation.invariant, "reads work again", "{bug}");
    }
}
