//! Streams of changes that resume at a position.

use anyhow::{Context as _, Result};
use quorate::state::{Cursor, Position, RowChange, RowChanges, Watched};
use quorate::{Event, State};
use quorate_tests::PATIENCE;
use tokio::time::timeout;

pub(super) async fn check(state: &State) -> Result<()> {
    a_position_outlasts_thousands_of_other_changes(state).await?;
    a_position_of_another_store_gives_a_gap(state).await
}

async fn next(changes: &mut RowChanges<u32>) -> Result<(Position, RowChange<u32>)> {
    Ok(timeout(PATIENCE, changes.next()).await?.context("it has ended")??)
}

async fn next_change(changes: &mut RowChanges<u32>) -> Result<RowChange<u32>> {
    loop {
        match next(changes).await? {
            (_, RowChange::Checkpoint) => {}
            (_, change) => return Ok(change),
        }
    }
}

fn set(key: &str) -> RowChange<u32> {
    RowChange::Set { key: key.to_owned(), value: 1 }
}

async fn a_position_outlasts_thousands_of_other_changes(state: &State) -> Result<()> {
    let rows = state.collection::<u32>("quiet/");
    rows.set("before", &1).await?;
    let (position, first) = next(&mut rows.changes(None)).await?;
    assert_eq!(first, RowChange::Checkpoint);
    rows.set("missed", &1).await?;
    for _ in 0..40 {
        let set = |all: quorate::Transaction, key| all.set(format!("busy/{key}"), "");
        assert!((0..128).fold(state.with_retries().transaction(), set).commit().await?.succeeded);
    }
    assert_eq!(next_change(&mut rows.changes(position)).await?, set("missed"));
    Ok(())
}

/// The other store is at a revision that this one has had too.
async fn a_position_of_another_store_gives_a_gap(state: &State) -> Result<()> {
    let other = quorate::connect("memory://").await?;
    let (foreign, _) = next(&mut other.collection("moved/").changes(None)).await?;
    let rows = state.collection::<u32>("moved/");
    rows.set("old", &1).await?;
    let mut changes = rows.changes(foreign);
    let (position, first) = next(&mut changes).await?;
    assert_eq!(first, RowChange::Gap);
    rows.set("new", &1).await?;
    assert_eq!(next_change(&mut changes).await?, set("new"));
    assert_eq!(next_change(&mut rows.changes(position)).await?, set("new"));
    Ok(())
}

/// A node keeps 16 MiB of changes, and reports a newer position after each 2 MiB.
pub(super) async fn a_quiet_stream_keeps_a_position_within_the_buffer(state: &State) -> Result<()> {
    let rows = state.collection::<u32>("idle/");
    let mut changes = rows.changes(None);
    let (oldest, _) = next(&mut changes).await?;
    let mut newest = oldest;
    // A reader that isn't waiting yet can miss a mark, so the writes go on until it has reported enough of them. They share
    // its task, because they could otherwise fill the whole buffer before it first runs.
    for _ in 0..10 {
        let writes = async {
            loop {
                state.set("busy", vec![0; 1 << 20]).await?;
            }
        };
        let (position, change) = tokio::select! {
            biased;
            reported = next(&mut changes) => reported?,
            failed = writes => return failed,
        };
        assert_eq!(change, RowChange::Checkpoint);
        newest = position;
    }
    rows.set("missed", &1).await?;
    assert_eq!(next_change(&mut rows.changes(oldest)).await?, RowChange::Gap);
    assert_eq!(next_change(&mut rows.changes(newest)).await?, set("missed"));
    Ok(())
}

/// Each kind of stream has a change waiting while more than the node's 16 MiB of others pass.
pub(super) async fn other_keys_cause_no_gap_for_a_busy_reader(state: &State) -> Result<()> {
    let rows = state.collection::<u32>("mine/");
    let mut changes = rows.changes(None);
    next(&mut changes).await?;
    let mut events = rows.watch();
    events.next().await.context("it has ended")??;
    let mut raw = state.changes("mine/", state.seen());
    rows.set("first", &1).await?;
    raw.next().await.context("it has ended")??;

    // This stream keeps the writes from outrunning the tasks of the others.
    let mut pace = state.changes("busy", state.seen());
    rows.set("second", &1).await?;
    for _ in 0..24 {
        state.set("busy", vec![0; 1 << 20]).await?;
        pace.next().await.context("it has ended")??;
    }
    rows.set("third", &1).await?;

    for key in ["first", "second", "third"] {
        assert_eq!(next_change(&mut changes).await?, set(key));
        assert_eq!(events.next().await.transpose()?, Some(Event::Set(key.to_owned(), 1)));
    }
    for key in ["mine/second", "mine/third"] {
        let next = raw.next().await.transpose()?;
        assert!(matches!(&next, Some(Watched::Changed(change)) if change.key == key), "{next:?}");
    }
    Ok(())
}

#[test]
fn only_the_text_of_a_cursor_or_position_parses_as_one() {
    for text in ["", "7", "7.1", "a-b", "k*", "-7", "ü"] {
        assert!(text.parse::<Position>().is_err() && text.parse::<Cursor>().is_err(), "{text}");
    }
    let position: Position = serde_json::from_str(r#""00000000000000ab-7.1""#).expect("a position");
    assert_eq!(position.to_string(), "00000000000000ab-7.1");
    let cursor: Cursor = serde_json::from_str(r#""kdGVh""#).expect("a cursor");
    assert_eq!(serde_json::to_string(&cursor).expect("it is text"), r#""kdGVh""#);
}
