//! Random keys with values and deadlines, for the tests of exports and moves.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};
use quorate::State;
use quorate_tests::{Cluster, PATIENCE};

/// Each value, with the hours that its key has left.
pub(crate) type Keys = BTreeMap<Vec<u8>, (Vec<u8>, Option<u64>)>;

const HOUR: u64 = 3_600;

/// Calls `check` with `cases` random sets of keys.
pub(crate) fn for_random_keys(cases: u32, check: impl Fn(&Keys) -> Result<()>) {
    let pieces = ["a", "/", "\"", "\\", "\n", "\r", "\0", " ", "%", "ü", "\u{feff}", "\u{10ffff}"];
    let text = move || vec(select(pieces.to_vec()), 0..5).prop_map(|it| it.concat().into_bytes());
    let bytes = move || prop_oneof![text(), vec(any::<u8>(), 0..40)];
    let key = bytes().prop_filter("a key isn't empty", |key| !key.is_empty());
    let value =
        prop_oneof![30 => bytes(), 1 => select(vec![1_u8, 255]).prop_map(|it| vec![it; 1 << 20])];
    let keys = btree_map(key, (value, proptest::option::of(1..80_000_u64)), 0..60);
    let config =
        Config { cases, max_shrink_iters: 20, failure_persistence: None, ..Config::default() };
    let run = |keys| check(&keys).map_err(|error| TestCaseError::fail(format!("{error:#}")));
    if let Err(error) = TestRunner::new(config).run(&keys, run) {
        panic!("{:.3000}", error.to_string());
    }
}

/// Also writes a key with a session, which must stay behind.
pub(crate) async fn write(state: &State, keys: &Keys) -> Result<quorate::state::Entry> {
    for (key, (value, hours)) in keys {
        match hours {
            Some(hours) => {
                state
                    .set_with_ttl(key.clone(), value.clone(), Duration::from_secs(hours * HOUR))
                    .await?
            }
            None => state.set(key.clone(), value.clone()).await?,
        };
    }
    let session = state.session(Duration::from_secs(HOUR)).await?;
    Ok(session.keep("instance/1", "here").await?)
}

pub(crate) async fn ensure_has(state: &State, expected: &Keys) -> Result<()> {
    let mut found = Keys::new();
    for (key, item) in state.list("").await?.items {
        let left = state.ttl(key.clone()).await?;
        let hours = left.map(|left| (left.as_secs() + HOUR / 2) / HOUR);
        found.insert(key.into(), (item.value.into(), hours));
    }
    ensure!(found == *expected, "the keys differ: {:?}", found.keys());
    Ok(())
}

/// A client of the cluster, for a test on a busy machine.
pub(crate) async fn client_of(cluster: &Cluster) -> Result<State> {
    let url = format!("quorate://{}/test", cluster.cluster_address(0));
    Ok(quorate::connect(&url).await?.within(PATIENCE).with_retries())
}
