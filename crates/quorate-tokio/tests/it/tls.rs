//! Tests of connections with TLS.

use quorate_tests::Authority;
use quorate_tls::{PeerTls, Stream};
use quorate_tokio::{ClientAccess, TransportConfig, encode_packet};
use quorate_wire::{ClientHello, ClientToken, FrameKind, Versions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::hostile::{frame, hello};
use crate::net::{Node, config, patiently};

#[tokio::test]
async fn t13_without_a_certificate_only_a_token_opens_the_port() {
    let directory = tempfile::tempdir().unwrap();
    let files = Authority::create().issue(directory.path());
    let tls = PeerTls::load(&files.ca, &files.cert, &files.key).unwrap();
    let versions = Versions { min: 1, max: 1 };
    let with_tls = |name| TransportConfig {
        tls: Some(tls.clone()),
        clients: Some(ClientAccess { versions, tokens: Vec::new() }),
        ..config(name)
    };
    let mut a = Node::start(with_tls("a")).await;
    let mut b = Node::start(with_tls("b")).await;
    a.join(&b).await;
    a.reaches(&mut b).await;

    let packet = encode_packet(&7_u64).unwrap();
    let client = ClientHello {
        versions,
        cluster_name: "test".to_owned(),
        cluster: quorate_core::ClusterId::NONE,
        token: ClientToken::default(),
        more: bytes::Bytes::new(),
    };
    let mut client_hello = Vec::new();
    let head = quorate_wire::FrameHeader::new(FrameKind::Client, quorate_core::ClusterId::NONE);
    quorate_wire::FrameHeader { version: 0, ..head }.encode(&client, &mut client_hello).unwrap();
    for (opening, why, times) in [
        (frame(FrameKind::Hello, &hello("x")), "no_certificate", 1),
        (frame(FrameKind::Datagram, &packet), "no_certificate", 2),
        (client_hello, "client_refused", 1),
    ] {
        let stream = TcpStream::connect(b.transport.local_addr()).await.unwrap();
        let mut stream: Stream = quorate_tls::connect(&files.ca, stream).await.unwrap();
        stream.write_all(&opening).await.unwrap();
        stream.flush().await.unwrap();
        // The connection ends.
        let _ = patiently(stream.read_to_end(&mut Vec::new())).await;
        b.until_stats(|stats| stats.rejected_frames.get(why) >= Some(&times)).await;
    }
    a.reaches(&mut b).await;
}
