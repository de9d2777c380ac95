//! A mirror or a watch is current, or says that it isn't.

use std::time::Duration;

use futures_util::stream::StreamExt as _;
use quorate::{ErrorKind, Event};
use quorate_dist_state::State;
use quorate_sim::{Direction, Fault};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{assert_found, over_both_links};
use crate::support::scene::{at, crash, node, note, now, partition, play};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn an_outage_is_reported_and_so_is_its_end() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        let mirror = numbers.mirror();
        let mut events = numbers.watch();
        let mut changes = state.changes("n/", state.seen());
        assert!(matches!(events.next().await, Some(Ok(Event::Reset(_)))));
        mirror.list().await?;
        assert!(mirror.error().is_none());

        let (event, change) = tokio::join!(biased; events.next(), changes.next());
        assert!((6_000..14_000).contains(&now()), "{}", now());
        assert_eq!(event.and_then(Result::err).map(|it| it.kind()), Some(ErrorKind::Unavailable));
        assert_eq!(change.and_then(Result::err).map(|it| it.kind()), Some(ErrorKind::Unavailable));
        at(14_000).await;
        assert_eq!(mirror.error().map(|error| error.kind()), Some(ErrorKind::Unavailable));
        assert_eq!(mirror.get("a").await?, Some(1));

        // Nothing changes that could show the mirror that the outage is over.
        at(32_000).await;
        assert!(mirror.error().is_none(), "{:?}", mirror.error());
        numbers.set("a", &2).await?;
        loop {
            if let Some(Ok(event)) = timeout(SECOND, events.next()).await? {
                assert_eq!(event, Event::Set("a".to_owned(), 2));
                return Ok(());
            }
        }
    }
    const FAULTS: [(u64, Fault); 2] = [
        (6_000, partition(0, Direction::Both, 15_000)),
        (6_000, partition(1, Direction::Both, 15_000)),
    ];
    over_both_links!(&FAULTS, check);
}

#[test]
fn a_reader_with_a_backlog_lets_other_tasks_run() {
    /// tokio's budget allows 128 operations in a row.
    const BACKLOG: usize = 300;

    /// Whether a task that is ready runs before `reading` ends.
    async fn yields(reading: impl Future<Output = usize>) -> bool {
        let other = tokio::spawn(async {});
        reading.await == BACKLOG && other.is_finished()
    }

    let notes = play((1, 60), &[], |me| async move {
        let state = node(&me).await?.state();
        at([3_000, 100_000, 100_000][me.index()]).await;
        let numbers = state.collection::<usize>("n/");
        let mut events = numbers.watch();
        events.next().await;
        let changes = state.changes("n/", state.seen());
        for number in 0..BACKLOG {
            numbers.set(&number.to_string(), &number).await?;
        }
        at(40_000).await;
        assert!(yields(changes.take(BACKLOG).count()).await);
        assert!(yields(events.take(BACKLOG).count()).await);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 1);
}

#[test]
fn an_election_is_no_outage() {
    async fn check(state: State) -> anyhow::Result<()> {
        let mut changes = state.changes("n/", state.seen());
        let item = timeout(25 * SECOND, changes.next()).await;
        assert!(item.is_err(), "{item:?}");
        Ok(())
    }
    over_both_links!(&[(6_000, crash(0, 5_000))], check);
}

#[test]
fn a_mirror_fails_once_its_node_has_stopped_or_its_task_has_panicked() {
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(from = "u32")]
    struct Even(u32);

    impl From<u32> for Even {
        fn from(number: u32) -> Self {
            assert!(number.is_multiple_of(2));
            Self(number)
        }
    }

    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() != 1 {
            return Ok(());
        }
        let numbers = node.state().collection::<u32>("n/");
        numbers.set("a", &2).await?;
        let mirror = numbers.mirror();
        let mut picky = node.state().collection::<Even>("n/").mirror();
        picky.changed().await?;
        numbers.set("a", &3).await?;
        assert!(picky.changed().await.is_err());
        let error = picky.get("a").await.expect_err("it would be stale");
        assert!(error.to_string().contains("panicked"), "{error}");

        assert_eq!(mirror.get("a").await?, Some(3));
        node.shutdown().await;
        sleep(SECOND / 10).await;
        assert_eq!(mirror.list().await.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_mirror_names_a_value_that_it_leaves_out() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.set("n/bad", "?").await?;
        let mut mirror = state.collection::<u32>("n/").mirror();
        mirror.changed().await?;
        let error = mirror.error().expect("a value is missing");
        assert_eq!((error.kind(), error.key()), (ErrorKind::Decode, Some("n/bad")));
        state.set("n/bad", "1").await?;
        mirror.changed().await?;
        assert!(mirror.error().is_none());
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The accounts span three pages of a listing, and the transfers several responses to a client.
#[test]
fn a_mirror_shows_whole_transactions_from_its_first_listing_on() {
    async fn check(state: State) -> anyhow::Result<()> {
        let account = |number: u32| format!("account/{number:04}");
        for first in (0..2_100).step_by(100) {
            let accounts = (first..first + 100).map(account);
            let opening = accounts.fold(state.transaction(), |all, key| all.set(key, "0"));
            assert!(opening.commit().await?.succeeded);
        }
        let transfers = (0..4).map(|writer| {
            let state = state.clone();
            async move {
                for amount in 1..25 {
                    let mut transfer = state.transaction();
                    for pair in writer * 50..writer * 50 + 50 {
                        transfer = transfer.set(account(pair), amount.to_string());
                        transfer = transfer.set(account(2_099 - pair), (-amount).to_string());
                    }
                    assert!(transfer.commit().await.expect("there is no fault").succeeded);
                }
            }
        });
        let transfers: tokio::task::JoinSet<()> = transfers.collect();
        sleep(SECOND / 50).await;
        let mut mirror = state.collection::<i32>("account/").mirror();
        let mut listings = 0;
        while timeout(3 * SECOND, mirror.changed()).await.is_ok() {
            assert_eq!(mirror.list().await?.values().sum::<i32>(), 0, "listing {listings}");
            listings += 1;
        }
        transfers.join_all().await;
        assert!(listings > 2, "the mirror began only after the transfers");
        assert_eq!(mirror.list().await?, state.collection("account/").list().await?);
        Ok(())
    }
    over_both_links!(&[], check);
    assert_found("mirror-splits-transaction", || over_both_links!(&[], check));
}

#[test]
fn a_thousand_mirrors_stay_current_and_leave_room_for_locks() {
    async fn check(state: State) -> anyhow::Result<()> {
        let tenant = |number: usize| state.collection::<u32>(&format!("tenant/{number}/"));
        let mirrors: Vec<_> = (0..1_000).map(|number| tenant(number).mirror()).collect();
        sleep(2 * SECOND).await;
        for number in (0..1_000).step_by(37) {
            tenant(number).set("limit", &1).await?;
        }
        sleep(2 * SECOND).await;
        for mirror in mirrors.iter().step_by(37) {
            assert_eq!(mirror.get("limit").await?, Some(1));
        }
        let held = state.lock("busy", 10 * SECOND).await?;
        let release = async move {
            sleep(SECOND).await;
            drop(held);
        };
        let (next, ()) = tokio::join!(biased; state.lock("busy", 10 * SECOND), release);
        drop(next?);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn an_update_keeps_the_fields_of_a_newer_program() {
    #[derive(Serialize, Deserialize)]
    struct Old {
        stock: u32,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        stock: u32,
        reserved: u32,
    }

    async fn check(state: State) -> anyhow::Result<()> {
        let new = state.collection::<New>("product/");
        new.set("tea", &New { stock: 5, reserved: 3 }).await?;
        state.collection::<Old>("product/").update("tea", |tea| tea.stock -= 1).await?;
        assert_eq!(new.get("tea").await?, Some(New { stock: 4, reserved: 3 }));
        Ok(())
    }
    over_both_links!(&[], check);
}
