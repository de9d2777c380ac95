//! Tests of packets over streams, with and without keys.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterId;
use quorate_tokio::{Key, Keyring, PACKET_BYTES_MAX, Plain, TransportConfig, TransportEvent};
use quorate_wire::{FrameHeader, FrameKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

use crate::clocks::without_stalls;
use crate::hostile::rejected;
use crate::net::{Node, config, joined, patiently};

fn key(of: u8) -> Key {
    let mut bytes = [of; Key::BYTES];
    bytes[0] = !of;
    Key::from_bytes(bytes).unwrap()
}

async fn keyed(name: &str, ring: &Keyring) -> Node {
    Node::start(TransportConfig { keyring: Some(ring.clone()), ..config(name) }).await
}

/// The next packet that arrives over a stream.
async fn streamed(node: &mut Node) -> (SocketAddr, Bytes) {
    node.until(|event| match event {
        TransportEvent::StreamPacket { from, bytes } => Some((*from, bytes.clone())),
        _ => None,
    })
    .await
}

fn frame(kind: FrameKind, body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    FrameHeader::new(kind, ClusterId::NONE).encode_raw(body, &mut frame).unwrap();
    frame
}

/// The frame of a plain packet.
fn plain(content: &[u8]) -> Vec<u8> {
    frame(FrameKind::Datagram, content)
}

/// Reads until the node closes the connection.
async fn hung_up(mut stream: TcpStream) {
    let _ = patiently(stream.read_to_end(&mut Vec::new())).await;
}

#[tokio::test]
async fn t9_answers_use_the_stream_of_the_request() {
    for ring in [None, Some(Keyring::new(&key(1)))] {
        let with_ring = |name| TransportConfig { keyring: ring.clone(), ..config(name) };
        let mut a = Node::start(with_ring("a")).await;
        let mut b = Node::start(with_ring("b")).await;
        let at = b.transport.local_addr();
        for round in 0..50_u8 {
            a.transport.send_over_stream(at, &[round; PACKET_BYTES_MAX]);
            let (from, question) = streamed(&mut b).await;
            assert_eq!(question, [round; PACKET_BYTES_MAX].as_slice());
            assert_ne!(from, a.transport.local_addr(), "it is the other end of the stream");
            b.transport.send_over_stream(from, &[round, 1]);
            assert_eq!(streamed(&mut a).await, (at, Bytes::copy_from_slice(&[round, 1])));
        }
        let a = a.transport.stats();
        let b = b.transport.stats();
        assert_eq!((a.streams, b.streams), (1, 1), "all packets use one connection");
        assert_eq!((a.stream_packets_sent, a.stream_packets_received), (50, 50));
        assert_eq!(a.stream_packets_dropped + b.stream_packets_dropped, 0);
        assert!(a.stream_bytes_sent > 50 * PACKET_BYTES_MAX as u64);
        assert!(b.rejected_frames.is_empty(), "{b:?}");
    }
}

#[tokio::test]
async fn packets_and_messages_share_a_port() {
    let (a, mut b) = joined().await;
    a.transport.send_over_stream(b.transport.local_addr(), b"gossip");
    assert_eq!(streamed(&mut b).await.1, "gossip");
    a.reaches(&mut b).await;
}

#[tokio::test]
async fn a_transport_can_be_limited_to_packets_over_tcp() {
    let alone = |name| TransportConfig { datagrams: false, messages: false, ..config(name) };
    let a = Node::start(alone("a")).await;
    let mut b = Node::start(alone("b")).await;
    let at = b.transport.local_addr();
    let udp = UdpSocket::bind(at).await.expect("the UDP port is free");
    a.transport.send_datagram(at, b"lost");
    assert_eq!(a.transport.stats().datagrams_dropped, 1);
    a.transport.send_over_stream(at, b"gossip");
    assert_eq!(streamed(&mut b).await.1, "gossip");
    a.transport.set_peer(b.name.clone(), b.address());
    assert_eq!(b.rejected().await, "refused");
    drop(udp);
}

#[tokio::test]
async fn a_refused_stream_is_reported_for_each_attempt() {
    let mut a = Node::named("a").await;
    // The port is bound but does not listen, so no other process can use it.
    let silent = TcpSocket::new_v4().unwrap();
    silent.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let at = silent.local_addr().unwrap();
    for _ in 0..2 {
        a.transport.send_over_stream(at, b"anybody?");
        a.until(|event| match event {
            TransportEvent::StreamRefused { address } => (*address == at).then_some(()),
            _ => None,
        })
        .await;
        a.until_stats(|stats| stats.streams == 0).await;
    }
    assert_eq!(a.transport.stats().stream_packets_dropped, 2);
}

#[test]
fn an_idle_stream_closes_and_the_next_packet_opens_another() {
    without_stalls(async {
        let mut hasty = config("a");
        hasty.limits.stream_idle = Duration::from_millis(20);
        let a = Node::start(hasty).await;
        let mut b = Node::named("b").await;
        let at = b.transport.local_addr();
        a.transport.send_over_stream(at, b"one");
        let first = streamed(&mut b).await.0;
        a.until_stats(|stats| stats.streams == 0).await;
        b.until_stats(|stats| stats.streams == 0).await;
        a.transport.send_over_stream(at, b"two");
        let (second, bytes) = streamed(&mut b).await;
        assert_eq!(bytes, "two");
        assert_ne!(first, second);
        assert!(b.transport.stats().rejected_frames.is_empty());
    });
}

#[tokio::test]
async fn t4_at_the_limit_the_stream_that_was_idle_for_longest_is_closed() {
    let mut b = Node::limited("b", |limits| limits.streams_max = 2).await;
    let at = b.transport.local_addr();
    let mut callers = Vec::new();
    for n in 0..4_u8 {
        let mut stream = TcpStream::connect(at).await.unwrap();
        stream.write_all(&plain(&[n])).await.unwrap();
        assert_eq!(streamed(&mut b).await.1, [n].as_slice());
        callers.push(stream);
    }
    let mut last = callers.split_off(2);
    for early in callers {
        hung_up(early).await;
    }
    b.until_stats(|stats| stats.streams == 2).await;
    for (n, stream) in last.iter_mut().enumerate() {
        stream.write_all(&plain(&[9, n as u8])).await.unwrap();
        assert_eq!(streamed(&mut b).await.1, [9, n as u8].as_slice());
    }
    // Streams that we dial have their own limit.
    let mut a = Node::named("a").await;
    b.transport.send_over_stream(a.transport.local_addr(), b"hello");
    assert_eq!(streamed(&mut a).await.1, "hello");
    assert_eq!(b.transport.stats().streams, 3);
}

#[tokio::test]
async fn t4_the_queue_of_a_stream_is_bounded() {
    let a = Node::named("a").await;
    // It listens but never reads. The kernel and the queue accept some packets, the rest is
    // dropped.
    let deaf = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = deaf.local_addr().unwrap();
    for _ in 0..100 {
        a.transport.send_over_stream(at, &[7; PACKET_BYTES_MAX]);
    }
    // No other task ran in between, so only the queue accepted packets.
    assert_eq!(a.transport.stats().stream_packets_dropped, 36);
}

#[tokio::test]
async fn t4_a_stream_that_does_not_read_is_closed() {
    let mut b = Node::limited("b", |limits| limits.write_max = Duration::from_millis(50)).await;
    let mut deaf = TcpStream::connect(b.transport.local_addr()).await.unwrap();
    deaf.write_all(&plain(b"talk to me")).await.unwrap();
    let from = streamed(&mut b).await.0;
    patiently(async {
        while b.transport.stats().streams > 0 {
            b.transport.send_over_stream(from, &[7; PACKET_BYTES_MAX]);
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert!(b.transport.stats().stream_packets_dropped > 0);
}

#[test]
fn t3_invalid_bytes_on_a_stream_end_only_that_stream() {
    without_stalls(async {
        let mut hasty = config("b");
        hasty.limits.handshake_max = Duration::from_millis(50);
        hasty.limits.stream_idle = Duration::from_millis(20);
        let ring = Keyring::new(&key(1));
        hasty.keyring = Some(ring.clone());
        let mut b = Node::start(hasty).await;
        let at = b.transport.local_addr();
        let seal = |content: &[u8]| ring.seal(b"quorate packet of test", content).unwrap();
        let sealed = |content: &[u8]| frame(FrameKind::Sealed, &seal(content));
        let mut forged = seal(b"x");
        *forged.last_mut().unwrap() ^= 1;
        let flipped = frame(FrameKind::Sealed, &forged);
        let mut message = Vec::new();
        quorate_wire::encode_frame(FrameKind::Message, ClusterId(7), &7_u64, &mut message).unwrap();
        // At the start of a connection, and after a valid packet.
        for opening in [Vec::new(), sealed(b"good")] {
            for (garbage, why) in [
                (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "bad_magic"),
                (plain(b"forged"), "plain"),
                (flipped.clone(), "forged"),
                (message.clone(), "unexpected"),
            ] {
                let before = rejected(&b, why);
                let mut stream = TcpStream::connect(at).await.unwrap();
                stream.write_all(&[&opening[..], &garbage].concat()).await.unwrap();
                hung_up(stream).await;
                b.until_stats(|stats| stats.rejected_frames.get(why) > Some(&before)).await;
            }
        }
        // An incomplete packet ends like a stalled handshake, or like an idle stream.
        let whole = sealed(b"half");
        let mut stalled = TcpStream::connect(at).await.unwrap();
        stalled.write_all(&whole[..10]).await.unwrap();
        hung_up(stalled).await;
        b.until_stats(|stats| stats.rejected_frames.contains_key("handshake_timeout")).await;
        let mut slow = TcpStream::connect(at).await.unwrap();
        slow.write_all(&whole).await.unwrap();
        slow.write_all(&whole[..10]).await.unwrap();
        hung_up(slow).await;
        let a = keyed("a", &ring).await;
        a.transport.send_over_stream(at, b"still there?");
        b.until(|event| match event {
            TransportEvent::StreamPacket { bytes, .. } => (bytes == "still there?").then_some(()),
            _ => None,
        })
        .await;
    });
}

#[tokio::test]
async fn t8_packets_without_a_shared_key_are_refused_and_counted() {
    let ring = Keyring::new(&key(1));
    let other = Keyring::new(&key(2));
    let mut a = keyed("a", &ring).await;
    let mut b = keyed("b", &other).await;
    let mut none = Node::named("c").await;
    let to_a = a.transport.local_addr();
    let to_b = b.transport.local_addr();
    a.transport.send_datagram(to_b, b"x");
    assert_eq!(b.rejected().await, "unknown_key");
    b.transport.send_datagram(to_a, b"x");
    assert_eq!(a.rejected().await, "unknown_key");
    none.transport.send_datagram(to_a, b"x");
    assert_eq!(a.rejected().await, "plain");
    a.transport.send_over_stream(none.transport.local_addr(), b"x");
    assert_eq!(none.rejected().await, "no_key");
    // A sealed datagram with an invalid seal.
    let mut forged = ring.seal(b"quorate packet of test", b"x").unwrap();
    *forged.last_mut().unwrap() ^= 1;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&forged, to_a).await.unwrap();
    assert_eq!(a.rejected().await, "forged");
    assert_eq!(a.transport.stats().datagrams_received, 0);
}

#[tokio::test]
async fn a_key_rotation_loses_no_packet() {
    let old = key(1);
    let new = key(2);
    let rings = [Keyring::new(&old), Keyring::new(&old)];
    let a = keyed("a", &rings[0]).await;
    let mut b = keyed("b", &rings[1]).await;
    let at = b.transport.local_addr();
    let steps: [&dyn Fn(&Keyring); 3] = [
        &|ring| assert_eq!(ring.install(&new), Ok(new.id())),
        &|ring| assert_eq!(ring.use_key(new.id()), Ok(())),
        &|ring| ring.remove(old.id()).unwrap(),
    ];
    let mut sent = 0_u32;
    for step in steps {
        for ring in &rings {
            step(ring);
            for _ in 0..20 {
                sent += 1;
                a.transport.send_over_stream(at, &sent.to_le_bytes());
                assert_eq!(streamed(&mut b).await.1, sent.to_le_bytes().as_slice());
            }
        }
    }
    assert!(b.transport.stats().rejected_frames.is_empty(), "{:?}", b.transport.stats());
    assert_eq!(rings[1].ids(), [new.id()]);
}

#[tokio::test]
async fn encryption_can_be_enabled_in_a_running_cluster() {
    let ring = Keyring::new(&key(1)).plain(Plain::Sent);
    let mut a = keyed("a", &ring).await;
    let mut b = Node::named("b").await;
    a.transport.send_over_stream(b.transport.local_addr(), b"plain");
    let (from, bytes) = streamed(&mut b).await;
    assert_eq!(bytes, "plain");
    b.transport.send_over_stream(from, b"plain too");
    assert_eq!(streamed(&mut a).await.1, "plain too");
    ring.set_plain(Plain::Refused);
    b.transport.send_over_stream(from, b"no more");
    assert_eq!(a.rejected().await, "plain");
}

#[tokio::test]
async fn closing_sends_packets_that_wait_for_streams() {
    let a = Node::named("a").await;
    let mut b = Node::named("b").await;
    for n in 0..20_u8 {
        a.transport.send_over_stream(b.transport.local_addr(), &[n]);
    }
    assert!(a.transport.close(crate::net::PATIENCE).await);
    for n in 0..20_u8 {
        assert_eq!(streamed(&mut b).await.1, [n].as_slice());
    }
}
