//! A scripted node and a scripted client that exchange raw frames.

use std::net::SocketAddr;

use bytes::Bytes;
use quorate::state::{ConsistencyLevel, Reply, Revision};
use quorate_core::{ClusterId, LogId, NodeId};
use quorate_kv::{Answer, ClientCall, ClientRequest, NodeMessage};
use quorate_wire::{
    CLIENT_VERSIONS, ClientGreeting, ClientHello, ClientRefusal, ClientToken, ClientWelcome,
    FrameDecoder, FrameHeader, FrameKind,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::within_limit;

pub(crate) const CLUSTER: ClusterId = ClusterId(7);

/// A connection on which a test sends and receives single frames.
pub(crate) struct RawConnection {
    stream: TcpStream,
    decoder: FrameDecoder,
    head: FrameHeader,
}

impl RawConnection {
    fn new(stream: TcpStream) -> Self {
        let mut decoder = FrameDecoder::new(ClusterId::NONE);
        decoder.admit_clients();
        let head =
            FrameHeader { version: 0, ..FrameHeader::new(FrameKind::Client, ClusterId::NONE) };
        Self { stream, decoder, head }
    }

    const fn open(&mut self, version: u8, cluster: ClusterId) {
        self.decoder.open(version);
        self.head = FrameHeader { version, ..FrameHeader::new(FrameKind::Client, cluster) };
    }

    pub(crate) async fn send<T: Serialize>(&mut self, message: &T) {
        let mut frame = Vec::new();
        self.head.encode(message, &mut frame).expect("it fits");
        let _ = self.stream.write_all(&frame).await;
    }

    pub(crate) async fn send_raw(&mut self, body: &[u8]) {
        let mut frame = Vec::new();
        self.head.encode_raw(body, &mut frame).expect("it fits");
        let _ = self.stream.write_all(&frame).await;
    }

    /// Receives the next message. `None` after the other end has closed.
    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> Option<T> {
        within_limit(async {
            loop {
                if let Some(frame) = self.decoder.next_frame().expect("frames in order") {
                    return Some(frame.read().expect("a message"));
                }
                let read = self.stream.read_buf(&mut self.decoder.space()).await;
                if read.unwrap_or(0) == 0 {
                    return None;
                }
            }
        })
        .await
    }

    pub(crate) async fn next_call(&mut self) -> Option<(u64, ClientCall)> {
        loop {
            match self.receive().await? {
                ClientRequest::Ask { number, call, .. } => return Some((number, call)),
                ClientRequest::Ping => self.send(&NodeMessage::Pong { serves: true }).await,
                other => panic!("a call was expected: {other:?}"),
            }
        }
    }

    pub(crate) async fn answer(&mut self, number: u64, answer: Answer) {
        self.send(&NodeMessage::Answer { number, answer }).await;
    }
}

/// Connects to a node, including the handshake.
pub(crate) async fn connect_raw(address: SocketAddr) -> RawConnection {
    let (mut connection, greeting) = greet(address, CLIENT_VERSIONS).await;
    match greeting {
        ClientGreeting::Welcome(welcome) => connection.open(welcome.version, welcome.cluster),
        ClientGreeting::Refused(refusal) => panic!("{refusal}"),
    }
    connection
}

/// Sends the hello of a client that speaks `versions`, and reads the response.
pub(crate) async fn greet(
    address: SocketAddr,
    versions: quorate_wire::Versions,
) -> (RawConnection, ClientGreeting) {
    let mut connection = RawConnection::new(TcpStream::connect(address).await.expect("it listens"));
    connection
        .send(&ClientHello {
            versions,
            cluster_name: "quorate".to_owned(),
            cluster: ClusterId::NONE,
            token: ClientToken::default(),
            more: Bytes::new(),
        })
        .await;
    let greeting = connection.receive().await.expect("a greeting");
    (connection, greeting)
}

pub(crate) struct Node(TcpListener);

impl Node {
    pub(crate) async fn listen() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.expect("a port"))
    }

    pub(crate) fn address(&self) -> String {
        self.0.local_addr().expect("it is bound").to_string()
    }

    /// Accepts the next client, as a node of `cluster`.
    pub(crate) async fn welcome(&self, cluster: ClusterId) -> RawConnection {
        let version = CLIENT_VERSIONS.max;
        let mut connection =
            RawConnection::new(within_limit(self.0.accept()).await.expect("a client").0);
        let _: ClientHello = connection.receive().await.expect("a hello");
        connection
            .send(&ClientGreeting::Welcome(ClientWelcome {
                version,
                node: NodeId::new("scripted").expect("a name"),
                cluster,
                more: Bytes::new(),
            }))
            .await;
        connection.open(version, cluster);
        connection
    }

    pub(crate) async fn refuse(&self, refusal: ClientRefusal) {
        let mut connection = RawConnection::new(self.0.accept().await.expect("a client").0);
        let _: ClientHello = connection.receive().await.expect("a hello");
        connection.send(&ClientGreeting::Refused(refusal)).await;
    }
}

/// The answer to a successful `Set`.
pub(crate) const fn set() -> Answer {
    written(Reply::Set { mod_revision: Revision(1), version: 1 })
}

pub(crate) const fn written(reply: Reply) -> Answer {
    Answer::Written {
        reply,
        at: LogId::new(1, 1),
        reached: ConsistencyLevel::Quorum,
        acked: Vec::new(),
    }
}
