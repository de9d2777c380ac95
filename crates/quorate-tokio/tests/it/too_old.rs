//! Processes of a release that can't run beside this one.

use quorate_core::BootEpoch;
use quorate_tokio::internal::refuse_as_too_old;
use quorate_tokio::{Refusal, TransportConfig, TransportEvent};
use quorate_wire::FrameKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::hostile::{frame, hello};
use crate::net::{Node, config, id, joined, patiently};

#[tokio::test]
async fn a_named_process_loses_both_connections_and_learns_why_but_its_successor_connects() {
    let (mut a, mut b) = joined().await;
    b.join(&a).await;
    refuse_as_too_old(&a.transport, &b.name, config("b").boot);
    a.until(|event| matches!(event, TransportEvent::Lost { .. }).then_some(())).await;
    let refusal = b.until(|event| match event {
        TransportEvent::Refused { refusal: Refusal::Other { text }, .. } => Some(text.clone()),
        _ => None,
    });
    assert!(refusal.await.contains("to 0.1.3 first, or stop them all"));
    a.until_stats(|stats| stats.rejected_frames.get("older_release") >= Some(&4)).await;
    while let Ok(event) = a.events.try_recv() {
        assert!(!matches!(event, TransportEvent::Connected { .. }));
    }

    drop(b);
    let boot = BootEpoch(config("b").boot.0 + 1);
    let mut upgraded = Node::start(TransportConfig { boot, ..config("b") }).await;
    a.transport.set_peer(id("b"), upgraded.address());
    a.connected(&id("b")).await;
    upgraded.join(&a).await;
    upgraded.reaches(&mut a).await;
}

#[tokio::test]
async fn a_hello_that_wants_no_particular_node_is_refused_at_once() {
    let node = Node::named("a").await;
    let mut stream = TcpStream::connect(node.address()).await.unwrap();
    stream.write_all(&frame(FrameKind::Hello, &hello("old"))).await.unwrap();
    let mut response = Vec::new();
    patiently(stream.read_to_end(&mut response)).await.unwrap();
    assert!(String::from_utf8_lossy(&response).contains("to 0.1.3 first"), "{response:?}");
}
