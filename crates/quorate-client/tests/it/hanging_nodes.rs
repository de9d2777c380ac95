//! Nodes that hang, cannot serve, or refuse every client.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate::parts::Found;
use quorate::state::{Revision, Written};
use quorate_client::{Client, Failure};
use quorate_kv::{Answer, ClientRequest, NodeMessage};
use quorate_wire::ClientRefusal;
use tokio::runtime::Builder;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::clocks::without_stalls;
use crate::retries::connected_pair;
use crate::scripted::{CLUSTER, Node, set};
use crate::within_limit;

/// Sends more bytes than the sockets hold, and more calls than may be pending.
fn flood(client: &Client) -> Vec<JoinHandle<Result<Written, quorate::Error>>> {
    let call = |n: u32| {
        let client = client.clone();
        tokio::spawn(async move { client.set(n.to_string(), vec![0; 64 << 10]).await })
    };
    (0..600).map(call).collect()
}

#[test]
fn a3_calls_end_by_their_deadline_if_the_node_reads_nothing() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, _hanging) = connected_pair(&node).await;
        let client = client.within(Duration::from_millis(300));
        let calls = flood(&client);
        for call in calls {
            let ended = within_limit(call).await.expect("no panic");
            let error = ended.unwrap_err();
            let is_expected =
                error.unknown_outcome().is_some() || error.failure() == Some(&Failure::Overloaded);
            assert!(is_expected, "{error}");
        }
    });
}

#[test]
fn a8_the_client_leaves_a_node_that_hangs_behind_a_full_socket() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, _hanging) = connected_pair(&node).await;
        let calls = flood(&client.within(Duration::from_secs(50)));
        let mut working = node.welcome(CLUSTER).await;
        let answering = tokio::spawn(async move {
            while let Some((number, _)) = working.next_call().await {
                working.answer(number, set()).await;
            }
        });
        let mut answered_elsewhere = 0;
        for call in calls {
            match within_limit(call).await.expect("no panic") {
                Ok(_) => answered_elsewhere += 1,
                Err(error) => assert!(error.unknown_outcome().is_some(), "{error:?}"),
            }
        }
        // Unsent calls go to the other node: far more than the kernel buffers.
        assert!(answered_elsewhere > 300, "{answered_elsewhere}");
        drop(client);
        within_limit(answering).await.expect("the connection ends with its client");
    });
}

#[test]
fn a8_a_read_leaves_a_node_without_a_leader() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut not_serving) = connected_pair(&node).await;
        let client = client.within(Duration::from_secs(50));
        let reading = tokio::spawn(async move { client.get("k").await });
        not_serving.next_call().await.expect("a read");
        assert_eq!(not_serving.receive().await, Some(ClientRequest::Ping));
        not_serving.send(&NodeMessage::Pong { serves: false }).await;
        let mut working = node.welcome(CLUSTER).await;
        let (number, _) = working.next_call().await.expect("the same read");
        let found = Answer::Found { found: Found::Item(None), revision: Revision(0) };
        working.answer(number, found).await;
        assert_eq!(within_limit(reading).await.expect("no panic").unwrap(), None);
    });
}

#[test]
fn a8_short_calls_also_detect_a_hanging_node() {
    without_stalls(async {
        let node = Node::listen().await;
        let connecting = Client::connect([node.address()]);
        let (client, _hanging) = tokio::join!(connecting, node.welcome(CLUSTER));
        let client = client.expect("the node accepts the client");
        let asking = tokio::spawn(async move {
            loop {
                let _ = timeout(Duration::from_millis(50), client.get("k")).await;
            }
        });
        node.welcome(CLUSTER).await;
        asking.abort();
    });
}

#[test]
fn a_client_survives_the_runtime_that_connected_it() {
    let runtime = || Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let nodes = runtime();
    let node = nodes.block_on(Node::listen());
    let address = node.address();
    nodes.spawn(async move {
        loop {
            let mut connection = node.welcome(CLUSTER).await;
            while let Some((number, _)) = connection.next_call().await {
                connection.answer(number, set()).await;
            }
        }
    });
    let client = runtime()
        .block_on(within_limit(Client::connect([address])))
        .expect("the node accepts the client");
    let written = runtime().block_on(within_limit(client.set("k", "v")));
    assert!(written.is_ok(), "{written:?}");
}

#[test]
fn a8_many_calls_dial_no_more_often_than_one() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, first) = connected_pair(&node).await;
        let client = client.within(Duration::from_secs(1));
        drop(first);
        let dials = Arc::new(AtomicUsize::new(0));
        let counting = Arc::clone(&dials);
        let refusing = tokio::spawn(async move {
            loop {
                node.refuse(ClientRefusal::NoCluster).await;
                counting.fetch_add(1, Ordering::Relaxed);
            }
        });
        let calls: Vec<_> = (0..200)
            .map(|_| {
                let client = client.clone();
                tokio::spawn(async move { client.get("k").await })
            })
            .collect();
        for call in calls {
            assert!(within_limit(call).await.expect("no panic").is_err());
        }
        // The pauses start at 10 ms or more and double, so a second holds few of them.
        let dials = dials.load(Ordering::Relaxed);
        assert!(dials < 20, "{dials}");
        refusing.abort();
    });
}

#[test]
fn a_slow_node_keeps_its_calls_while_no_other_one_responds() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, mut slow) = connected_pair(&node).await;
        let respond_late = async {
            let (number, _) = slow.next_call().await.expect("a write");
            tokio::time::sleep(Duration::from_secs(4)).await;
            slow.answer(number, set()).await;
        };
        let client = client.within(Duration::from_secs(50));
        let (written, ()) = tokio::join!(client.set("k", "v"), respond_late);
        assert!(written.is_ok(), "{written:?}");
    });
}

#[test]
fn the_default_lease_of_a_primary_outlasts_the_switch_from_a_hanging_node() {
    without_stalls(async {
        let node = Node::listen().await;
        let (client, _hanging) = connected_pair(&node).await;
        let election_max = quorate_core::LockService::election_max(&*client);
        let policy = quorate::config::FailoverPolicy::default().for_elections(election_max);
        // A renewal is sent half an interval after the last one.
        let left = policy.acting_time() - policy.health_check_interval / 2;
        tokio::spawn(async move { client.get("k").await });
        let switch = async { node.welcome(CLUSTER).await.next_call().await };
        assert!(matches!(timeout(left, switch).await, Ok(Some(_))));
    });
}
