//! Streams, counts, prefix deletes and resumable changes beside other writers and faults.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use quorate::parts::{Command, Link, LinkWrapper, WriteResponse};
use quorate::state::{ConsistencyLevel, Op, RowChange};
use quorate::{Error, ErrorKind, State};
use quorate_sim::Direction;
use tokio::time::sleep;

use super::over_both_links;
use crate::support::scene::{at, client_of, crash, node, note, partition, play};

const ROWS: u32 = 2_500;
const HOUR: Duration = Duration::from_secs(3_600);

async fn fill(state: &State, prefix: &str, ttl: Duration) -> Result<()> {
    for first in (0..ROWS).step_by(100) {
        let set = |all: quorate::Transaction, n: u32| {
            all.set_with_ttl(format!("{prefix}{n:04}"), n.to_string(), ttl)
        };
        anyhow::ensure!(
            (first..first + 100).fold(state.transaction(), set).commit().await?.succeeded
        );
    }
    Ok(())
}

#[test]
fn a_stream_continues_after_an_outage_and_shows_each_lasting_key_once() {
    async fn check(state: State) -> Result<()> {
        fill(&state, "row/", HOUR).await?;
        let rows = state.collection::<u32>("row/");
        let mut stream = rows.scan().stream();
        let mut seen = vec![stream.next().await.context("it has ended")??.value];
        // The second one ends the first page, so the cursor names a key that is gone.
        for key in ["0005", "0999", "1500"] {
            rows.delete(key).await?;
        }
        at(7_000).await;
        let mut outages = 0;
        while let Some(row) = stream.next().await {
            match row {
                Ok(row) => seen.push(row.value),
                Err(error) if error.kind() == ErrorKind::Unavailable => outages += 1,
                Err(error) => return Err(error.into()),
            }
        }
        assert!(outages > 0 && seen.into_iter().eq((0..ROWS).filter(|number| *number != 1_500)));
        Ok(())
    }
    let cut_off = |index| (6_000, partition(index, Direction::Both, 12_000));
    over_both_links!(&[cut_off(1), cut_off(2)], check);
}

#[test]
fn a_count_leaves_out_overdue_keys_also_behind_a_backlog_of_others() {
    async fn check(state: State) -> Result<()> {
        fill(&state, "other/", Duration::from_secs(2)).await?;
        fill(&state, "row/", HOUR).await?;
        let rows = state.collection::<u32>("row/");
        for _ in 0..100 {
            rows.clone().with_ttl(Duration::from_millis(5)).set("brief", &1).await?;
            sleep(Duration::from_millis(6)).await;
            assert_eq!(rows.count().await?, u64::from(ROWS));
        }
        assert_eq!(state.collection::<u32>("other/").count().await?, 0);
        Ok(())
    }
    over_both_links!(&[], check);
}

/// One at a time, they would take longer than their timeout.
#[test]
fn many_counts_of_one_prefix_share_their_runs_and_see_earlier_writes() {
    async fn check(state: State) -> Result<()> {
        fill(&state, "row/", HOUR).await?;
        let rows = state.collection::<u32>("row/");
        let acknowledged = AtomicU32::new(ROWS);
        let count = async |caller: u32| {
            for round in 0..5 {
                if caller.is_multiple_of(50) {
                    rows.set(&format!("new/{caller}/{round}"), &0).await?;
                    acknowledged.fetch_add(1, Ordering::SeqCst);
                }
                let at_least = acknowledged.load(Ordering::SeqCst);
                assert!(rows.count().await? >= u64::from(at_least));
            }
            anyhow::Ok(())
        };
        try_join_all((0..800).map(count)).await.map(drop)
    }
    over_both_links!(&[], check);
}

/// Refuses all transactions after so many.
struct FailsAfter(AtomicU32);

impl LinkWrapper for FailsAfter {
    async fn write(
        &self,
        link: &std::sync::Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let take_one =
            || self.0.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        if matches!(command.op, Op::Txn { .. }) && take_one().is_err() {
            return Err(Error::new(ErrorKind::Rejected, "no more"));
        }
        link.write(command, level, wait).await
    }
}

#[test]
fn a_clear_that_fails_halfway_is_unknown_and_can_be_repeated() {
    async fn check(state: State) -> Result<()> {
        fill(&state, "row/", HOUR).await?;
        let clear = async |batches| {
            let failing = state.wrap_link(FailsAfter(AtomicU32::new(batches)));
            failing.collection::<u32>("row/").clear().await.expect_err("a batch is refused")
        };
        assert_eq!(clear(0).await.kind(), ErrorKind::Rejected);
        let error = clear(2).await;
        assert!(
            error.kind() == ErrorKind::Unknown && error.to_string().contains("256 keys"),
            "{error}"
        );
        assert_eq!(state.collection::<u32>("row/").clear().await?, u64::from(ROWS) - 256);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_clear_under_a_lost_lock_deletes_nothing() {
    async fn check(state: State) -> Result<()> {
        let rows = state.collection::<u32>("row/");
        rows.set("1", &1).await?;
        let lock = state.lock("cleanup", HOUR).await?;
        let fenced = rows.under(&lock).sub("tenant");
        fenced.set("2", &2).await?;
        state.release_lock("cleanup", lock.token()).await?;
        assert_eq!(fenced.clear().await.map_err(|error| error.kind()), Err(ErrorKind::LockLost));
        assert_eq!(rows.count().await?, 2);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_transaction_runs_again_if_a_key_changes_between_its_value_and_its_ttl() {
    async fn check(state: State) -> Result<()> {
        let rows = state.collection::<u32>("row/");
        rows.set("k", &1).await?;
        let read = state.transact(async |tx| {
            let value = tx.get(&rows, "k").await?;
            if value == Some(1) {
                state.set_with_ttl("row/k", "2", HOUR).await?;
            }
            Ok::<_, Error>((value, tx.ttl(&rows, "k").await?.is_some()))
        });
        assert_eq!(read.await?, (Some(2), true));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn changes_resume_at_another_node_after_the_first_has_crashed() {
    let notes = play((1, 40), &[(6_000, crash(0, 30_000))], |me| async move {
        let node = node(&me).await?;
        if me.index() != 1 {
            return Ok(());
        }
        let rows = node.state().collection::<u32>("row/");
        let mut first = client_of(&me, 0).await?.collection::<u32>("row/").changes(None);
        first.next().await.context("it has ended")??;
        rows.set("seen", &1).await?;
        let (position, _) = first.next().await.context("it has ended")??;
        at(8_000).await;
        rows.set("missed", &2).await?;
        let mut second = client_of(&me, 2).await?.collection::<u32>("row/").changes(position);
        for expected in [RowChange::Checkpoint, RowChange::Set { key: "missed".into(), value: 2 }] {
            assert_eq!(second.next().await.context("it has ended")??.1, expected);
        }
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}
