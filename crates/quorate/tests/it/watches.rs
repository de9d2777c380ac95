//! Watches of a running node.

use std::time::Duration;

use quorate::parts::Command;
use quorate::state::{Changes, KeyChange, Op, Revision, Watched};
use quorate::{ErrorKind, State};

use crate::common::{local, started_in_memory};
use crate::locks::start;

async fn next(watch: &mut Changes) -> (String, Option<String>) {
    let Some(Ok(Watched::Changed(KeyChange { key, value, .. }))) = watch.next().await else {
        panic!("a change was expected")
    };
    let text = |bytes: bytes::Bytes| String::from_utf8(bytes.into()).expect("text");
    (text(key), value.map(text))
}

async fn set(state: &State, key: &str, value: &str) {
    state.set(key.to_owned(), value.to_owned()).await.expect("a write");
}

#[tokio::test]
async fn a_watch_on_a_witness_fails_instead_of_staying_silent() {
    // The seed is a port of this test that never responds.
    let seed = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let config = local("w").seeds([seed.local_addr().expect("it is bound").to_string()]);
    let config =
        config.enable_state().flag("cluster.witness", "true").build().expect("it is valid");
    let node = started_in_memory(config).await;
    let mut watch = node.state().changes("config/", Revision::ZERO);
    let next = tokio::time::timeout(Duration::from_secs(60), watch.next()).await;
    assert!(matches!(&next, Ok(Some(Err(it))) if it.kind() == ErrorKind::Rejected), "{next:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_reports_each_change_once_and_in_order() {
    let (node, state) = start().await;
    set(&state, "config/a", "before").await;
    let mut watch = state.changes("config/", state.seen());
    set(&state, "config/a", "1").await;
    set(&state, "other", "1").await;
    let txn = state.transaction().set("config/b", "2").delete("other").delete("config/a");
    assert!(txn.commit().await.expect("a transaction").succeeded);
    // Neither changes a key.
    assert!(!state.delete("config/a").await.expect("an answer"));
    let absent = state.compare_and_swap("config/a", None, None).await.expect("an answer");
    assert!(absent.swapped);
    drop(
        state
            .compare_and_swap("config/b", Some("2".into()), Some("3".into()))
            .await
            .expect("a swap"),
    );
    assert_eq!(next(&mut watch).await, ("config/a".into(), Some("1".into())));
    assert_eq!(next(&mut watch).await, ("config/b".into(), Some("2".into())));
    assert_eq!(next(&mut watch).await, ("config/a".into(), None));
    assert_eq!(next(&mut watch).await, ("config/b".into(), Some("3".into())));
    node.stop();
    assert!(watch.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_from_a_listing_misses_no_change() {
    let (_node, state) = start().await;
    // Two pages, because a page has at most 1,000 keys.
    for number in 0..1_100 {
        set(&state, &format!("k/{number:04}"), "1").await;
    }
    let writer = state.clone();
    let writing = tokio::spawn(async move {
        for value in 2..300 {
            set(&writer, "k/0000", &value.to_string()).await;
        }
    });
    let number = |value: &[u8]| std::str::from_utf8(value).unwrap().parse::<u32>().unwrap();
    let mut read = Vec::new();
    while !writing.is_finished() {
        let listing = state.list("k/").await.expect("a listing");
        assert_eq!(listing.items.len(), 1_100);
        let watch = state.changes("k/0000", listing.revision);
        read.push((number(&listing.items[0].1.value), watch));
    }
    for (mut last, mut watch) in read {
        while last < 299 {
            let (_, value) = next(&mut watch).await;
            let value = number(value.expect("a value").as_bytes());
            assert!(value <= last + 1, "a change between {last} and {value} is missing");
            last = last.max(value);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_reports_the_keys_that_end_with_their_session() {
    let (_node, state) = start().await;
    let ttl = Duration::from_secs(600);
    let closed = state.session(ttl).await.unwrap();
    let open = state.session(ttl).await.unwrap();
    let mut watch = state.changes("service/", state.seen());
    for (session, key) in [(&closed, "a"), (&closed, "b"), (&open, "c")] {
        let key = format!("service/{key}").into();
        let op = Op::Keep { session: session.id(), key, value: "here".into() };
        state.write(Command { tag: None, op }).await.expect("a write");
    }
    let op = Op::CloseSession { session: closed.id() };
    state.write(Command { tag: None, op }).await.expect("an answer");
    for (key, is_there) in [("a", true), ("b", true), ("c", true), ("a", false), ("b", false)] {
        let value = is_there.then(|| "here".to_owned());
        assert_eq!(next(&mut watch).await, (format!("service/{key}"), value));
    }
    assert!(state.get("service/c").await.expect("a read").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_reader_gets_an_explicit_gap() {
    let (_node, state) = start().await;
    let mut watch = state.changes("", state.seen());
    let from = state.seen();
    let mut writes = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let state = state.clone();
        writes.spawn(async move {
            for _ in 0..300 {
                // With its key and 128 bytes, this is a 4,096th of the 16 MiB that a node keeps.
                state.set("k", vec![0; 3_967]).await.expect("a write");
            }
        });
    }
    writes.join_all().await;
    let last = state.seen();
    assert_eq!(last, Revision(from.0 + 4_800));
    let to = Revision(last.0 - 4_096);
    assert_eq!(watch.next().await.and_then(Result::ok), Some(Watched::Gap { from, to }));
    for revision in to.0 + 1..=last.0 {
        let Some(Ok(Watched::Changed(change))) = watch.next().await else { panic!("a change") };
        assert_eq!(change.revision.0, revision);
    }
    // A reader that continues at another node begins after the last change that it has seen.
    let mut again = state.changes("", Revision(last.0 - 1));
    let Some(Ok(Watched::Changed(change))) = again.next().await else { panic!("a change") };
    assert_eq!(change.revision, last);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_from_a_revision_of_an_earlier_cluster_reports_a_gap() {
    let (_node, state) = start().await;
    let newest = state.seen();
    let mut watch = state.changes("", Revision(newest.0 + 1_000));
    let gap = Watched::Gap { from: Revision(newest.0 + 1_000), to: newest };
    assert_eq!(watch.next().await.and_then(Result::ok), Some(gap));
    set(&state, "k", "after").await;
    assert_eq!(next(&mut watch).await, ("k".into(), Some("after".into())));
}
