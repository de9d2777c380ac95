//! Tests of client connections: limits of number, memory and time.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterId;
use quorate_tokio::{ClientAccess, ClientGone, ClientStream, TransportConfig, TransportEvent};
use quorate_wire::{
    ClientGreeting, ClientHello, ClientRefusal, ClientToken, FrameDecoder, FrameHeader, FrameKind,
    Versions,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::net::{Node, config, patiently};

const VERSIONS: Versions = Versions { min: 1, max: 1 };

fn open(with: impl FnOnce(&mut TransportConfig)) -> TransportConfig {
    let access = ClientAccess { versions: VERSIONS, tokens: Vec::new() };
    let mut config = TransportConfig { clients: Some(access), ..config("a") };
    with(&mut config);
    config
}

/// Connects as a client and returns the greeting.
async fn knock(node: &Node) -> (TcpStream, ClientGreeting) {
    let mut stream = TcpStream::connect(node.transport.local_addr()).await.unwrap();
    let hello = ClientHello {
        versions: VERSIONS,
        cluster_name: "test".to_owned(),
        cluster: ClusterId::NONE,
        token: ClientToken::default(),
        more: Bytes::new(),
    };
    let head = FrameHeader { version: 0, ..FrameHeader::new(FrameKind::Client, ClusterId::NONE) };
    let mut frame = Vec::new();
    head.encode(&hello, &mut frame).unwrap();
    stream.write_all(&frame).await.unwrap();
    let mut decoder = FrameDecoder::new(ClusterId::NONE);
    decoder.admit_clients();
    let greeting = patiently(async {
        loop {
            if let Some(frame) = decoder.next_frame().unwrap() {
                return frame.read().unwrap();
            }
            assert_ne!(stream.read_buf(&mut decoder.space()).await.unwrap(), 0);
        }
    })
    .await;
    (stream, greeting)
}

/// Connects as an accepted client. Returns both ends of the connection.
async fn enter(node: &mut Node) -> (TcpStream, Box<ClientStream>) {
    let (stream, greeting) = knock(node).await;
    assert!(matches!(greeting, ClientGreeting::Welcome(_)), "{greeting:?}");
    loop {
        if let TransportEvent::Client(client) = patiently(node.events.recv()).await.unwrap() {
            return (stream, client);
        }
    }
}

#[tokio::test]
async fn t12_a_client_that_does_not_read_is_disconnected() {
    let config = open(|config| config.limits.write_max = Duration::from_millis(50));
    let mut node = Node::start(config).await;
    let (_deaf, mut client) = enter(&mut node).await;
    patiently(async {
        // More than the socket buffers hold.
        while client.put(&Bytes::from(vec![0; 1 << 20])).is_ok() {
            if client.flush().await == Err(ClientGone) {
                return;
            }
        }
    })
    .await;
    assert_eq!(node.rejected().await, "client_slow");
}

#[tokio::test]
async fn t12_the_number_of_clients_is_limited() {
    let mut node = Node::start(open(|config| config.limits.clients_max = 1)).await;
    let (_stream, client) = enter(&mut node).await;
    assert_eq!(node.transport.stats().clients, 1);
    let (_stream, greeting) = knock(&node).await;
    let overloaded = ClientRefusal::Overloaded { connections: 1 };
    assert_eq!(greeting, ClientGreeting::Refused(overloaded));
    drop(client);
    enter(&mut node).await;
}

#[tokio::test]
async fn t12_incomplete_frames_of_all_clients_share_one_memory_limit() {
    let mut node = Node::start(open(|config| config.limits.clients_bytes_max = 1 << 20)).await;
    let mut frame = Vec::new();
    FrameHeader { version: 1, ..FrameHeader::new(FrameKind::Client, ClusterId(7)) }
        .encode_raw(&vec![0; 1 << 20], &mut frame)
        .unwrap();
    let begun = &frame[..frame.len() * 3 / 4];
    let (mut first, mut held) = enter(&mut node).await;
    let (mut second, mut refused) = enter(&mut node).await;
    first.write_all(begun).await.unwrap();
    let memory = held.memory();
    patiently(async {
        // Wait until most of the memory is reserved.
        while memory.take(400 << 10) {
            memory.give_back(400 << 10);
            held.arrived().await.unwrap();
            assert_eq!(held.next_message::<Bytes>(), Ok(None));
        }
    })
    .await;
    let reading = async {
        loop {
            refused.arrived().await?;
            refused.next_message::<Bytes>()?;
        }
    };
    let (ended, _) = tokio::join!(patiently(reading), second.write_all(begun));
    let ended: Result<(), ClientGone> = ended;
    assert_eq!(ended, Err(ClientGone));
    assert_eq!(node.rejected().await, "client_memory");
    drop((held, refused));
    assert!(memory.take(1 << 20), "all memory is released");
}
