//! [`relay`]: forwards a TCP connection, with faults that the caller chooses.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The faults of one connection.
pub(crate) trait Faults: Sync {
    /// Sees the next `bytes` of one direction, and may shorten them. Returns how much later they arrive, while further
    /// bytes pass. There are no bytes at the end of the stream. An error closes the connection.
    fn pass(
        &self,
        direction: Direction,
        bytes: &mut Vec<u8>,
    ) -> impl Future<Output = io::Result<Duration>> + Send;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Request,
    Response,
}

/// Connects `client` to `server` until both have closed. `received` is what the caller has read from the client.
pub(crate) async fn relay(
    mut client: TcpStream,
    received: &[u8],
    server: SocketAddr,
    faults: impl Faults,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    server.write_all(received).await?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let requests = copy(Direction::Request, from_client, to_server, &faults);
    let responses = copy(Direction::Response, from_server, to_client, &faults);
    tokio::try_join!(requests, responses).map(drop)
}

async fn copy(
    direction: Direction,
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    faults: &impl Faults,
) -> io::Result<()> {
    let (queue, mut queued) = mpsc::channel(4_096);
    let receive = async move {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from.read(&mut buffer).await?;
            let mut bytes = buffer[..length].to_vec();
            let delay = faults.pass(direction, &mut bytes).await?;
            if length == 0 {
                return Ok(());
            }
            let due = (!delay.is_zero()).then(|| Instant::now() + delay);
            queue.send((due, bytes)).await.map_err(io::Error::other)?;
        }
    };
    let send = async {
        while let Some((due, bytes)) = queued.recv().await {
            if let Some(due) = due {
                sleep_until(due).await;
            }
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(receive, send).map(drop)
}
