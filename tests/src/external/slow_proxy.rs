//! [`SlowProxy`]: makes a server on loopback look busy.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// A TCP proxy that delays each response, except for a TLS handshake. It runs until its runtime ends.
#[derive(Debug)]
pub struct SlowProxy {
    /// Its `host:port`.
    pub address: String,
    delay: watch::Sender<Duration>,
    connections: Arc<AtomicUsize>,
}

impl SlowProxy {
    /// Forwards to `server`, at first without a delay.
    ///
    /// # Panics
    ///
    /// If no port is free.
    pub async fn start(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let (delay, delays) = watch::channel(Duration::ZERO);
        let connections = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&connections);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(forward(client, server.clone(), delays.clone()));
            }
        });
        Self { address, delay, connections }
    }

    /// Delays what the server sends from now on.
    pub fn delay(&self, delay: Duration) {
        self.delay.send_replace(delay);
    }

    /// How many connections were opened so far.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

async fn forward(
    mut client: TcpStream,
    server: String,
    delay: watch::Receiver<Duration>,
) -> io::Result<()> {
    const TLS_HANDSHAKE: [u8; 3] = [22, 3, 3];
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let (queue, mut queued) = mpsc::channel(4_096);
    let receive = async move {
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = from_server.read(&mut buffer).await? {
            let delay =
                if buffer.starts_with(&TLS_HANDSHAKE) { Duration::ZERO } else { *delay.borrow() };
            let _ = queue.send((Instant::now() + delay, buffer[..length].to_vec())).await;
        }
        Ok(())
    };
    let respond = async {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due).await;
            to_client.write_all(&bytes).await?;
        }
        to_client.shutdown().await
    };
    let request = async {
        tokio::io::copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    tokio::try_join!(receive, respond, request).map(drop)
}
