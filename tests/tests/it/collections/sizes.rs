//! Collections of several pages, the limits of each call, and values that can't be decoded.

use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate::{Error, ErrorKind, State};

const HOUR: Duration = Duration::from_secs(3_600);
const ROWS: u32 = 2_500;

pub(super) async fn check(state: &State) -> Result<()> {
    every_call_covers_several_pages(state).await?;
    large_values_end_a_page_and_fail_get_many(state).await?;
    a_bad_value_fails_with_its_key_and_a_stream_continues(state).await?;
    a_prefix_of_any_bytes_is_deleted_exactly(state).await?;
    a_transaction_reads_the_ttl_after_its_own_writes(state).await?;
    misuse_is_rejected(state).await
}

#[track_caller]
fn assert_rejected<T>(result: Result<T, Error>, advice: &str) {
    let error = result.err().unwrap_or_else(|| panic!("no error about {advice}"));
    assert!(error.kind() == ErrorKind::Rejected && error.to_string().contains(advice), "{error}");
}

async fn every_call_covers_several_pages(state: &State) -> Result<()> {
    for first in (0..ROWS).step_by(100) {
        let set =
            |all: quorate::Transaction, n: u32| all.set(format!("many/{n:04}"), n.to_string());
        let all = (first..first + 100).fold(state.with_retries().transaction(), set);
        assert!(all.commit().await?.succeeded);
    }
    let rows = state.collection::<u32>("many/");
    assert_eq!(rows.count().await?, u64::from(ROWS));
    let mut stream = rows.scan().reverse().stream();
    for number in (0..ROWS).rev() {
        assert_eq!(stream.next().await.context("it has ended")??.value, number);
    }
    assert!(stream.next().await.is_none());

    let keys = |count| (0..count).map(|number| format!("{number:04}"));
    assert!(rows.get_many(keys(1_000)).await?.into_iter().eq((0..1_000).map(Some)));
    assert_rejected(rows.get_many(keys(1_001)).await, "1000");
    assert_eq!(rows.scan().page(1_000).await?.rows.len(), 1_000);

    assert_eq!(rows.clear().await?, u64::from(ROWS));
    assert_eq!((rows.clear().await?, rows.count().await?), (0, 0));
    Ok(())
}

async fn large_values_end_a_page_and_fail_get_many(state: &State) -> Result<()> {
    let rows = state.collection::<String>("large/");
    for key in ["a", "b", "c"] {
        rows.set(key, &"x".repeat(900_000)).await?;
    }
    for scan in [rows.scan(), rows.scan().reverse()] {
        let page = scan.page(50).await?;
        assert!(page.rows.len() == 2 && page.next.is_some());
    }
    assert_eq!(rows.get_many(["a", "absent", "c"]).await?.into_iter().flatten().count(), 2);
    assert_rejected(rows.get_many(["a", "b", "c"]).await, "2 MiB");
    assert_rejected(rows.get_many(["a"; 3]).await, "2 MiB");
    assert_rejected(rows.get_many(vec!["k".repeat(4_000); 1_000]).await, "list of keys");
    assert_eq!(rows.clear().await?, 3);
    Ok(())
}

async fn a_bad_value_fails_with_its_key_and_a_stream_continues(state: &State) -> Result<()> {
    for (key, value) in [("bad/1", "1"), ("bad/2", "two"), ("bad/3", "3")] {
        state.with_retries().set(key, value).await?;
    }
    let rows = state.collection::<u32>("bad/");
    let is_about_2 =
        |error: Error| error.kind() == ErrorKind::Decode && error.key() == Some("bad/2");
    assert!(rows.scan().page(3).await.is_err_and(is_about_2));
    assert!(rows.get_many(["1", "2"]).await.is_err_and(is_about_2));
    let mut stream = rows.scan().stream();
    assert_eq!(stream.next().await.context("it has ended")??.value, 1);
    assert!(stream.next().await.context("it has ended")?.is_err_and(is_about_2));
    assert_eq!(stream.next().await.context("it has ended")??.value, 3);
    assert_eq!((rows.count().await?, rows.clear().await?), (3, 3));
    Ok(())
}

async fn a_prefix_of_any_bytes_is_deleted_exactly(state: &State) -> Result<()> {
    let keys: [&[u8]; 5] = [b"\xfe", b"\xfe\xff", b"\xfe\xff\xff", b"\xff", b"\xff\xff\x00"];
    for key in keys {
        state.with_retries().set(key, "").await?;
    }
    for (prefix, left) in
        [(keys[1], [true, false, false, true, true]), (keys[3], [true, false, false, false, false])]
    {
        assert_eq!(state.delete_prefix(prefix).await?, 2);
        assert!(state.get_many(keys).await?.iter().map(Option::is_some).eq(left));
    }
    Ok(())
}

async fn a_transaction_reads_the_ttl_after_its_own_writes(state: &State) -> Result<()> {
    let permanent = &state.collection::<u32>("lifetime/");
    let expiring = &permanent.clone().with_ttl(3 * HOUR);
    permanent.clone().with_ttl(2 * HOUR).set("k", &1).await?;
    let hours = state.transact(async |tx| {
        let mut left = vec![tx.ttl(permanent, "k").await?];
        tx.update(expiring, "k", |value| *value += 1).await?;
        left.push(tx.ttl(permanent, "k").await?);
        tx.set(expiring, "k", &1).await?;
        left.push(tx.ttl(permanent, "k").await?);
        tx.persist(permanent, "k").await?;
        left.push(tx.ttl(permanent, "k").await?);
        tx.update_or_default(expiring, "new", |_| ()).await?;
        left.push(tx.ttl(permanent, "new").await?);
        tx.delete(expiring, "new").await?;
        left.push(tx.ttl(permanent, "new").await?);
        Ok::<_, Error>(
            left.into_iter().map(|left| left.map_or(0, |it| it.as_secs().div_ceil(3_600))),
        )
    });
    assert_eq!(Vec::from_iter(hours.await?), [2, 2, 3, 0, 3, 0]);
    Ok(())
}

async fn misuse_is_rejected(state: &State) -> Result<()> {
    let rows = state.collection::<u32>("users/");
    rows.set("1", &1).await?;
    assert_rejected(state.delete_prefix("").await, "empty prefix");
    for (prefix, advice) in
        [("", "empty prefix"), ("user", "separator"), ("v2", "separator"), ("é", "separator")]
    {
        assert_rejected(state.collection::<u32>(prefix).clear().await, advice);
    }
    for limit in [0, 1_001] {
        assert_rejected(rows.scan().page(limit).await, "between 1 and 1000");
    }
    let inside = "inside a transaction";
    assert_rejected(state.transact(async |_| rows.count().await).await, inside);
    assert_rejected(state.transact(async |_| rows.clear().await).await, inside);
    assert_rejected(state.transact(async |_| rows.get_many(["1"]).await).await, inside);
    assert_rejected(state.transact(async |_| rows.scan().page(1).await).await, inside);
    assert_eq!(rows.count().await?, 1);
    Ok(())
}
