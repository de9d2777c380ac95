//! Locks, transactions and watches of a remote client, with a real node.

use std::task::{Context, Waker};
use std::time::Duration;

use quorate::state::{Op, Reply};
use quorate_client::{
    Client, Failure, FencingToken, Found, LockError, Query, ReadLevel, Rejection, Revision, Watched,
};
use quorate_kv::{ClientCall, ClientRequest, LockOp, LockReply, NodeMessage};

use crate::clocks::without_stalls;
use crate::real_nodes::{client, node};
use crate::retries::connected_pair;
use crate::scripted::{CLUSTER, Node, RawConnection, written};
use crate::{WAIT_MAX, within_limit};

/// No lock expires or is renewed during a test. The tests in `tests/services` cover both, in simulated time.
const TTL: Duration = Duration::from_secs(600);

/// Waits until `is_met` returns `true`.
async fn until(is_met: impl Fn() -> bool) {
    within_limit(async {
        while !is_met() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_is_a_lock_service() {
    let (node, _data_dir) = node(|config| config).await;
    let one = client(&node).await;
    let other = client(&node).await;
    assert_eq!(quorate_lock::check_lock_service_pair(&*one, &*other, "suite").await, Ok(()));
}

#[tokio::test]
async fn a_waiting_client_gets_the_lock_when_its_holder_releases_it() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let lock = client.lock("x", TTL).await.expect("it is free");
    let refused = client.within(Duration::ZERO).lock("x", TTL).await;
    assert!(
        refused
            .as_ref()
            .is_err_and(|error| matches!(error.lock_error(), Some(LockError::Held { .. }))),
        "{refused:?}"
    );
    assert_eq!(client.acquire_lock("x", TTL, Duration::ZERO).await.unwrap(), None);
    let waiting = client.clone();
    let first = lock.token();
    let waiting = tokio::spawn(async move { waiting.lock("x", TTL).await });
    // The waiter has its place in the queue.
    until(|| node.stats().locks.waiters > 0).await;
    lock.release().await.expect("released");
    let second = waiting.await.expect("no panic").expect("its turn came");
    assert!(second.token() > first);
    // A caller that gives up leaves no lock behind.
    let gone = client.lock("x", TTL);
    assert!(tokio::time::timeout(Duration::from_millis(50), gone).await.is_err());
    drop(second);
    drop(within_limit(client.lock("x", TTL)).await.expect("the abandoned call gave the lock back"));
}

#[test]
fn the_turn_of_a_client_that_died_is_not_extended() {
    let runtime = || tokio::runtime::Runtime::new().expect("a runtime");
    let main = runtime();
    let dying = runtime();
    let (node, _data_dir) = main.block_on(node(|config| config));
    let client = main.block_on(client(&node));
    let held = main.block_on(client.lock("x", TTL)).expect("it is free");
    let address = node.address().to_string();
    dying.spawn(async move {
        let client = Client::connect([address]).await.expect("the node accepts the client");
        client.within(WAIT_MAX).lock("x", WAIT_MAX * 60).await
    });
    main.block_on(until(|| node.stats().locks.waiters == 1));
    dying.shutdown_background();
    main.block_on(until(|| node.stats().transport.clients == 1));
    main.block_on(held.release()).expect("released");
    main.block_on(async {
        // A call that still waited at the node would extend the lock meanwhile.
        for _ in 0..100 {
            client.set("k", "v").await.expect("a write");
        }
        let query = Query::Locks { prefix: "x".into(), after: None };
        let found = client.read(query, ReadLevel::Linearizable).await;
        let Ok(Found::Locks { locks, .. }) = found else { panic!("{found:?}") };
        let claim = Duration::from_secs(10).as_millis() as u64;
        assert!(locks.iter().all(|lock| lock.expires_in_ms <= claim), "{locks:?}");
    });
}

#[tokio::test]
async fn a_lock_that_was_tried_without_waiting_is_used_and_released() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await.within(Duration::ZERO);
    let lock = client.lock("x", TTL).await.expect("it is free");
    lock.state().set("k", "v").await.expect("the lock is held");
    lock.release().await.expect("released");
    let job = tokio::spawn(client.job("count").try_run(|lock| async move {
        lock.lost().await;
        Ok(())
    }));
    until(|| node.stats().locks.held > 0).await;
    job.abort();
}

#[tokio::test]
async fn each_call_of_a_client_holds_the_lock_for_its_own_time_to_live() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await.owner("job-7");
    let id = client.acquire_lock("x", TTL, TTL).await.expect("an answer").expect("it is free");
    let lock = client.lock("x", TTL * 10).await.expect("its owner has it");
    assert_eq!(lock.token(), id);
    let left = lock.until().duration_since(tokio::time::Instant::now());
    assert!(left > TTL * 5, "{left:?}");
    client.release_lock("x", id).await.expect("released");
    lock.state().set("k", "held").await.expect("the guard still holds the lock");
    lock.release().await.expect("released");
    assert_eq!(node.stats().locks.held, 0);
}

#[tokio::test]
async fn clients_that_died_leave_the_queue_of_a_lock_soon() {
    let (node, _data_dir) = node(|config| config).await;
    let holder = client(&node).await.lock("x", TTL).await.expect("it is free");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let address = node.address().to_string();
    runtime.spawn(async move {
        let dead = Client::connect([address]).await.expect("it is accepted").within(WAIT_MAX);
        let _ = tokio::join!(dead.lock("x", TTL), dead.acquire_lock("x", TTL, WAIT_MAX));
    });
    until(|| node.stats().locks.waiters >= 2).await;
    // Ends the tasks of the client, and with them its connection.
    runtime.shutdown_background();
    until(|| node.stats().locks.waiters == 0).await;
    holder.release().await.expect("released");
}

#[tokio::test]
async fn a_cancelled_call_leaves_its_lock_to_the_next_call_of_its_owner() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let holder = client.lock("x", TTL).await.expect("it is free");
    let owner = client.owner("job-7");
    let first = owner.acquire_lock("x", TTL * 5, WAIT_MAX);
    assert!(tokio::time::timeout(Duration::from_millis(300), first).await.is_err());
    let next = tokio::spawn(async move { owner.acquire_lock("x", TTL * 5, WAIT_MAX).await });
    until(|| node.stats().locks.waiters > 0).await;
    holder.release().await.expect("released");
    assert!(next.await.expect("no panic").expect("an answer").is_some());
    assert_eq!(
        client.acquire_lock("x", TTL, Duration::from_millis(600)).await.unwrap(),
        None,
        "it is held"
    );
}

#[tokio::test]
async fn a_lock_that_its_caller_does_not_receive_is_given_back() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let mut lock = Box::pin(client.lock("x", Duration::from_secs(60 * 60)));
    // Exactly one poll: even a timeout of zero lasts until the next tick, and the node may answer before that.
    assert!(lock.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    until(|| node.stats().locks.held > 0).await;
    // By this answer, the client has that of its lock.
    client.get("k").await.expect("an answer");
    drop(lock);
    until(|| node.stats().locks.held == 0).await;
}

/// Receives a command on a lock, responds with `reply`, and returns the command.
async fn reply(connection: &mut RawConnection, reply: LockReply) -> LockOp {
    let (number, call) = connection.next_call().await.expect("a call");
    connection.answer(number, written(Reply::Lock(reply))).await;
    match call {
        ClientCall::Write { command: quorate::parts::Command { op: Op::Lock(op), .. }, .. } => op,
        other => panic!("a command on a lock was expected: {other:?}"),
    }
}

/// A partitioned node releases the call that the client has left there, so the client must not rely on it.
#[test]
fn a_client_that_leaves_a_node_ends_its_wait_there_and_continues_under_a_new_number() {
    without_stalls(async {
        let node = Node::listen().await;
        let ticket = FencingToken(5);
        let (client, mut partitioned) = connected_pair(&node).await;
        let locking = tokio::spawn(async move { client.lock("x", TTL * 10).await });
        let first = reply(&mut partitioned, LockReply::Acquired { ticket, holds: false }).await;
        let LockOp::AcquireCall { owner, call, .. } = first else { panic!("{first:?}") };
        let wait = partitioned.receive().await;
        assert!(matches!(wait, Some(ClientRequest::AwaitTurn { call: own, .. }) if own == call));
        assert_eq!(partitioned.receive().await, Some(ClientRequest::Ping));
        partitioned.send(&NodeMessage::Pong { serves: false }).await;
        let mut other = node.welcome(CLUSTER).await;
        let second = reply(&mut other, LockReply::Acquired { ticket, holds: true }).await;
        let LockOp::AcquireCall { owner: same, call: new, .. } = second else {
            panic!("{second:?}")
        };
        assert!(same == owner && new != call);
        let release = reply(&mut other, LockReply::Released { released: true }).await;
        assert_eq!(release, LockOp::ReleaseCall { name: "x".into(), ticket, call });
        let _lock = within_limit(locking).await.expect("no panic").expect("the lock is held");
        while partitioned.receive::<ClientRequest>().await.is_some() {}
    });
}

#[tokio::test]
async fn the_longest_timeout_is_no_error() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await.within(Duration::MAX);
    let remote = client.lock("x", TTL).await.expect("it is free");
    let local = node.state().within(Duration::MAX);
    let (local, released) = tokio::join!(local.lock("x", TTL), remote.release());
    drop(local.expect("its turn comes"));
    released.expect("released");
}

/// A loop that also serves other events cancels `next` at each of them.
#[test]
fn a_watch_that_is_cancelled_again_and_again_sends_one_request() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut connection) = connected_pair(&node).await;
        let mut watch = client.changes("k", Revision(1));
        for _ in 0..100 {
            assert!(tokio::time::timeout(Duration::ZERO, watch.next()).await.is_err());
        }
        let (number, _) = connection.next_call().await.expect("the request of the watch");
        drop(watch);
        let mut next = connection.receive().await;
        while next == Some(ClientRequest::Ping) {
            next = connection.receive().await;
        }
        assert_eq!(next, Some(ClientRequest::Cancel { number }));
        tokio::spawn(async move { client.get("k").await });
        let (_, call) = connection.next_call().await.expect("the read");
        assert!(matches!(call, ClientCall::Read { .. }), "a second request of the watch: {call:?}");
    });
}

#[tokio::test]
async fn writes_of_a_client_that_lost_its_lock_are_refused() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let lock = client.lock("x", TTL).await.expect("it is free");
    let state = lock.state();
    state.set("k", "held").await.expect("the lock is held");
    assert!(
        state
            .transaction()
            .expect("k", "held")
            .set("k", "2")
            .commit()
            .await
            .expect("an answer")
            .succeeded
    );
    node.state().release_lock("x", lock.token()).await.expect("released");
    let lost = Some(&Failure::Rejected(Rejection::LockLost));
    assert_eq!(state.set("k", "lost").await.unwrap_err().failure(), lost);
    assert_eq!(state.transaction().set("k", "lost").commit().await.unwrap_err().failure(), lost);
    let done = client.exclusively("x", |lock| async move { lock.state().delete("k").await }).await;
    assert!(done.unwrap().unwrap());
}

#[tokio::test]
async fn a_watch_continues_after_the_last_change_that_it_returned_not_after_its_batch() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let first = client.set("k0", "v").await.expect("written").mod_revision.expect("applied");
    for key in ["k1", "k2", "k3"] {
        client.set(key, "v").await.expect("written");
    }
    let mut seen = quorate::state::Seen::from(first);
    for key in ["k1", "k2", "k3"] {
        let mut watch = client.changes("k", seen);
        let change = within_limit(watch.next()).await.expect("it is open").expect("a change");
        assert!(matches!(&change, Watched::Changed(it) if it.key == key), "{change:?}");
        seen = watch.seen();
    }
}

#[tokio::test]
async fn a_client_watches_keys() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let mut watch = client.changes("config/", client.seen());
    for (key, value) in [("config/a", "1"), ("other", "1"), ("config/b", "2")] {
        client.set(key, value).await.expect("a write");
    }
    for expected in ["config/a", "config/b"] {
        let change = within_limit(watch.next()).await.expect("it is open").expect("a change");
        let Watched::Changed(change) = change else { panic!("{change:?}") };
        assert_eq!(change.key, expected);
    }
    let waiting = tokio::spawn(async move { watch.next().await });
    client.delete("config/a").await.expect("a write");
    let change =
        within_limit(waiting).await.expect("no panic").expect("it is open").expect("a change");
    assert!(matches!(change, Watched::Changed(change) if change.value.is_none()));
}
