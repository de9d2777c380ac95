//! What each call does to the deadline of a key, on any backend.

use std::time::Duration;

use anyhow::Result;
use quorate::{Collection, Error, ErrorKind, Event, Node, State};
use quorate_tests::PATIENCE;
use tokio::time::{sleep, timeout};

use crate::embedded::config;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn calls_keep_their_rules_on_a_node_and_on_a_client() -> Result<()> {
    for is_remote in [false, true] {
        let directory = tempfile::tempdir()?;
        let node = Node::builder(config(&directory).cluster_name("codes").build()?).start().await?;
        node.state().within(PATIENCE).set("ready", "1").await?;
        let client = quorate::connect(&format!("quorate://{}/codes", node.address())).await?;
        check(if is_remote { client } else { node.state() }, 4_096).await?;
        node.shutdown().await;
    }
    Ok(())
}

pub(crate) async fn check(state: State, key_bytes_max: usize) -> Result<()> {
    let state = state.within(PATIENCE);
    each_call_starts_keeps_or_removes_the_deadline(&state).await?;
    a_transaction_combines_its_writes_of_one_key(&state).await?;
    a_key_has_a_session_or_a_deadline(&state).await?;
    no_call_sees_an_expired_key(&state).await?;
    misuse_is_rejected(&state).await?;

    let longest = "k".repeat(key_bytes_max);
    assert!(state.transaction().set_with_ttl(&longest, "", HOUR).commit().await?.succeeded);
    assert!(state.ttl(&longest).await? > Some(HOUR / 2));
    state.set_with_ttl("code/largest", "1".repeat(1 << 20), HOUR).await?;
    codes(&state, 2).touch("largest").await?;
    assert!(state.ttl("code/largest").await? > Some(HOUR));
    Ok(())
}

/// A collection with a TTL of so many hours, or without one for 0.
fn codes(state: &State, hours: u32) -> Collection<u32> {
    let codes = state.collection("code/");
    if hours == 0 { codes } else { codes.with_ttl(HOUR * hours) }
}

/// The TTL of the key `k` in hours, rounded up; 0 if it is permanent.
async fn hours_left(state: &State) -> Result<u64> {
    assert!(codes(state, 0).get("k").await?.is_some());
    Ok(codes(state, 0).ttl("k").await?.map_or(0, |left| left.as_secs().div_ceil(3_600)))
}

async fn each_call_starts_keeps_or_removes_the_deadline(state: &State) -> Result<()> {
    // The key's TTL before the call if it exists, the collection's TTL, and the key's TTL afterwards.
    let replaces = [(None, 2, 2), (Some(0), 2, 2), (Some(1), 2, 2), (Some(1), 0, 0)];
    let updates =
        [(None, 2, 2), (Some(0), 2, 0), (Some(1), 2, 1), (Some(1), 0, 1), (Some(0), 0, 0)];
    let creates = [(None, 2, 2), (None, 0, 0)];
    let persists = [(Some(0), 2, 0), (Some(1), 2, 0), (Some(1), 0, 0)];
    for (call, rows) in [
        ("set", &replaces[..]),
        ("tx.set", &replaces),
        ("touch", &[(Some(0), 2, 0), (Some(1), 2, 2), (Some(3), 2, 2)]),
        ("persist", &persists),
        ("tx.persist", &persists),
        ("create", &creates),
        ("tx.create", &creates),
        ("update_or_default", &updates),
        ("tx.update_or_default", &updates),
        ("update", &updates[1..]),
        ("compare_and_swap", &updates[3..]),
    ] {
        for (before, handle, after) in rows.iter().copied() {
            codes(state, 0).delete("k").await?;
            if let Some(hours) = before {
                codes(state, hours).set("k", &1).await?;
            }
            make_call(call, state, &codes(state, handle)).await?;
            assert_eq!(hours_left(state).await?, after, "{call} with {handle} h on {before:?}");
        }
    }
    Ok(())
}

async fn make_call(call: &str, state: &State, codes: &Collection<u32>) -> Result<(), Error> {
    match call {
        "set" => codes.set("k", &2).await,
        "create" => codes.create("k", &2).await,
        "touch" => codes.touch("k").await,
        "persist" => codes.persist("k").await,
        "update" => codes.update("k", |uses| *uses += 1).await.map(drop),
        "update_or_default" => codes.update_or_default("k", |uses| *uses += 1).await.map(drop),
        "compare_and_swap" => {
            assert!(
                state.compare_and_swap("code/k", Some("1".into()), Some("2".into())).await?.swapped
            );
            Ok(())
        }
        _ => in_transaction(state, &[(call, codes.clone())]).await,
    }
}

async fn in_transaction(state: &State, calls: &[(&str, Collection<u32>)]) -> Result<(), Error> {
    let committed = state.transact(async |tx| {
        for (call, codes) in calls {
            match *call {
                "tx.set" => tx.set(codes, "k", &2).await?,
                "tx.create" => tx.create(codes, "k", &2).await?,
                "tx.persist" => tx.persist(codes, "k").await?,
                "tx.delete" => _ = tx.delete(codes, "k").await?,
                "tx.update_or_default" => {
                    _ = tx.update_or_default(codes, "k", |uses| *uses += 1).await?;
                }
                other => panic!("{other}"),
            }
        }
        Ok(())
    });
    committed.await
}

async fn a_transaction_combines_its_writes_of_one_key(state: &State) -> Result<()> {
    let update = "tx.update_or_default";
    for (calls, after) in [
        ([("tx.set", 2), (update, 3)], 2),
        ([("tx.set", 0), (update, 3)], 0),
        ([("tx.delete", 2), (update, 3)], 3),
        ([(update, 2), (update, 0)], 1),
        ([(update, 2), ("tx.set", 0)], 0),
        ([(update, 2), ("tx.persist", 2)], 0),
        ([("tx.persist", 2), (update, 0)], 0),
        ([("tx.persist", 2), (update, 2)], 0),
    ] {
        codes(state, 1).set("k", &1).await?;
        in_transaction(state, &calls.map(|(call, hours)| (call, codes(state, hours)))).await?;
        assert_eq!(hours_left(state).await?, after, "{calls:?}");
    }
    Ok(())
}

async fn a_key_has_a_session_or_a_deadline(state: &State) -> Result<()> {
    let session = state.session(HOUR).await?;
    codes(state, 1).set("k", &1).await?;
    let _entry = session.keep("code/k", "1").await?;
    assert_eq!(hours_left(state).await?, 0);
    codes(state, 2).set("k", &1).await?;
    session.close().await?;
    assert_eq!(hours_left(state).await?, 2);
    Ok(())
}

/// Each call comes just after the deadline, and so nearly always before a sweep.
async fn no_call_sees_an_expired_key(state: &State) -> Result<()> {
    let ttl = Duration::from_millis(1);
    let codes = state.collection::<u32>("brief/").with_ttl(ttl);
    let mut events = codes.watch();
    assert_eq!(events.next().await.transpose()?, Some(Event::Reset([].into())));
    let is_not_found = |error: Error| error.kind() == ErrorKind::NotFound;
    for call in
        ["get", "lease", "list", "ttl", "delete", "touch", "persist", "update", "none", "create"]
    {
        codes.set("k", &1).await?;
        sleep(2 * ttl).await;
        let is_absent = match call {
            "get" => codes.get("k").await?.is_none(),
            "lease" => state.get_by_lease("brief/k").await?.is_none(),
            "list" => codes.list().await?.is_empty(),
            "ttl" => codes.ttl("k").await?.is_none(),
            "delete" => !codes.delete("k").await?,
            "touch" => codes.touch("k").await.is_err_and(is_not_found),
            "persist" => codes.persist("k").await.is_err_and(is_not_found),
            "update" => codes.update("k", |_| ()).await.is_err_and(is_not_found),
            "create" => codes.create("k", &2).await.is_ok(),
            _ => true,
        };
        assert!(is_absent, "{call}");
        for expected in [Event::Set("k".to_owned(), 1), Event::Delete("k".to_owned())] {
            assert_eq!(
                timeout(PATIENCE, events.next()).await?.transpose()?,
                Some(expected),
                "{call}"
            );
        }
    }
    Ok(())
}

async fn misuse_is_rejected(state: &State) -> Result<()> {
    let is_rejected = |result: Result<(), Error>, advice| {
        result.is_err_and(|error| {
            error.kind() == ErrorKind::Rejected && error.to_string().contains(advice)
        })
    };
    codes(state, 1).set("k", &1).await?;
    assert!(is_rejected(codes(state, 0).touch("k").await, "`with_ttl`"));
    for ttl in [Duration::ZERO, Duration::from_micros(999), HOUR * 24 * 3_654, Duration::MAX] {
        for call in ["set", "create", "update", "touch", "tx.set"] {
            let result = make_call(call, state, &codes(state, 0).with_ttl(ttl)).await;
            assert!(is_rejected(result, "between 1 ms and ten years"), "{call} with {ttl:?}");
        }
    }
    assert_eq!(hours_left(state).await?, 1);
    codes(state, 24 * 3_653).set("k", &1).await?;
    assert_eq!(hours_left(state).await?, 24 * 3_653);
    Ok(())
}
