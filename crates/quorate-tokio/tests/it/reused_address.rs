//! A live node has the address of a node that is down, and peers keep dialling it for that one.

use bytes::Bytes;
use quorate_core::{BootEpoch, ClusterId, DiskId, Lane, LeaseTiming};
use quorate_tokio::internal::{Joinable, query_node, report_with, set_joinable};
use quorate_tokio::{Refusal, TransportConfig, TransportEvent};
use quorate_wire::{
    Frame, FrameDecoder, FrameHeader, FrameKind, Hello, Versions, Welcome, encode_frame,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::loopback::own_address;
use crate::net::{Node, config, id, joined, patiently};

const CLUSTER: ClusterId = ClusterId(7);

/// The hello of an older release, which doesn't say whom it wants.
fn old_hello() -> Hello {
    Hello {
        versions: Versions::SUPPORTED,
        cluster_name: "test".to_owned(),
        cluster: CLUSTER,
        node: id("old"),
        boot: BootEpoch(1),
        disk: DiskId(1),
        instance: 99,
        lease: LeaseTiming::NONE,
        advertised: String::new(),
        client: false,
        more: Bytes::new(),
    }
}

async fn read_frame(stream: &mut TcpStream) -> Frame {
    let mut decoder = FrameDecoder::new(ClusterId::NONE);
    loop {
        if let Some(frame) = decoder.next_frame().unwrap() {
            return frame;
        }
        assert_ne!(patiently(stream.read_buf(&mut decoder.space())).await.unwrap(), 0);
    }
}

async fn dial_as_old_node(node: &Node) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).await.unwrap();
    let mut frame = Vec::new();
    encode_frame(FrameKind::Hello, CLUSTER, &old_hello(), &mut frame).unwrap();
    stream.write_all(&frame).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.head.kind, FrameKind::Welcome);
    stream
}

async fn send(stream: &mut TcpStream, text: &str) {
    let mut frame = Vec::new();
    FrameHeader::new(FrameKind::Message, CLUSTER).encode_raw(text.as_bytes(), &mut frame).unwrap();
    stream.write_all(&frame).await.unwrap();
}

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
async fn an_older_release_keeps_its_connection_when_it_dials_for_another_node() {
    let mut node = Node::named("a").await;
    let mut real = dial_as_old_node(&node).await;
    drop(dial_as_old_node(&node).await);
    node.until_stats(|stats| stats.inbound <= 1).await;
    send(&mut real, "still open").await;
    assert_eq!(node.message().await, (id("old"), "still open".into()));
}

#[tokio::test]
async fn the_second_connection_of_an_older_release_replaces_the_first_once_it_is_used() {
    let mut node = Node::named("a").await;
    let mut first = dial_as_old_node(&node).await;
    let mut second = dial_as_old_node(&node).await;
    for text in ["one", "two"] {
        send(&mut second, text).await;
        assert_eq!(node.message().await, (id("old"), text.into()));
    }
    assert_eq!(patiently(first.read(&mut [0])).await.unwrap(), 0, "the first one is closed");
}

#[tokio::test]
async fn an_older_release_at_the_address_of_a_peer_is_dialled_once_and_then_only_queried() {
    let listener = TcpListener::bind(own_address()).await.unwrap();
    let mut node = Node::named("a").await;
    node.transport.set_peer(id("down"), listener.local_addr().unwrap().to_string());
    // An older release welcomes every hello.
    let welcome_as = async |name: &str| {
        let (mut stream, _) = patiently(listener.accept()).await.unwrap();
        let hello: Hello = read_frame(&mut stream).await.read().unwrap();
        let welcome = Welcome {
            version: Versions::SUPPORTED.max,
            node: id(name),
            boot: BootEpoch(1),
            disk: DiskId(1),
            instance: 99,
            cluster: CLUSTER,
            more: Bytes::new(),
        };
        let mut frame = Vec::new();
        encode_frame(FrameKind::Welcome, CLUSTER, &welcome, &mut frame).unwrap();
        stream.write_all(&frame).await.unwrap();
        (hello, stream)
    };
    assert!(!welcome_as("old").await.0.client);
    for _ in 0..3 {
        assert_eq!(welcome_as("old").await.0.more, "who");
    }
    // The peer returns to its address.
    let _query = welcome_as("down").await;
    let (hello, _connection) = welcome_as("down").await;
    assert!(!hello.client);
    node.connected(&id("down")).await;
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
