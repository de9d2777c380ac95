//! A listing of several pages shows the state at one revision.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::try_join_all;
use quorate::Config;
use quorate_dist_state::State;
use quorate_kv::{Item, Revision};
use quorate_sim::service::SimDisk;
use tokio::task::coop::unconstrained;
use tokio::time::{sleep, timeout};

use super::over_both_links;
use crate::support::scene::{at, client_of, note, play};

const KEYS: usize = 2_100;

fn key(number: usize) -> String {
    format!("k/{number:04}")
}

/// The keys that a transaction sets, and the one that it deletes. They lie on different pages.
fn transaction(number: usize) -> (Vec<String>, Option<String>) {
    if number < KEYS / 100 {
        return ((number * 100..(number + 1) * 100).map(key).collect(), None);
    }
    let moving = [5, 999, 1_000, 2_050];
    (vec![key(0), key(KEYS - 1), key(moving[number % 4])], Some(key(moving[(number + 1) % 4])))
}

async fn commit(state: &State, number: usize) -> anyhow::Result<()> {
    let (set, deleted) = transaction(number);
    let all =
        set.into_iter().fold(state.transaction(), |all, key| all.set(key, number.to_string()));
    let all = deleted.into_iter().fold(all, |all, key| all.delete(key));
    anyhow::ensure!(all.commit().await?.succeeded);
    Ok(())
}

/// The items at `revision`, if the first transaction followed `start`.
fn model(start: Revision, revision: Revision) -> BTreeMap<String, Item> {
    let mut items = BTreeMap::new();
    for (number, now) in (start.0 + 1..=revision.0).map(Revision).enumerate() {
        let (set, deleted) = transaction(number);
        for key in set {
            let new =
                Item { value: "".into(), create_revision: now, mod_revision: now, version: 0 };
            let item = items.entry(key).or_insert(new);
            *item = Item {
                value: number.to_string().into(),
                mod_revision: now,
                version: item.version + 1,
                ..*item
            };
        }
        items.remove(&deleted.unwrap_or_default());
    }
    items
}

async fn check(state: State) -> anyhow::Result<()> {
    let start = state.list("k/").await?.revision;
    for number in 0..KEYS / 100 {
        commit(&state, number).await?;
    }
    let writer = state.clone();
    let writing = tokio::spawn(async move {
        for number in KEYS / 100..usize::MAX {
            commit(&writer, number).await.expect("there are no faults");
        }
    });
    for cancelled_after in (0..40).step_by(4).map(Duration::from_millis) {
        let _ = timeout(cancelled_after, state.list("k/")).await;
        let acknowledged = state.seen();
        let listing = state.list("k/").await?;
        let listed = listing
            .items
            .into_iter()
            .map(|(key, item)| (String::from_utf8_lossy(&key).into_owned(), item));
        assert!(listing.revision >= acknowledged && listed.eq(model(start, listing.revision)));
    }
    writing.abort();
    Ok(())
}

#[test]
fn a_listing_under_steady_writes_has_exactly_the_items_of_its_revision() {
    over_both_links!(&[], check);
}

#[test]
fn a_witness_and_a_client_that_knows_only_the_witness_list_one_revision_too() {
    for process in [2, 1] {
        let notes = play((1, 40), &[], move |me| async move {
            let mut config = Config::builder().enable_state().insecure().seeds(me.seeds());
            config = config.flag("bind", &me.seeds()[me.index()]);
            config = match me.index() {
                2 => config.flag("cluster.witness", "true"),
                _ => config.min_nodes(2),
            };
            let name = format!("n{}", me.index());
            let node = me.pod(config.build()?, &name, &SimDisk::new()).start().await?;
            at(5_000).await;
            match me.index() {
                2 if process == 2 => check(node.state()).await?,
                1 if process == 1 => check(client_of(&me, 2).await?.state()).await?,
                _ => return Ok(()),
            }
            note(&me, "done");
            Ok(())
        });
        notes.time("done");
    }
}

#[test]
fn a_listing_finishes_although_thousands_of_keys_change_in_each_round_trip() {
    async fn check(state: State) -> anyhow::Result<()> {
        try_join_all((0..11).map(|number| commit(&state, number))).await?;
        let mut listing = pin!(state.list("k/"));
        for _ in 0..8 {
            if let Some(listed) = unconstrained(listing.as_mut()).now_or_never() {
                assert_eq!(listed?.items.len(), 1_100);
                return Ok(());
            }
            sleep(Duration::from_millis(100)).await;
            try_join_all((0..42).map(|_| commit(&state, 0))).await?;
        }
        anyhow::bail!("the listing has not finished")
    }
    over_both_links!(&[], check);
}
