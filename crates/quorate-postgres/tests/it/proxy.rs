//! A proxy that counts and delays requests, and loses responses or whole connections.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

pub(crate) struct Proxy {
    pub(crate) address: String,
    traffic: Arc<Mutex<Traffic>>,
}

#[derive(Default)]
pub(crate) struct Traffic {
    /// How many connections were opened.
    pub(crate) connections: u32,
    /// The connections up to this number stay open, but carry nothing.
    pub(crate) forgotten: u32,
    /// So many of the next commits reach the database, but their connections break before the response.
    pub(crate) commits_to_lose: u32,
    /// So many of the next commits reach the database without their last message, as if the client had stalled.
    pub(crate) commits_to_stall: u32,
    pub(crate) delay: Duration,
    requests: String,
    pub(crate) response_bytes: usize,
}

impl Proxy {
    pub(crate) async fn start(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address =
            format!("postgres://postgres@{}/postgres", listener.local_addr().expect("an address"));
        let traffic = Arc::new(Mutex::new(Traffic::default()));
        let shared = Arc::clone(&traffic);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut traffic = shared.lock();
                traffic.connections += 1;
                tokio::spawn(forward(client, traffic.connections, port, Arc::clone(&shared)));
            }
        });
        Self { address, traffic }
    }

    pub(crate) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock()
    }

    /// How often the requests have named `function`.
    pub(crate) fn calls(&self, function: &str) -> usize {
        self.traffic().requests.matches(function).count()
    }

    /// As a NAT gateway does with idle connections. New ones work.
    pub(crate) fn forget_connections(&self) {
        let mut traffic = self.traffic();
        traffic.forgotten = traffic.connections;
    }
}

async fn forward(
    mut client: TcpStream,
    number: u32,
    port: u16,
    traffic: Arc<Mutex<Traffic>>,
) -> std::io::Result<()> {
    /// The length of the message that ends a statement.
    const SYNC: usize = 5;
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = vec![0; 1 << 16];
    let mut response = vec![0; 1 << 16];
    let mut is_doomed = false;
    loop {
        tokio::select! {
            biased;
            read = client.read(&mut request) => {
                let request = &request[..read?];
                if request.is_empty() {
                    return Ok(());
                }
                if number <= traffic.lock().forgotten {
                    continue;
                }
                let text = String::from_utf8_lossy(request);
                traffic.lock().requests.push_str(&text);
                let is_commit = text.contains("CALL quorate_commit");
                is_doomed |= is_commit && take_one(&mut traffic.lock().commits_to_lose);
                if is_commit && take_one(&mut traffic.lock().commits_to_stall) {
                    server.write_all(&request[..request.len() - SYNC]).await?;
                    return std::future::pending().await;
                }
                let delay = traffic.lock().delay;
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                server.write_all(request).await?;
            }
            read = server.read(&mut response) => {
                let response = &response[..read?];
                if response.is_empty() || is_doomed {
                    return Ok(());
                }
                traffic.lock().response_bytes += response.len();
                client.write_all(response).await?;
            }
        }
    }
}

const fn take_one(count: &mut u32) -> bool {
    let has_one = *count > 0;
    *count = count.saturating_sub(1);
    has_one
}
