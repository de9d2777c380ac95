//! Tests of several processes with the same node id.

use quorate_core::{BootEpoch, ClusterId};
use quorate_tokio::{TransportConfig, TransportEvent};
use quorate_wire::{FrameKind, Hello, Refusal, negotiate};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::clocks::without_stalls;
use crate::hostile::{frame, hello};
use crate::net::{Node, config, id, patiently};
use crate::transport::refused;

#[test]
fn t6_a_duplicate_node_id_is_refused_and_reported_to_its_owner() {
    without_stalls(async {
        let mut hub = Node::named("hub").await;
        let mut first = Node::named("a").await;
        first.join(&hub).await;
        let taken = Refusal::DuplicateId { node: id("a"), address: first.address() };
        let mut twin = Node::start(TransportConfig { seed: 99, ..config("a") }).await;
        twin.transport.set_peer(hub.name.clone(), hub.address());
        assert_eq!(refused(&mut twin).await, taken);
        first.reaches(&mut hub).await;

        // A higher boot epoch does not help while the first process answers, neither at the hub nor at
        // the first process.
        let config = TransportConfig { seed: 98, boot: BootEpoch(5), ..config("a") };
        let mut newer = Node::start(config).await;
        newer.transport.set_peer(hub.name.clone(), hub.address());
        assert_eq!(refused(&mut newer).await, taken);
        newer.transport.set_peer(id("whoever"), first.address());
        assert_eq!(refused(&mut newer).await, taken);
        let (address, boot) = first
            .until(|event| match event {
                TransportEvent::DuplicateOfUs { address, boot } => Some((address.clone(), *boot)),
                _ => None,
            })
            .await;
        assert_eq!((address, boot), (newer.address(), BootEpoch(5)));
        first.reaches(&mut hub).await;
    });
}

#[test]
fn a_node_without_a_cluster_does_not_tell_a_member_that_its_id_is_taken() {
    without_stalls(async {
        let empty = Node::start(TransportConfig { cluster: ClusterId::NONE, ..config("a") }).await;
        let config = TransportConfig { seed: 99, cluster: ClusterId(7), ..config("a") };
        let mut member = Node::start(config).await;
        member.transport.set_peer(id("b"), empty.address());
        let refusal = refused(&mut member).await;
        assert!(matches!(&refusal, Refusal::Other { text } if text.contains("in no cluster")));
    });
}

/// The hub dialled the earlier process, so it knows that process from its answer.
#[test]
fn a_later_process_is_refused_by_a_node_that_dialled_the_earlier_one() {
    without_stalls(async {
        let mut hub = Node::named("hub").await;
        let first = Node::named("a").await;
        hub.join(&first).await;
        let mut newer =
            Node::start(TransportConfig { seed: 98, boot: BootEpoch(5), ..config("a") }).await;
        newer.transport.set_peer(hub.name.clone(), hub.address());
        let taken = Refusal::DuplicateId { node: id("a"), address: first.address() };
        assert_eq!(refused(&mut newer).await, taken);
    });
}

/// The old connection is still open, as after a crash of the machine, but the earlier process does
/// not answer.
#[test]
fn a_restarted_peer_replaces_the_connection_of_its_earlier_process() {
    without_stalls(async {
        let mut hub = Node::named("hub").await;
        let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let advertised = nobody.local_addr().unwrap().to_string();
        let mut old = TcpStream::connect(hub.transport.local_addr()).await.unwrap();
        let hello = Hello { advertised, ..hello("a") }.wanting(&hub.name);
        old.write_all(&frame(FrameKind::Hello, &hello)).await.unwrap();
        assert!(old.read(&mut [0; 200]).await.unwrap() > 0, "the node is accepted");
        // A host that accepts the connection and closes it counts as no answer.
        let silent = tokio::spawn(async move {
            let (stream, _) = nobody.accept().await.unwrap();
            drop(stream);
        });
        let mut new = Node::start(TransportConfig { boot: BootEpoch(2), ..config("a") }).await;
        new.join(&hub).await;
        new.reaches(&mut hub).await;
        let mut rest = Vec::new();
        let _ = patiently(old.read_to_end(&mut rest)).await;
        silent.await.unwrap();
        // The same if the host refuses the connection.
        let mut newest = Node::start(TransportConfig { boot: BootEpoch(3), ..config("a") }).await;
        drop(new);
        newest.join(&hub).await;
        newest.reaches(&mut hub).await;
    });
}

/// The machine of a peer crashed silently and the peer runs again. Our connection leads to the
/// earlier process.
#[test]
fn a_connection_to_an_earlier_process_of_a_peer_is_replaced() {
    without_stalls(async {
        let mut hub = Node::named("hub").await;
        let machine = TcpListener::bind("127.0.0.1:0").await.unwrap();
        hub.transport.set_peer(id("a"), machine.local_addr().unwrap().to_string());
        let (mut old, _) = patiently(machine.accept()).await.unwrap();
        let welcome = negotiate(&hello("a"), &hello("hub")).unwrap();
        old.write_all(&frame(FrameKind::Welcome, &welcome)).await.unwrap();
        hub.connected(&id("a")).await;
        drop(machine);
        let mut new = Node::start(TransportConfig { boot: BootEpoch(2), ..config("a") }).await;
        new.join(&hub).await;
        // Only the hub can close this connection.
        let mut rest = Vec::new();
        let _ = patiently(old.read_to_end(&mut rest)).await;
    });
}
