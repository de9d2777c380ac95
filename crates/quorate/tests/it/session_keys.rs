//! Keys that end with their session.

use std::time::Duration;

use quorate::Watched;

use crate::locks::start;

const TTL: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kept_key_outlives_its_time_to_live_and_ends_with_its_session() {
    let (_node, state) = start().await;
    let session = state.session(TTL).await.expect("a session");
    let entry = session.keep("service/1", "here").await.expect("it is written");
    let other = session.keep("service/2", "there").await.expect("it is written");
    state.set("service/2", "for ever").await.expect("a plain write");
    drop(other);
    let mut watch = state.watch("service/").await.expect("a watch");
    // The session is renewed meanwhile, although nothing uses it.
    let changed = tokio::time::timeout(2 * TTL, watch.next()).await;
    assert!(changed.is_err(), "{changed:?}");

    session.close().await.expect("it is closed");
    let Some(Watched::Changed(end)) = watch.next().await else { panic!("a change") };
    assert_eq!((end.key, end.value), ("service/1".into(), None));
    entry.lost().await;
    assert_eq!(state.get("service/2").await.expect("a read").expect("it stays").value, "for ever");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_ends_soon_after_nothing_needs_its_session() {
    let (_node, state) = start().await;
    let session = state.session(TTL).await.expect("a session");
    let entry = session.keep("service/1", "here").await.expect("it is written");
    drop(session);
    let mut watch = state.watch("service/").await.expect("a watch");
    let changed = tokio::time::timeout(2 * TTL, watch.next()).await;
    assert!(changed.is_err(), "its entry still exists: {changed:?}");
    drop(entry);
    let Some(Watched::Changed(end)) = watch.next().await else { panic!("a change") };
    assert_eq!((end.key, end.value), ("service/1".into(), None));
}
