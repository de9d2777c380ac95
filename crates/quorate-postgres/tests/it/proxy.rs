//! A proxy that delays requests, and loses the responses to commits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

pub(crate) struct Proxy {
    pub(crate) address: String,
    /// So many of the next commits reach the database, but their connections break before the response.
    pub(crate) to_lose: Arc<AtomicU32>,
}

impl Proxy {
    pub(crate) async fn start(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address =
            format!("postgres://postgres@{}/postgres", listener.local_addr().expect("an address"));
        let to_lose = Arc::new(AtomicU32::new(0));
        let shared = Arc::clone(&to_lose);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, port, Arc::clone(&shared)));
            }
        });
        Self { address, to_lose }
    }
}

async fn forward(mut client: TcpStream, port: u16, to_lose: Arc<AtomicU32>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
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
                let take_one = || to_lose.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
                is_doomed |= String::from_utf8_lossy(request).contains("CALL quorate_commit") && take_one().is_ok();
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
                server.write_all(request).await?;
            }
            read = server.read(&mut response) => {
                let response = &response[..read?];
                if response.is_empty() || is_doomed {
                    return Ok(());
                }
                client.write_all(response).await?;
            }
        }
    }
}
