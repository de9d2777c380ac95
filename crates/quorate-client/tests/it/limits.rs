//! The limits on the work that a client can cause in a node.

use std::time::Duration;

use quorate::errors::{Failure, Rejection};
use quorate::internal::cluster_advice;
use quorate::parts::{Command, Found, LockService, Query, ReadLevel};
use quorate::state::{ConsistencyLevel, Expected, Op, Reply, Revision};
use quorate_core::{ClusterTime, LogId};
use quorate_dist_state::internal::{Backend, QueuePlace};
use quorate_kv::{Answer, ClientCall, ClientRequest, NodeMessage, WaitCall};

use crate::real_nodes::{client, node};
use crate::scripted::connect_raw;
use crate::within_limit;

const fn ask(number: u64, call: ClientCall) -> ClientRequest {
    ClientRequest::Ask { number, wait_ms: 60_000, call }
}

#[tokio::test]
async fn a6_too_many_requests_are_answered_with_overloaded() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    client.set("k", "v").await.expect("written");
    let mut connection = connect_raw(node.address()).await;
    // These calls wait forever. A node accepts 1,024 per connection.
    let never = ClientCall::AwaitLevel {
        log_id: LogId::new(u64::MAX, 1 << 40),
        level: ConsistencyLevel::Quorum,
    };
    for number in 0..1_025 {
        connection.send(&ask(number, never.clone())).await;
    }
    let overloaded = Answer::Failed(Failure::Overloaded);
    let told = NodeMessage::Answer { number: 1_024, answer: overloaded };
    assert_eq!(connection.receive().await, Some(told));
    client.get("k").await.expect("other clients are served");
    drop(connection);
    node.shutdown().await;
}

#[tokio::test]
async fn a6_watches_leave_room_for_other_calls() {
    let (node, _data_dir) = node(|config| config).await;
    client(&node).await.set("k", "v").await.expect("written");
    let mut connection = connect_raw(node.address()).await;
    for number in 0..=768 {
        let watch = WaitCall::Watch { prefix: "other".into(), seen: Revision(1).into() };
        connection.send(&ask(number, ClientCall::Wait(watch))).await;
    }
    let overloaded = Answer::Failed(Failure::Overloaded);
    let told = NodeMessage::Answer { number: 768, answer: overloaded };
    assert_eq!(connection.receive().await, Some(told));
    let read = ClientCall::Read { query: Query::Revision, level: ReadLevel::Linearizable };
    connection.send(&ask(1_000, read)).await;
    let found = Answer::Found { found: Found::Revision, revision: Revision(1) };
    let told = NodeMessage::Answer { number: 1_000, answer: found };
    assert_eq!(connection.receive().await, Some(told));
    node.shutdown().await;
}

#[tokio::test]
async fn a7_invalid_bytes_cost_one_connection_and_are_counted() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let bodies: [&[u8]; 5] = [&[], &[9], &[0, 1, 1, 0], &[1, 1], &[0xff; 4_000]];
    for body in bodies {
        let mut connection = connect_raw(node.address()).await;
        connection.send_raw(body).await;
        assert_eq!(connection.receive::<NodeMessage>().await, None, "{body:?}");
    }
    assert_eq!(node.stats().transport.rejected_frames.get("bad_body"), Some(&5));
    client.set("k", "v").await.expect("the node still serves clients");
    assert_eq!(node.stats().transport.clients, 1);
    node.shutdown().await;
}

#[tokio::test]
async fn a9_operations_reserved_for_nodes_are_refused() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let session = client.session(Duration::from_secs(60)).await.expect("opened");
    let op = Op::ExpireSessions { sessions: vec![session.id()], at: ClusterTime(u64::MAX) };
    let command = Command { tag: None, op };
    let mut connection = connect_raw(node.address()).await;
    connection.send(&ask(1, ClientCall::Write { command, level: None })).await;
    assert_eq!(connection.receive::<NodeMessage>().await, None);
    assert_eq!(node.stats().transport.rejected_frames.get("client_forbidden"), Some(&1));
    session.keep_alive().await.expect("the session still exists");
    node.shutdown().await;
}

#[tokio::test]
async fn the_answer_to_many_large_compare_and_swaps_fits_a_frame() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let keys = ["a", "b", "c", "d", "e"];
    for key in keys {
        client.set(key, vec![0; 1 << 20]).await.expect("written");
    }
    // Alone, each of them would return the present value.
    let swap = |key: &str| Op::CompareAndSwap {
        key: key.to_owned().into(),
        expected: Expected::Absent,
        new: None,
    };
    let then = keys.map(swap).into();
    let op = Op::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
    let ran = client.write(Command { tag: None, op }).await.expect("it took effect");
    let Reply::Txn { replies, .. } = ran.reply else { panic!("{ran:?}") };
    let is_short = |reply: &Reply| matches!(reply, Reply::Swapped { current: None, .. });
    assert!(replies.len() == keys.len() && replies.iter().all(is_short), "{replies:?}");
    node.shutdown().await;
}

#[tokio::test]
async fn a_client_writes_no_key_of_quorate_itself() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let record = "\0quorate/job/count/last";
    assert!(
        LockService::compare_and_swap(&*client, record, 0, b"1".to_vec()).await.expect("a job")
    );
    let refused = client.delete(record).await;
    let reserved = Some(&Failure::Rejected(Rejection::Reserved));
    assert_eq!(refused.unwrap_err().failure(), reserved);
    assert!(client.transaction().delete(record).commit().await.is_err());
    assert!(client.range("", None, 9).await.expect("an answer").items.is_empty());
    assert!(LockService::get(&*client, record).await.expect("an answer").is_some());
    node.shutdown().await;
}

#[tokio::test]
async fn an_open_client_connection_does_not_delay_shutdown() {
    let (node, _data_dir) = node(|config| config).await;
    let _client = client(&node).await;
    let mut connection = connect_raw(node.address()).await;
    let query = Query::Get { key: "k".into() };
    connection.send(&ask(1, ClientCall::Read { query, level: ReadLevel::Linearizable })).await;
    assert!(connection.receive::<NodeMessage>().await.is_some());
    within_limit(node.shutdown()).await;
    assert_eq!(connection.receive::<NodeMessage>().await, None);
}

#[tokio::test]
async fn the_error_and_the_health_summary_name_the_limit_of_watches() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let mut watches = tokio::task::JoinSet::new();
    for _ in 0..=768 {
        let queue = Backend::of(&client).lock_queue().expect("a client has one").clone();
        let place = QueuePlace {
            name: "quiet".into(),
            ticket: quorate_client::FencingToken(u64::MAX),
            call: 0,
        };
        watches.spawn(async move { queue.turn(&place, Duration::from_secs(600)).await });
    }
    let refused = within_limit(watches.join_next()).await.expect("a wait").expect("no panic");
    assert_eq!(
        refused,
        Err(quorate_client::LockError::Failed(Failure::TooManyWaits { limit: 768 }))
    );
    let advice = cluster_advice(&node.cluster());
    assert!(advice.iter().any(|advice| advice.contains("768 watches")), "{advice:?}");
    drop(watches);
    node.shutdown().await;
}

#[tokio::test]
async fn a_write_that_exceeds_a_frame_is_refused_with_its_size() {
    let (node, _data_dir) = node(|config| config).await;
    let refused = client(&node).await.set("k", vec![0_u8; 5_000_000]).await.unwrap_err();
    let Some(&Failure::Rejected(Rejection::TooLarge { size, .. })) = refused.failure() else {
        panic!("{refused:?}");
    };
    assert!((5_000_000..5_000_100).contains(&size), "{size}");
    node.shutdown().await;
}
