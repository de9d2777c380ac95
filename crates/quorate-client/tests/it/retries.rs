//! Retries of calls, and the final error after several attempts.

use std::error::Error as _;
use std::time::Duration;

use quorate::errors::{Failure, UnknownOutcome};
use quorate::parts::{Found, Query, ReadLevel};
use quorate::state::{Reply, Revision};
use quorate_client::{Client, Command, Op, SessionId};
use quorate_kv::{Answer, ClientCall, ClientRequest, NodeMessage, Tag};

use crate::clocks::without_stalls;
use crate::scripted::{CLUSTER, Node, RawConnection, set, written};
use crate::{WAIT_MAX, within_limit};

pub(crate) async fn connected_pair(node: &Node) -> (Client, RawConnection) {
    let connecting = Client::connect([node.address()]);
    let (client, connection) = tokio::join!(connecting, node.welcome(CLUSTER));
    (client.expect("the node accepts the client").within(WAIT_MAX), connection)
}

fn numbered_write() -> Command {
    let tag = Tag { session: SessionId(3), seq: 1, acked: 0 };
    Command { tag: Some(tag), op: Op::Delete { key: "k".into() } }
}

#[test]
fn a1_a_write_stays_unknown_if_an_earlier_try_may_have_run() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut first) = connected_pair(&node).await;
        let writing = tokio::spawn(async move { client.write(numbered_write()).await });
        let (_, call) = first.next_call().await.expect("a write");
        drop(first);
        let mut second = node.welcome(CLUSTER).await;
        let (number, again) = second.next_call().await.expect("the same write");
        assert_eq!(again, call);
        second.answer(number, Answer::Failed(Failure::Overloaded)).await;
        let ended = within_limit(writing).await.expect("no panic");
        assert_eq!(ended.unwrap_err().unknown_outcome(), Some(&UnknownOutcome::ForwardLost));
    });
}

#[test]
fn a1_a_retried_number_stays_unknown_after_an_unknown_outcome() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut connection) = connected_pair(&node).await;
        let opening = tokio::spawn(async move { client.session(Duration::from_secs(9)).await });
        let (number, _) = connection.next_call().await.expect("a session is asked for");
        let opened = Reply::Session { session: SessionId(3), ttl_ms: 9_000 };
        connection.answer(number, written(opened)).await;
        let session = within_limit(opening).await.expect("no panic").expect("a session");
        let unknown = (None, Some(&UnknownOutcome::Deadline));
        let settled = (Some(&Failure::Overloaded), None);
        for (seq, answer, told) in [
            (1, Answer::Unknown(UnknownOutcome::Deadline), &unknown),
            (1, Answer::Failed(Failure::Overloaded), &unknown),
            (2, Answer::Failed(Failure::Overloaded), &settled),
        ] {
            let answering = async {
                let (number, _) = connection.next_call().await.expect("a write");
                connection.answer(number, answer).await;
            };
            let run = session.run(seq, 0, Op::Delete { key: "k".into() });
            let (ran, ()) = within_limit(async { tokio::join!(run, answering) }).await;
            let error = ran.unwrap_err();
            assert_eq!((error.failure(), error.unknown_outcome()), *told);
        }
    });
}

#[test]
fn a_numbered_write_survives_a_leader_change() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut connection) = connected_pair(&node).await;
        let writing = tokio::spawn(async move { client.write(numbered_write()).await });
        for answer in [Answer::Unknown(UnknownOutcome::ForwardLost), set()] {
            let (number, call) = connection.next_call().await.expect("a write");
            assert!(matches!(call, ClientCall::Write { .. }), "{call:?}");
            connection.answer(number, answer).await;
        }
        assert!(within_limit(writing).await.expect("no panic").is_ok());
    });
}

#[test]
fn a_session_opens_during_a_leader_change() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut connection) = connected_pair(&node).await;
        let opening = tokio::spawn(async move { client.session(Duration::from_secs(9)).await });
        let opened = Reply::Session { session: SessionId(3), ttl_ms: 9_000 };
        for answer in [Answer::Unknown(UnknownOutcome::ForwardLost), written(opened)] {
            let (number, _) = connection.next_call().await.expect("a session is asked for");
            connection.answer(number, answer).await;
        }
        assert!(within_limit(opening).await.expect("no panic").is_ok());
    });
}

#[test]
fn a8_a_numbered_write_leaves_a_node_without_a_leader() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut not_serving) = connected_pair(&node).await;
        let writing = tokio::spawn(async move { client.write(numbered_write()).await });
        tokio::spawn(async move {
            while let Some(heard) = not_serving.receive::<ClientRequest>().await {
                if heard == ClientRequest::Ping {
                    not_serving.send(&NodeMessage::Pong { serves: false }).await;
                }
            }
        });
        let mut working = node.welcome(CLUSTER).await;
        let (number, _) = working.next_call().await.expect("the same write");
        working.answer(number, Answer::Failed(Failure::Overloaded)).await;
        let ended = within_limit(writing).await.expect("no panic");
        // The first node may still run the write.
        assert_eq!(ended.unwrap_err().unknown_outcome(), Some(&UnknownOutcome::ForwardLost));
    });
}

#[test]
fn a2_a_write_without_a_number_is_sent_once() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut first) = connected_pair(&node).await;
        let writer = client.clone();
        let writing = tokio::spawn(async move { writer.set("k", "v").await });
        first.next_call().await.expect("a write");
        drop(first);
        let ended = within_limit(writing).await.expect("no panic");
        assert_eq!(ended.unwrap_err().unknown_outcome(), Some(&UnknownOutcome::ForwardLost));
        // The next call on the connection is not a repeated write.
        let reading = tokio::spawn(async move { client.get("k").await });
        let mut second = node.welcome(CLUSTER).await;
        let (number, call) = second.next_call().await.expect("a read");
        assert!(matches!(call, ClientCall::Read { .. }), "{call:?}");
        let found = Answer::Found { found: Found::Item(None), revision: Revision(0) };
        second.answer(number, found).await;
        assert_eq!(within_limit(reading).await.expect("no panic").unwrap(), None);
    });
}

#[test]
fn a_write_is_sent_to_another_node_if_there_is_no_leader() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut first) = connected_pair(&node).await;
        let writing = tokio::spawn(async move { client.set("k", "v").await });
        let (number, _) = first.next_call().await.expect("a write");
        first.answer(number, Answer::Failed(Failure::NoLeader)).await;
        let mut second = node.welcome(CLUSTER).await;
        let (number, _) = second.next_call().await.expect("the same write");
        second.answer(number, set()).await;
        assert!(within_limit(writing).await.expect("no panic").is_ok());
        assert_eq!(first.next_call().await, None, "a connection without pending calls is closed");
    });
}

#[test]
fn a_call_that_is_no_longer_polled_does_not_keep_others_from_a_new_connection() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, connection) = connected_pair(&node).await;
        drop(connection);
        while client.node().is_some() {
            tokio::task::yield_now().await;
        }
        // As in a stream whose consumer is busy.
        let mut parked = Box::pin(client.get("parked"));
        poll_once(&mut parked).await;
        let mut writing = Box::pin(client.set("k", "v"));
        poll_once(&mut writing).await;

        let respond = async {
            let mut connection = node.welcome(CLUSTER).await;
            let (number, _) = connection.next_call().await.expect("a call");
            connection.answer(number, set()).await;
            connection
        };
        let (written, _connection) = tokio::join!(writing, respond);
        written.expect("the node has responded");
    });
}

async fn poll_once(call: &mut (impl Future + Unpin)) {
    tokio::select! {
        biased;
        _ = call => panic!("the call has ended without a node"),
        () = std::future::ready(()) => {}
    }
}

#[test]
fn answers_may_arrive_in_any_order() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut connection) = connected_pair(&node).await;
        let get = |key: &'static str| {
            let client = client.clone();
            tokio::spawn(async move { client.range(key, None, 1).await })
        };
        let a = get("a");
        let b = get("b");
        let mut calls = [
            connection.next_call().await.expect("a read"),
            connection.next_call().await.expect("a read"),
        ];
        calls.reverse();
        for (number, call) in calls {
            let ClientCall::Read { query: Query::Range { prefix, .. }, level } = call else {
                panic!("{call:?}")
            };
            assert_eq!(level, ReadLevel::Linearizable);
            let item = quorate::state::Item {
                value: prefix.clone(),
                create_revision: Revision(1),
                mod_revision: Revision(1),
                version: 1,
            };
            let found = Found::Page { items: vec![(prefix, item)], more: false };
            connection.answer(number, Answer::Found { found, revision: Revision(1) }).await;
        }
        for (key, reading) in [("a", a), ("b", b)] {
            let page = within_limit(reading).await.expect("no panic").expect("a page");
            assert_eq!(page.items[0].1.value, key);
        }
    });
}

#[test]
fn a4_a_client_stays_with_its_first_cluster() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, first) = connected_pair(&node).await;
        drop(first);
        let reading = tokio::spawn(async move { client.get("k").await });
        let mut other = node.welcome(quorate_core::ClusterId(8)).await;
        assert_eq!(other.next_call().await, None, "the client sends no call to another cluster");
        let ended = within_limit(reading).await.expect("no panic");
        assert!(
            ended.as_ref().is_err_and(|error| error
                .source()
                .is_some_and(|source| source.is::<quorate_client::Unreachable>())),
            "{ended:?}"
        );
    });
}
