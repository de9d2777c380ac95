//! Tests of messages between nodes: delivery, loss, restarts and refusals.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootEpoch, ClusterId, Lane, LeaseTiming};
use quorate_tokio::{BindError, SendError, Transport, TransportConfig, TransportEvent};
use quorate_wire::Refusal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::clocks::without_stalls;
use crate::loopback::own_address;
use crate::net::{Node, PATIENCE, config, id, joined, patiently};

#[tokio::test]
async fn t5_messages_arrive_unchanged_in_the_order_of_their_lane() {
    let (mut a, mut b) = joined().await;
    b.join(&a).await;
    const EACH: usize = 200;
    for n in 0..EACH {
        for lane in Lane::ALL {
            // Bodies from 0 bytes to several reads, so that frames are split at many positions.
            let mut body = format!("{lane:?} {n} ").into_bytes();
            body.resize(body.len() + n * n % 9_000, n as u8);
            a.transport.send(&b.name, lane, body.into()).unwrap();
        }
    }
    let mut seen = [0; Lane::ALL.len()];
    for _ in 0..EACH * Lane::ALL.len() {
        let (from, body) = b.message().await;
        assert_eq!(from, a.name);
        let lane =
            Lane::ALL.into_iter().position(|l| body.starts_with(format!("{l:?} ").as_bytes()));
        let n = &mut seen[lane.unwrap()];
        let head = format!("{:?} {n} ", Lane::ALL[lane.unwrap()]);
        assert!(body.starts_with(head.as_bytes()), "in order");
        assert_eq!(body.len(), head.len() + *n * *n % 9_000);
        assert!(body[head.len()..].iter().all(|byte| *byte == *n as u8));
        *n += 1;
    }
    b.send(&a, Lane::Ack, "thanks");
    assert_eq!(a.message().await.1, "thanks");
    let sent = a.transport.stats();
    let received = b.transport.stats();
    assert_eq!(sent.messages_sent, 1_000);
    assert_eq!(received.messages_received, 1_000);
    assert_eq!((sent.outbound, sent.inbound), (1, 1));
    assert!(sent.bytes_sent > 1_000 && received.bytes_received >= sent.bytes_sent);
    assert!(sent.dropped.values().all(|n| *n == 0), "{sent:?}");
    assert!(received.rejected_frames.is_empty(), "{received:?}");
}

#[tokio::test]
async fn a_message_of_the_largest_size_arrives_and_a_larger_one_is_refused() {
    let (a, mut b) = joined().await;
    let largest = Bytes::from(vec![7; 8 << 20]);
    a.transport.send(&b.name, Lane::Urgent, largest.clone()).unwrap();
    assert_eq!(b.message().await.1, largest);
    let larger = Bytes::from(vec![7; (8 << 20) + 1]);
    assert_eq!(a.transport.send(&b.name, Lane::Snapshot, larger), Err(SendError::TooLarge));
    let nobody = a.transport.send(&id("x"), Lane::Ack, Bytes::new());
    assert_eq!(nobody, Err(SendError::UnknownPeer));
    let dropped = a.transport.stats().dropped;
    assert_eq!((dropped[&Lane::Snapshot], dropped[&Lane::Ack]), (1, 1));
    a.reaches(&mut b).await;
}

#[tokio::test]
async fn a_crash_is_reported_at_once_and_a_peer_can_restart_at_another_address() {
    let (mut a, mut b) = joined().await;
    b.join(&a).await;
    a.reaches(&mut b).await;
    drop(b);
    // The host is alive and refuses the connection.
    a.until(|event| match event {
        TransportEvent::Lost { peer, refused: true } => (*peer == id("b")).then_some(()),
        _ => None,
    })
    .await;
    let mut b = Node::start(TransportConfig { boot: BootEpoch(2), seed: 2, ..config("b") }).await;
    a.transport.set_peer(b.name.clone(), b.address());
    let boot = a
        .until(|event| match event {
            TransportEvent::Connected { boot, .. } => Some(*boot),
            _ => None,
        })
        .await;
    assert_eq!(boot, BootEpoch(2));
    b.join(&a).await;
    a.reaches(&mut b).await;
    b.reaches(&mut a).await;
}

#[tokio::test]
async fn a_peer_that_restarts_in_place_is_dialled_until_it_is_back() {
    let (mut a, b) = joined().await;
    let bind = b.transport.local_addr();
    drop(b);
    a.until(|event| matches!(event, TransportEvent::Lost { .. }).then_some(())).await;
    let mut b = Node::back_at(bind, TransportConfig { boot: BootEpoch(2), ..config("b") }).await;
    a.connected(&b.name).await;
    a.reaches(&mut b).await;
}

/// Each node learns that the other is alive before its own attempt to connect has finished.
#[test]
fn distant_nodes_that_dial_each_other_at_once_connect() {
    without_stalls(async {
        let mut a = Node::named("a").await;
        let mut b = Node::named("b").await;
        let from_b = far_from(a.address()).await;
        let from_a = far_from(b.address()).await;
        a.transport.set_peer(b.name.clone(), from_a);
        b.transport.set_peer(a.name.clone(), from_b);
        let a_name = a.name.clone();
        let b_name = b.name.clone();
        tokio::join!(a.connected(&b_name), b.connected(&a_name));
    });
}

/// A proxy to `target` that delays each message by 250 ms.
async fn far_from(target: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((here, _)) = listener.accept().await {
            let there = TcpStream::connect(&target).await.unwrap();
            let (from_here, to_here) = here.into_split();
            let (from_there, to_there) = there.into_split();
            tokio::spawn(carry(from_here, to_there));
            tokio::spawn(carry(from_there, to_here));
        }
    });
    address
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let mut bytes = [0; 4_096];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        tokio::time::sleep(Duration::from_millis(250)).await;
        if to.write_all(&bytes[..read]).await.is_err() {
            return;
        }
    }
}

#[test]
fn t6_a_node_with_another_cluster_name_is_refused() {
    without_stalls(async {
        let mut home = Node::named("a").await;
        let foreign = TransportConfig { cluster_name: "other".to_owned(), ..config("b") };
        let mut stranger = Node::start(foreign).await;
        stranger.transport.set_peer(home.name.clone(), home.address());
        let refusal = refused(&mut stranger).await;
        let expected = Refusal::ForeignName { ours: "test".to_owned(), theirs: "other".to_owned() };
        assert_eq!(refusal, expected);
        assert_eq!(home.rejected().await, "foreign_name");
        assert_eq!(home.transport.stats().rejected_frames["foreign_name"], 1);
        assert_eq!(stranger.transport.stats().outbound, 0);
    });
}

#[tokio::test]
async fn t6_a_node_of_another_cluster_is_refused_and_one_without_a_cluster_accepted() {
    let mut home = Node::named("a").await;
    let mut stranger =
        Node::start(TransportConfig { cluster: ClusterId::NONE, ..config("b") }).await;
    stranger.join(&home).await;
    stranger.reaches(&mut home).await;
    // After it joins another cluster, its frames end the connection, and the next handshake returns
    // the reason.
    stranger.transport.set_cluster(ClusterId(8));
    stranger.send(&home, Lane::Live, "hello");
    let refusal = refused(&mut stranger).await;
    let expected = Refusal::ForeignCluster { ours: ClusterId(7), theirs: ClusterId(8) };
    assert_eq!(refusal, expected);
    assert!(home.transport.stats().rejected_frames["foreign_cluster"] >= 1);
    assert_eq!(home.transport.stats().messages_received, 1, "only the first message");
}

#[tokio::test]
async fn t6_a_node_with_another_lease_timing_is_refused() {
    let mut home = Node::named("a").await;
    let theirs = LeaseTiming::new(Duration::from_millis(60), 10_000);
    let mut stranger = Node::start(TransportConfig { lease: theirs, ..config("b") }).await;
    stranger.transport.set_peer(home.name.clone(), home.address());
    let expected = Refusal::ForeignLease { ours: LeaseTiming::NONE, theirs };
    assert_eq!(refused(&mut stranger).await, expected);
    assert_eq!(home.rejected().await, "foreign_lease");
    assert_eq!(stranger.transport.stats().outbound, 0);
}

#[tokio::test]
async fn a_node_that_dials_itself_is_refused() {
    let mut a = Node::named("a").await;
    let myself = a.address();
    a.transport.set_peer(id("seed"), myself);
    assert_eq!(refused(&mut a).await, Refusal::Itself);
}

#[tokio::test]
async fn a_different_node_at_the_address_of_a_peer_is_rejected() {
    let mut a = Node::named("a").await;
    let b = Node::named("b").await;
    a.transport.set_peer(id("c"), b.address());
    assert_eq!(a.rejected().await, "wrong_node");
    a.transport.send(&id("c"), Lane::Live, "for c".into()).unwrap();
    a.until(|event| matches!(event, TransportEvent::Lost { .. }).then_some(())).await;
    assert_eq!(b.transport.stats().messages_received, 0);
}

#[tokio::test]
async fn t4_the_queue_of_a_peer_that_does_not_read_is_bounded() {
    let mut small = config("a");
    small.limits.lane_bytes_max = [100_000; Lane::ALL.len()];
    // The receiving node takes no events, so its sockets are not read.
    let mut narrow = config("b");
    narrow.limits.events_max = 1;
    narrow.limits.events_bytes_max = 10_000;
    let mut a = Node::start(small).await;
    let mut b = Node::start(narrow).await;
    a.join(&b).await;
    let message = Bytes::from(vec![1; 10_000]);
    let mut sent: u64 = 0;
    let overload = async {
        while a.transport.send(&b.name, Lane::Live, message.clone()).is_ok() {
            sent += 1;
            tokio::task::yield_now().await;
        }
    };
    patiently(overload).await;
    assert_eq!(a.transport.stats().dropped[&Lane::Live], 1);
    // The urgent lane has its own limit.
    a.transport.send(&b.name, Lane::Urgent, "urgent".into()).unwrap();
    // The node reads again: every accepted message arrives.
    let mut received = 0;
    let mut overtaken = None;
    while received < sent {
        let (_, body) = b.message().await;
        if body == "urgent" {
            overtaken = Some(sent - received);
        } else {
            assert_eq!(body, message);
            received += 1;
        }
    }
    assert!(overtaken.is_some_and(|behind| behind > 5), "{overtaken:?} of {sent}");
}

#[tokio::test]
async fn messages_to_a_stopped_peer_are_dropped_and_counted() {
    let mut a = Node::named("a").await;
    // The port is bound but does not listen, so no other process can use it.
    let held = TcpSocket::new_v4().unwrap();
    held.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    a.transport.set_peer(id("b"), held.local_addr().unwrap().to_string());
    a.transport.send(&id("b"), Lane::Live, "lost".into()).unwrap();
    a.until(|event| matches!(event, TransportEvent::Lost { refused: true, .. }).then_some(()))
        .await;
    a.until_stats(|stats| stats.dropped[&Lane::Live] == 1).await;
}

#[tokio::test]
async fn closing_sends_waiting_messages() {
    let (a, mut b) = joined().await;
    for n in 0..500 {
        a.transport.send(&b.name, Lane::Live, Bytes::from(format!("{n}"))).unwrap();
    }
    // A peer that never responds does not delay the close.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    a.transport.set_peer(id("c"), silent.local_addr().unwrap().to_string());
    assert!(a.transport.close(PATIENCE).await);
    for n in 0..500 {
        assert_eq!(b.message().await.1, format!("{n}"));
    }
}

#[tokio::test]
async fn a_removed_peer_is_disconnected_and_can_return() {
    let (mut a, mut b) = joined().await;
    a.transport.remove_peer(&b.name);
    assert_eq!(a.transport.send(&b.name, Lane::Live, Bytes::new()), Err(SendError::UnknownPeer));
    b.until_stats(|stats| stats.inbound == 0).await;
    a.join(&b).await;
    a.reaches(&mut b).await;
}

#[tokio::test]
async fn datagrams_arrive_with_the_address_of_the_sender() {
    let a = Node::named("a").await;
    let mut b = Node::named("b").await;
    a.transport.send_datagram(b.transport.local_addr(), b"gossip");
    let (from, bytes) = datagram(&mut b).await;
    assert_eq!((from, &bytes[..]), (a.transport.local_addr(), &b"gossip"[..]));
    let sent = a.transport.stats();
    let received = b.transport.stats();
    assert_eq!((sent.datagrams_sent, received.datagrams_received), (1, 1));
}

#[tokio::test]
async fn a_port_in_use_is_reported_with_the_fix() {
    let a = Node::named("a").await;
    let bind = a.transport.local_addr();
    let error = Transport::bind(TransportConfig { bind, ..config("b") }).await.unwrap_err();
    assert!(matches!(error, BindError::PortInUse { protocol: "TCP", .. }), "{error}");
    let text = error.to_string();
    assert!(text.contains(&bind.port().to_string()) && text.contains("another port"), "{text}");

    // The same error if only the UDP port is in use.
    let bind = own_address();
    let _taken = std::net::UdpSocket::bind(bind).unwrap();
    let error = Transport::bind(TransportConfig { bind, ..config("b") }).await.unwrap_err();
    assert!(matches!(error, BindError::PortInUse { protocol: "UDP", .. }), "{error}");

    let bind = SocketAddr::from(([192, 0, 2, 1], 0));
    let error = Transport::bind(TransportConfig { bind, ..config("b") }).await.unwrap_err();
    assert!(matches!(error, BindError::NoSuchAddress { .. }), "{error}");
    let cluster_name = "x".repeat(5_000);
    let error = Transport::bind(TransportConfig { cluster_name, ..config("b") }).await.unwrap_err();
    assert!(matches!(error, BindError::NamesTooLong), "{error}");
}

#[tokio::test]
async fn a_dropped_transport_frees_its_port() {
    let mut a = Node::named("a").await;
    let bind = a.transport.local_addr();
    let b = Node::named("b").await;
    a.join(&b).await;
    drop(a);
    let again = Node::back_at(bind, config("a")).await;
    assert_eq!(again.transport.local_addr(), bind);
}

pub(crate) async fn refused(node: &mut Node) -> Refusal {
    node.until(|event| match event {
        TransportEvent::Refused { refusal, .. } => Some(refusal.clone()),
        _ => None,
    })
    .await
}

pub(crate) async fn datagram(node: &mut Node) -> (SocketAddr, Bytes) {
    node.until(|event| match event {
        TransportEvent::Datagram { from, bytes } => Some((*from, bytes.clone())),
        _ => None,
    })
    .await
}
