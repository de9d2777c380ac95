//! The machine of an etcd node has failed. Its connections stay open, and the node answers nothing.

use std::time::Duration;

use quorate_core::LockService as _;
use quorate_etcd::EtcdLocks;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

#[tokio::test]
async fn a_connection_to_a_silent_node_is_closed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let locks = EtcdLocks::connect([url]).expect("an address");
    let calls = tokio::spawn(async move { while locks.holder("x").await.is_err() {} });
    let (mut stream, _) = listener.accept().await.expect("a connection");
    // Empty settings of HTTP/2. They are the last bytes of this node.
    stream.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.expect("an open connection");
    let mut received = [0; 1_024];
    let closed = async { while stream.read(&mut received).await.is_ok_and(|bytes| bytes > 0) {} };
    assert!(tokio::time::timeout(Duration::from_secs(60), closed).await.is_ok());
    calls.abort();
}
