//! Locks, transactions and watches of a remote client, with a real node.

use std::time::Duration;

use quorate::{Answer, ClientCall, ClientMessage, LockInfo, NodeMessage, WaitCall};
use quorate_client::{
    Client, Failure, FencingToken, Found, LockError, Query, ReadLevel, Rejection, Revision,
    Watched, WriteError,
};

use crate::real_nodes::{client, node};
use crate::retries::connected_pair;
use crate::scripted::{CLUSTER, Node};
use crate::{WAIT_MAX, within_limit};

/// No machine stands still for this long.
const TTL: Duration = Duration::from_secs(6);

#[tokio::test]
async fn a_client_is_a_lock_service() {
    let (node, _data_dir) = node(|config| config).await;
    let (one, other) = (client(&node).await, client(&node).await);
    assert_eq!(quorate_lock::check_lock_service_pair(&one, &other, "suite").await, Ok(()));
}

#[tokio::test]
async fn a_waiting_client_gets_the_lock_when_its_holder_releases_it() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let lock = client.lock("x", TTL).await.expect("it is free");
    let refused = client.clone().within(Duration::ZERO).lock("x", TTL).await;
    assert!(matches!(refused, Err(LockError::Held { .. })), "{refused:?}");
    assert_eq!(client.acquire_lock("x", TTL, Duration::ZERO).await, Ok(None));
    let (waiting, first) = (client.clone(), lock.token());
    let waiting = tokio::spawn(async move { waiting.lock("x", TTL).await });
    // The waiter has its place in the queue.
    within_limit(async {
        while node.lock_stats().waiters == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    lock.release().await.expect("released");
    let second = waiting.await.expect("no panic").expect("its turn came");
    assert!(second.token() > first);
    // A caller that gives up leaves no lock behind.
    let gone = client.lock("x", TTL);
    assert!(tokio::time::timeout(Duration::from_millis(50), gone).await.is_err());
    drop(second);
    within_limit(client.lock("x", TTL)).await.expect("the abandoned call gave the lock back");
}

#[test]
fn the_turn_of_a_client_that_died_is_not_extended() {
    let runtime = || tokio::runtime::Runtime::new().expect("a runtime");
    let (main, dying) = (runtime(), runtime());
    let (node, _data_dir) = main.block_on(node(|config| config));
    let client = main.block_on(client(&node));
    let held = main.block_on(client.lock("x", TTL)).expect("it is free");
    let address = node.address().to_string();
    dying.spawn(async move {
        let client = Client::connect([address]).await.expect("the node accepts the client");
        client.within(WAIT_MAX).lock("x", WAIT_MAX * 60).await
    });
    let until = |is_met: &dyn Fn() -> bool| {
        main.block_on(within_limit(async {
            while !is_met() {
                tokio::task::yield_now().await;
            }
        }));
    };
    until(&|| node.lock_stats().waiters == 1);
    dying.shutdown_background();
    until(&|| node.transport_stats().clients == 1);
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
async fn a_lock_that_was_tried_without_waiting_is_extended_and_released() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await.within(Duration::ZERO);
    let lock = client.lock("x", TTL).await.expect("it is free");
    lock.state().set("k", "v").await.expect("the lock is held");
    let first = lock.until();
    within_limit(async {
        while lock.until() < first + TTL / 4 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    lock.release().await.expect("released");
    let job = tokio::spawn(client.job("count").run(|lock| async move { lock.lost().await }));
    within_limit(async {
        while node.lock_stats().held == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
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
    assert_eq!(node.lock_stats().held, 0);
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
    within_limit(async {
        while node.lock_stats().waiters < 2 {
            tokio::task::yield_now().await;
        }
        // Ends the tasks of the client, and with them its connection.
        runtime.shutdown_background();
        while node.lock_stats().waiters > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    holder.release().await.expect("released");
}

#[tokio::test]
async fn a_cancelled_call_leaves_its_lock_to_the_next_call_of_its_owner() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let holder = client.lock("x", TTL).await.expect("it is free");
    let owner = client.clone().owner("job-7");
    let first = owner.acquire_lock("x", TTL * 5, WAIT_MAX);
    assert!(tokio::time::timeout(TTL / 20, first).await.is_err());
    let next = tokio::spawn(async move { owner.acquire_lock("x", TTL * 5, WAIT_MAX).await });
    within_limit(async {
        while node.lock_stats().waiters == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    holder.release().await.expect("released");
    assert!(next.await.expect("no panic").expect("an answer").is_some());
    assert_eq!(client.acquire_lock("x", TTL, TTL / 10).await, Ok(None), "it is held");
}

#[tokio::test]
async fn a_lock_that_its_caller_does_not_receive_is_given_back() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let mut lock = Box::pin(client.lock("x", Duration::from_secs(60 * 60)));
    assert!(tokio::time::timeout(Duration::ZERO, &mut lock).await.is_err());
    within_limit(async {
        while node.lock_stats().held == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    // By this answer, the client has that of its lock.
    client.get("k").await.expect("an answer");
    drop(lock);
    within_limit(async {
        while node.lock_stats().held > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// A node that was cut off must not take the lock after the client has left the node.
#[tokio::test]
async fn a_client_that_leaves_a_node_ends_its_wait_there() {
    let node = Node::listen().await;
    let (client, mut cut_off) = connected_pair(&node).await;
    let locking = tokio::spawn(async move { client.lock("x", TTL * 10).await });
    let (_, first) = cut_off.next_call().await.expect("a call");
    let ClientCall::Wait(WaitCall::LockCall { call: number, .. }) = first else {
        panic!("a call for a lock was expected: {first:?}")
    };
    assert_eq!(cut_off.receive().await, Some(ClientMessage::Ping));
    cut_off.send(&NodeMessage::Pong { serves: false }).await;
    let mut other = node.welcome(CLUSTER).await;
    let (second, _) = other.next_call().await.expect("the next try");
    let found = Found::LockCall { ticket: FencingToken(5), call: number + 1 };
    other.answer(second, Answer::Found { found, revision: Revision(1) }).await;
    within_limit(locking).await.expect("no panic").expect("the lock is held");
    let closed =
        within_limit(async { while cut_off.receive::<ClientMessage>().await.is_some() {} });
    closed.await;
}

/// Nodes of an older release also give an owner a lock that lasts for less than it asks for.
#[tokio::test]
async fn a_client_asks_an_earlier_release_how_long_its_lock_lasts() {
    let node = Node::listen().await;
    let (client, mut connection) = connected_pair(&node).await;
    let client = client.owner("job-7");
    let locking = tokio::spawn(async move { client.lock("x", WAIT_MAX * 60).await });
    let ticket = FencingToken(3);
    let (name, owner) = ("x".into(), "job-7".into());
    let lock = LockInfo { name, owner, ticket, expires_in_ms: 60_000, waiters: 0 };
    for found in [Found::Lock(Ok(ticket)), Found::Locks { locks: vec![lock], more: false }] {
        let (number, _) = connection.next_call().await.expect("a call");
        connection.answer(number, Answer::Found { found, revision: Revision(1) }).await;
    }
    let lock = within_limit(locking).await.expect("no panic").expect("the lock is held");
    let left = lock.until().duration_since(tokio::time::Instant::now());
    assert!(left < Duration::from_secs(60), "{left:?}");
}

#[tokio::test]
async fn writes_of_a_client_that_lost_its_lock_are_refused() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let lock = client.lock("x", TTL).await.expect("it is free");
    let state = lock.state();
    state.set("k", "held").await.expect("the lock is held");
    assert!(state.transaction().expect("k", "held").set("k", "2").run().await.expect("an answer"));
    node.state().release_lock("x", lock.token()).await.expect("released");
    let lost = Err(WriteError::Failed(Failure::Rejected(Rejection::LockLost)));
    assert_eq!(state.set("k", "lost").await.map(drop), lost);
    assert_eq!(state.transaction().set("k", "lost").run().await.map(drop), lost);
    within_limit(lock.lost()).await;
    let done = client.exclusively("x", |lock| async move { lock.state().delete("k").await }).await;
    assert_eq!(done, Ok(Ok(true)));
}

#[tokio::test]
async fn a_client_watches_keys() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let mut watch = client.watch("config/").await.expect("a watch");
    for (key, value) in [("config/a", "1"), ("other", "1"), ("config/b", "2")] {
        client.set(key, value).await.expect("a write");
    }
    for expected in ["config/a", "config/b"] {
        let change = within_limit(watch.next()).await.expect("a change");
        let Watched::Changed(change) = change else { panic!("{change:?}") };
        assert_eq!(change.key, expected);
    }
    let waiting = tokio::spawn(async move { watch.next().await });
    client.delete("config/a").await.expect("a write");
    let change = within_limit(waiting).await.expect("no panic").expect("a change");
    assert!(matches!(change, Watched::Changed(change) if change.value.is_none()));
}
