//! Test nodes with a transport.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootEpoch, ClusterId, DiskId, Lane, NodeId};
use quorate_tokio::{
    BindError, Transport, TransportConfig, TransportEvent, TransportLimits, TransportStats,
};
use tokio::sync::mpsc;

use crate::loopback::own_address;

/// The time limit of each wait. Only a failing test reaches it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The timeouts of a transport. They outlast every wait of a test, so none of them can make it pass or fail.
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(crate) fn config(name: &str) -> TransportConfig {
    TransportConfig {
        bind: own_address(),
        advertise: String::new(),
        me: id(name),
        boot: BootEpoch(1),
        disk: DiskId(0xd15c),
        lease: quorate_core::LeaseTiming::NONE,
        cluster_name: "test".to_owned(),
        cluster: ClusterId(7),
        keyring: None,
        tls: None,
        datagrams: true,
        messages: true,
        clients: None,
        // A test that wants to see one of these timeouts shortens it.
        limits: TransportLimits {
            handshake_max: TIMEOUT,
            dial_max: TIMEOUT,
            write_max: TIMEOUT,
            stream_dial_max: TIMEOUT,
            ..TransportLimits::default()
        },
        seed: 1,
    }
}

pub(crate) struct Node {
    pub(crate) name: NodeId,
    pub(crate) transport: Transport,
    pub(crate) events: mpsc::Receiver<TransportEvent>,
}

impl Node {
    pub(crate) async fn start(config: TransportConfig) -> Self {
        let name = config.me.clone();
        let (transport, events) = Transport::bind(config).await.unwrap();
        Self { name, transport, events }
    }

    /// Binds an address that was just released. Tasks of the previous owner may still use it for a moment.
    pub(crate) async fn back_at(bind: SocketAddr, config: TransportConfig) -> Self {
        patiently(async {
            loop {
                let config = TransportConfig { bind, ..config.clone() };
                let name = config.me.clone();
                match Transport::bind(config).await {
                    Ok((transport, events)) => return Self { name, transport, events },
                    Err(BindError::PortInUse { .. }) => tokio::task::yield_now().await,
                    Err(error) => panic!("{error}"),
                }
            }
        })
        .await
    }

    pub(crate) async fn named(name: &str) -> Self {
        Self::start(config(name)).await
    }

    /// A node with other limits than the default ones.
    pub(crate) async fn limited(name: &str, change: impl FnOnce(&mut TransportLimits)) -> Self {
        let mut config = config(name);
        change(&mut config.limits);
        Self::start(config).await
    }

    /// Waits until the statistics of this node satisfy `reached`.
    pub(crate) async fn until_stats(&self, reached: impl Fn(&TransportStats) -> bool) {
        patiently(async {
            while !reached(&self.transport.stats()) {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }

    pub(crate) fn address(&self) -> String {
        self.transport.local_addr().to_string()
    }

    /// Connects to `other` and waits until the connection is open.
    pub(crate) async fn join(&mut self, other: &Self) {
        self.transport.set_peer(other.name.clone(), other.address());
        self.connected(&other.name).await;
    }

    pub(crate) async fn connected(&mut self, to: &NodeId) {
        self.until(|event| {
            matches!(event, TransportEvent::Connected { peer, .. } if *peer == *to).then_some(())
        })
        .await;
    }

    /// The first event that `wanted` accepts. Earlier events are skipped.
    pub(crate) async fn until<T>(&mut self, wanted: impl Fn(&TransportEvent) -> Option<T>) -> T {
        patiently(async {
            loop {
                let event = self.events.recv().await.expect("the transport is running");
                if let Some(found) = wanted(&event) {
                    return found;
                }
            }
        })
        .await
    }

    pub(crate) async fn message(&mut self) -> (NodeId, Bytes) {
        self.until(|event| match event {
            TransportEvent::Message { from, bytes, .. } => Some((from.clone(), bytes.clone())),
            _ => None,
        })
        .await
    }

    pub(crate) async fn rejected(&mut self) -> &'static str {
        self.until(|event| match event {
            TransportEvent::Rejected { why, .. } => Some(*why),
            _ => None,
        })
        .await
    }

    pub(crate) fn send(&self, to: &Self, lane: Lane, text: &str) {
        let bytes = Bytes::copy_from_slice(text.as_bytes());
        self.transport.send(&to.name, lane, bytes).unwrap();
    }

    /// Sends a message to `other`, which must arrive.
    pub(crate) async fn reaches(&self, other: &mut Self) {
        self.send(other, Lane::Urgent, "still there?");
        assert_eq!(other.message().await, (self.name.clone(), "still there?".into()));
    }
}

/// The nodes `a` and `b`, with an open connection from `a` to `b`.
pub(crate) async fn joined() -> (Node, Node) {
    let mut a = Node::named("a").await;
    let b = Node::named("b").await;
    a.join(&b).await;
    (a, b)
}

pub(crate) async fn patiently<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("within the time limit of the test")
}
