//! What `docs/guides/state.md` promises about collections, over both links.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::status::HealthDigest;
use quorate::{ErrorKind, Event};
use quorate_dist_state::State;
use quorate_dist_state::internal::Backend;
use quorate_sim::Direction;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::over_both_links;
use crate::support::bare_link::Bare;
use crate::support::scene::{at, crash, node, note, now, partition, play};
use crate::support::tricky_link::{Trick, tricky};

const SECOND: Duration = Duration::from_secs(1);

fn kind<T: std::fmt::Debug>(result: Result<T, quorate::Error>) -> ErrorKind {
    result.expect_err("the call fails").kind()
}

fn map(entries: &[(&str, u32)]) -> BTreeMap<String, u32> {
    entries.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect()
}

#[test]
fn values_are_plain_json_and_a_bad_one_is_named_and_can_be_repaired() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.create("a", &1).await?;
        assert_eq!(kind(numbers.create("a", &2).await), ErrorKind::AlreadyExists);
        assert_eq!(kind(numbers.update("b", |n| *n += 1).await), ErrorKind::NotFound);
        assert_eq!(numbers.update_or_default("b", |n| *n += 7).await?, 7);
        assert_eq!(
            numbers
                .try_update("b", |n| {
                    *n = 0;
                    Err("no")
                })
                .await?,
            Err("no")
        );
        assert_eq!(state.get(&"n/b".to_owned()).await?.expect("it exists").value, "7");
        state.set("n0", "outside").await?;
        assert_eq!(numbers.list().await?, map(&[("a", 1), ("b", 7)]));

        state.set("n/a", "not JSON").await?;
        let error = numbers.list().await.expect_err("a value is bad");
        assert_eq!((error.kind(), error.key()), (ErrorKind::Decode, Some("n/a")));
        assert_eq!(kind(numbers.update("a", |n| *n += 1).await), ErrorKind::Decode);
        numbers.set("a", &3).await?;
        assert_eq!(numbers.get("a").await?, Some(3));
        assert_eq!((numbers.delete("a").await?, numbers.delete("a").await?), (true, false));
        assert_eq!(kind(state.collection("\0quorate/").set("x", &1).await), ErrorKind::Rejected);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_collection_inherits_the_fence_of_its_lock() {
    async fn check(state: State) -> anyhow::Result<()> {
        let lock = state.lock("x", 10 * SECOND).await?;
        let fenced = lock.state().collection::<u32>("n/");
        assert_eq!(fenced.update_or_default("a", |n| *n += 1).await?, 1);
        lock.release().await?;
        assert_eq!(kind(fenced.update("a", |n| *n += 1).await), ErrorKind::LockLost);
        assert_eq!(fenced.get("a").await?, Some(1));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn an_update_is_applied_once_whatever_happens_to_its_response_or_session() {
    async fn check(state: State) -> anyhow::Result<()> {
        for (trick, result, stored) in [
            (Trick::LoseResponse, Ok(11), 11),
            // The other writer has restored the old value, so comparing values would add again.
            (Trick::LoseResponseAndSet("10"), Ok(11), 10),
            (Trick::SetFirst("20"), Ok(21), 21),
            (Trick::ExpireFirst, Ok(11), 11),
            (Trick::LoseResponseAndExpire, Err(ErrorKind::Unknown), 11),
        ] {
            state.set("n/a", "10").await?;
            let numbers = tricky(&state, trick).collection::<u32>("n/");
            let updated = numbers.update("a", |n| *n += 1).await.map_err(|error| error.kind());
            assert_eq!((updated, numbers.get("a").await?), (result, Some(stored)), "{trick:?}");
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn only_an_embedded_node_knows_that_a_write_in_an_expired_session_had_no_effect() {
    async fn check(state: State) -> anyhow::Result<()> {
        let is_embedded = !Backend::of(&state).resends_writes();
        let created =
            tricky(&state, Trick::ExpireFirst).collection::<u32>("n/").create("a", &1).await;
        let expected = if is_embedded { Ok(()) } else { Err(ErrorKind::Unknown) };
        assert_eq!(created.map_err(|error| error.kind()), expected);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn cancelled_and_panicking_updates_block_neither_the_key_nor_the_session() {
    async fn check(state: State) -> anyhow::Result<()> {
        let lists = state.collection::<Vec<u64>>("l/");
        // More than the 256 numbers of a session's window.
        for id in 0..300 {
            let _ = timeout(
                Duration::from_micros(id * 100),
                lists.update_or_default("a", |list| list.push(id)),
            )
            .await;
        }
        let panicking = lists.clone();
        let panicked = tokio::spawn(async move {
            panicking.update("a", |_| std::panic::resume_unwind(Box::new(()))).await
        });
        assert!(panicked.await.is_err());
        let list = lists.update("a", |list| list.push(300)).await?;
        assert!(list.len() > 20 && list.len() < 300, "{}", list.len());
        assert!(list.is_sorted_by(|a, b| a < b), "an update was applied twice: {list:?}");
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn sixty_buyers_get_exactly_fifty_items_with_few_writes_also_if_the_leader_crashes() {
    for faults in [vec![], vec![(4_150, crash(0, 100_000))]] {
        let has_crash = !faults.is_empty();
        let notes = play((1, 20), &faults, move |me| async move {
            let node = node(&me).await?;
            let stock = node.state().collection::<u32>("stock/");
            if me.index() == 0 {
                stock.set("tea", &50).await?;
            }
            at(4_000).await;
            let mut buyers = JoinSet::new();
            // The buyers of a crashed process would never learn their result.
            for _ in 0..[[20, 20, 20], [0, 30, 30]][usize::from(has_crash)][me.index()] {
                let stock = stock.clone();
                buyers.spawn(async move {
                    stock
                        .try_update("tea", |left| {
                            left.checked_sub(1).map(|less| *left = less).ok_or(())
                        })
                        .await
                });
            }
            for bought in buyers.join_all().await {
                note(&me, if bought?.is_ok() { "bought" } else { "sold out" });
            }
            for _ in 0..node.stats().operations.writes.ok {
                note(&me, "write");
            }
            Ok(())
        });
        assert_eq!((notes.all("bought").len(), notes.all("sold out").len()), (50, 10));
        assert!(notes.all("write").len() <= 150, "{}", notes.all("write").len());
    }
}

#[test]
fn a_watch_begins_with_the_contents_and_continues_after_a_bad_value() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        state.set("n/bad", "?").await?;
        let mut events = numbers.watch();
        let mut next = async || loop {
            // Cancelled again and again.
            if let Ok(event) = timeout(Duration::from_micros(700), events.next()).await {
                return event
                    .expect("the node runs")
                    .map_err(|error| error.key().map(str::to_owned));
            }
        };
        assert_eq!(next().await, Ok(Event::Reset(map(&[("a", 1)]))));
        state.set("n/worse", "?").await?;
        numbers.set("b", &2).await?;
        numbers.delete("a").await?;
        assert_eq!(next().await, Err(Some("n/bad".to_owned())));
        assert_eq!(next().await, Err(Some("n/worse".to_owned())));
        assert_eq!(next().await, Ok(Event::Set("b".to_owned(), 2)));
        assert_eq!(next().await, Ok(Event::Delete("a".to_owned())));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_reader_that_falls_behind_gets_the_contents_again() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        let mut events = numbers.watch();
        assert_eq!(events.next().await.expect("the node runs")?, Event::Reset(map(&[])));
        // This fills the queue of the watch.
        state.set("n/a", format!("1{}", " ".repeat((1 << 20) - 1))).await?;
        sleep(SECOND).await;
        numbers.set("a", &2).await?;
        // A node keeps 16 MiB of changes, and a follower may not have applied the last one yet.
        for _ in 0..18 {
            state.set("other", vec![0; 1 << 20]).await?;
        }
        let mut again = timeout(SECOND, events.next()).await?.expect("the node runs")?;
        // A remote watch knows already that the first transaction is complete.
        if again == Event::Set("a".to_owned(), 1) {
            again = timeout(SECOND, events.next()).await?.expect("the node runs")?;
        }
        assert_eq!(again, Event::Reset(map(&[("a", 2)])));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_reader_that_was_busy_during_an_outage_gets_neither_its_error_nor_a_gap() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        let mut events = numbers.watch();
        assert_eq!(events.next().await.expect("the node runs")?, Event::Reset(map(&[])));
        at(28_000).await;
        assert!(events.next().now_or_never().is_none());
        numbers.set("a", &1).await?;
        for _ in 0..18 {
            state.set("other", vec![0; 1 << 20]).await?;
        }
        assert_eq!(events.next().await.expect("the node runs")?, Event::Set("a".to_owned(), 1));
        Ok(())
    }
    over_both_links!(&[(5_000, crash(0, 12_000)), (5_000, crash(2, 12_000))], check);
}

#[test]
fn a_cold_mirror_fails_and_a_warm_one_serves_reads_through_an_outage() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        state.set("n/bad", "?").await?;
        let mut warm = numbers.mirror();
        assert_eq!(warm.list().await?, map(&[("a", 1)]));
        assert_eq!(kind(warm.get("bad").await), ErrorKind::Decode);
        warm.changed().await?;
        at(7_000).await;
        let began = now();
        assert_eq!((warm.get("a").await?, now()), (Some(1), began));
        let cold = numbers.mirror();
        assert_eq!(kind(cold.list().await), ErrorKind::Unavailable);
        at(22_000).await;
        numbers.set("a", &2).await?;
        timeout(SECOND, warm.changed()).await??;
        assert_eq!((warm.get("a").await?, cold.get("a").await?), (Some(2), Some(2)));
        Ok(())
    }
    over_both_links!(&[(5_000, crash(0, 10_000)), (5_000, crash(2, 10_000))], check);
}

#[test]
fn a_registration_is_restored_outlasts_an_election_and_never_removes_a_successor() {
    async fn check(state: State) -> anyhow::Result<()> {
        let instances = state.collection::<u32>("service/");
        let first = tokio::spawn(instances.register("a", &1));
        at(3_000).await;
        assert!(instances.delete("a").await?);
        at(4_000).await;
        let registered = state.get("service/a").await?;
        assert!(registered.is_some(), "it is restored");
        at(20_000).await;
        assert_eq!(
            state.get("service/a").await?,
            registered,
            "the crash of the leader changes nothing"
        );
        let second = tokio::spawn(instances.register("a", &2));
        sleep(SECOND).await;
        first.abort();
        sleep(SECOND / 10).await;
        assert_eq!(
            state.get("service/a").await?.map(|item| (item.value, item.version)),
            Some(("2".into(), 2))
        );
        second.abort();
        sleep(SECOND / 10).await;
        assert_eq!(instances.get("a").await?, None);
        Ok(())
    }
    over_both_links!(&[(5_000, crash(0, 5_000))], check);
}

#[test]
fn an_instance_is_withdrawn_while_it_is_unhealthy_partitioned_or_stopping() {
    let notes = play((1, 40), &[(8_000, partition(1, Direction::Both, 15_000))], |me| async move {
        let node = node(&me).await?;
        let instances = node.state().collection::<u32>("service/");
        if me.index() == 1 {
            let registration = tokio::spawn(instances.register("a", &1));
            for (time, health) in [(4_000, HealthDigest::Unhealthy), (6_000, HealthDigest::Healthy)]
            {
                at(time).await;
                node.cluster().report_health(health).await;
            }
            at(35_000).await;
            node.shutdown().await;
            registration.await??;
            note(&me, "returned");
        } else if me.index() == 0 {
            let mut events = instances.watch();
            while let Some(event) = events.next().await {
                match event? {
                    Event::Set(..) => note(&me, "set"),
                    Event::Delete(_) => note(&me, "deleted"),
                    Event::Reset(_) => {}
                }
            }
        }
        Ok(())
    });
    let seconds = |text| {
        notes
            .all(text)
            .iter()
            .map(|(time, _)| time / 1_000)
            .filter(|second| *second > 2)
            .collect::<Vec<_>>()
    };
    assert!(matches!(seconds("deleted")[..], [4, 16..=18, 35]), "{notes:?}");
    assert!(matches!(seconds("set")[..], [6, 23..=30]), "{notes:?}");
    notes.time("returned");
}

#[test]
fn a_registration_that_returns_from_a_partition_leaves_the_key_to_its_successor() {
    let notes = play((1, 40), &[(5_000, partition(1, Direction::Both, 15_000))], |me| async move {
        let instances = node(&me).await?.state().collection::<usize>("service/");
        if me.index() > 0 {
            at(3_000 * me.index() as u64).await;
            instances.register("a", &me.index()).await?;
        }
        at(38_000).await;
        assert_eq!(instances.get("a").await?, Some(2));
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_raw_stream_continues_from_its_position() {
    async fn check(state: State) -> anyhow::Result<()> {
        let state = state.with_retries();
        let mut keys = Vec::new();
        let mut seen = quorate::state::Seen::from(state.list("k/").await?.revision);
        assert!(state.transaction().set("k/a", "").set("k/b", "").commit().await?.succeeded);
        state.delete("k/a").await?;
        for _ in 0..3 {
            let mut changes = state.changes("k/", seen);
            let quorate::state::Watched::Changed(change) =
                changes.next().await.expect("the node runs")?
            else {
                panic!("a gap")
            };
            keys.push((change.key, change.value.is_some()));
            seen = changes.seen();
        }
        assert_eq!(keys, [("k/a".into(), true), ("k/b".into(), true), ("k/a".into(), false)]);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn an_update_that_always_loses_is_contended_and_a_value_that_json_loses_is_refused() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.within(SECOND).collection::<f64>("n/");
        numbers.set("a", &1.0).await?;
        assert_eq!(kind(numbers.update("a", |n| *n = f64::NAN).await), ErrorKind::Rejected);
        let mut writers = JoinSet::new();
        for _ in 0..30 {
            let state = state.clone();
            writers.spawn(async move { while state.set("n/a", "1.0").await.is_ok() {} });
        }
        let began = now();
        assert_eq!(kind(numbers.update("a", |n| *n += 1.0).await), ErrorKind::Contended);
        assert!((600..=1_000).contains(&(now() - began)));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// As on a witness.
#[test]
fn a_mirror_and_a_registration_poll_over_a_link_that_cannot_watch() {
    async fn check(state: State) -> anyhow::Result<()> {
        let polling = State::over(Bare::new(&state, Duration::ZERO)).collection::<u32>("n/");
        let mirror = polling.mirror();
        assert_eq!(mirror.get("a").await?, None);
        tokio::spawn(polling.register("a", &1));
        for _ in 0..2 {
            sleep(3 * SECOND).await;
            assert_eq!(mirror.get("a").await?, Some(1));
            assert!(state.delete("n/a").await?);
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn without_the_shared_state_each_call_says_so_at_once() {
    let notes = play((1, 5), &[], |me| async move {
        let state = me.node(quorate::Config::builder().enable_cluster().build()?).await?.state();
        let numbers = state.collection::<u32>("n/");
        assert_eq!(kind(numbers.set("a", &1).await), ErrorKind::Rejected);
        assert_eq!(kind(numbers.mirror().get("a").await), ErrorKind::Rejected);
        assert_eq!(kind(numbers.register("a", &1).await), ErrorKind::Rejected);
        let error =
            state.changes("n/", quorate::state::Revision::ZERO).next().await.expect("an item");
        assert!(error.is_err_and(|error| error.to_string().contains("state.enabled")));
        note(&me, "done");
        Ok(())
    });
    assert!(notes.time("done") < 1_000);
}

#[test]
fn a_read_without_a_leader_says_so_and_blames_no_lock_service() {
    let notes = play((1, 10), &[], |me| async move {
        if me.index() == 0 {
            let node = me.node(quorate::Config::builder().enable_state().build()?).await?;
            let error = node.state().collection::<u32>("n/").list().await.expect_err("it is alone");
            let expected = "the shared state is unavailable: no leader is known";
            assert!(error.to_string().starts_with(expected), "{error}");
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}
