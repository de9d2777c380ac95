//! A live node has the address of a node that is down, and peers keep dialling it for that one.

use quorate_core::{ClusterId, Lane};
use quorate_tokio::internal::{Joinable, query_node, report_with, set_joinable};
use quorate_tokio::{Refusal, TransportConfig, TransportEvent};

use crate::net::{Node, config, id, joined, patiently};

const CLUSTER: ClusterId = ClusterId(7);

#[tokio::test]
async fn dials_for_a_node_that_is_down_leave_the_real_connection_alone() {
    let (mut a, mut b) = joined().await;
    a.transport.set_peer(id("down"), b.address());
    b.until_stats(|stats| stats.rejected_frames.get("wrong_node") >= Some(&3)).await;
    a.reaches(&mut b).await;
    while let Ok(event) = a.events.try_recv() {
        assert!(!matches!(event, TransportEvent::Lost { peer, .. } if peer == b.name));
    }
}

#[tokio::test]
async fn a_query_gets_the_report_of_any_cluster_with_our_name() {
    let asking = Node::named("a").await;
    let other = Node::start(TransportConfig { cluster: ClusterId(8), ..config("b") }).await;
    report_with(&other.transport, || "report".into());
    let query =
        async |node: &Node| query_node(&asking.transport, node.transport.local_addr()).await;
    // A stalled machine may miss the time limit of a query.
    let response = patiently(async {
        loop {
            if let Some(response) = query(&other).await.unwrap() {
                return response;
            }
        }
    });
    let response = response.await;
    assert_eq!((response.node, response.cluster), (id("b"), ClusterId(8)));
    assert_eq!(response.report, "report");

    let stranger = TransportConfig { cluster_name: "other".to_owned(), ..config("c") };
    let stranger = Node::start(stranger).await;
    let refusal = patiently(async {
        loop {
            if let Some(result) = query(&stranger).await.transpose() {
                return result;
            }
        }
    });
    assert!(matches!(refusal.await, Err(quorate_tokio::internal::QueryError::Stranger)));
}

#[tokio::test]
async fn a_node_without_a_cluster_connects_only_with_the_cluster_that_it_may_join() {
    let mut member = Node::named("a").await;
    let mut empty = Node::start(TransportConfig { cluster: ClusterId::NONE, ..config("b") }).await;
    set_joinable(&empty.transport, Joinable::Only(ClusterId(8)));
    member.transport.set_peer(id("b"), empty.address());
    let refusal = member.until(|event| match event {
        TransportEvent::Refused { refusal, .. } => Some(refusal.clone()),
        _ => None,
    });
    assert!(matches!(refusal.await, Refusal::Other { text } if text.contains("registry")));
    empty.transport.set_peer(id("a"), member.address());
    empty.until_stats(|stats| stats.rejected_frames.contains_key("foreign_cluster")).await;

    set_joinable(&empty.transport, Joinable::Only(CLUSTER));
    member.connected(&id("b")).await;
    member.send(&empty, Lane::Urgent, "welcome");
    assert_eq!(empty.message().await, (id("a"), "welcome".into()));
}
