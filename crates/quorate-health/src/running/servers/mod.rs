//! Checks of servers without their client libraries: each begins a conversation in the protocol of
//! the server and judges the first response.

mod connect;
mod http;
mod mariadb;
mod nats;
mod postgres;
mod rabbitmq;
mod redis;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};

use quorate_core::{BoxFuture, is_address};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;

use super::Checker;
use super::blocking::Blocking;
use crate::status::Finding;

pub(super) use http::http;

/// The protocol of a server.
pub(super) enum Server {
    /// Any. A connection is enough.
    Tcp,
    /// HTTP, with this request.
    Http(String),
    Postgres,
    MariaDb,
    Redis,
    RabbitMq,
    Nats,
}

/// A connection to a server.
type Stream = BufReader<TcpStream>;

/// The checker for a server.
pub(super) struct ServerCheck {
    server: Server,
    address: String,
    lookup: Blocking,
}

impl ServerCheck {
    pub(super) fn new(server: Server, address: String) -> Self {
        Self { server, address, lookup: Blocking::default() }
    }

    async fn connect(&self) -> io::Result<Stream> {
        let address = self.address.clone();
        if !is_address(&address) {
            // The text may be part of a URL with a password.
            let error = "the check has no valid address: write host:port";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, error));
        }
        let found: Vec<SocketAddr> = match address.parse() {
            Ok(address) => vec![address],
            Err(_) => self.lookup.run(move || Ok(address.to_socket_addrs()?.collect())).await?,
        };
        connect::connect(found).await.map(BufReader::new)
    }

    async fn examine(&self) -> io::Result<Finding> {
        let mut stream = self.connect().await?;
        match &self.server {
            Server::Tcp => Ok(Finding::healthy()),
            Server::Http(request) => http::check(&mut stream, request).await,
            Server::Postgres => postgres::check(&mut stream).await,
            Server::MariaDb => mariadb::check(&mut stream).await,
            Server::Redis => redis::check(&mut stream).await,
            Server::RabbitMq => rabbitmq::check(&mut stream).await,
            Server::Nats => nats::check(&mut stream).await,
        }
    }
}

impl Checker for ServerCheck {
    fn check(&self) -> BoxFuture<'_, Finding> {
        Box::pin(async { self.examine().await.unwrap_or_else(Finding::unhealthy) })
    }
}

/// Reads a line, without its end.
async fn read_line(stream: &mut Stream) -> io::Result<String> {
    let mut line = Vec::new();
    if stream.take(LINE_MAX).read_until(b'\n', &mut line).await? == 0 {
        let closed = "the server closed the connection without a response";
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, closed));
    }
    Ok(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_owned())
}

/// Longer than the greeting of a NATS server that names its whole cluster, in bytes.
const LINE_MAX: u64 = 64 << 10;

/// The finding for a response in another protocol.
fn not_a(server: &str) -> Finding {
    Finding::unhealthy(format!("the response is not from a {server} server: check the address"))
}
