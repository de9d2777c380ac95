//! Queries: short connections that only ask which node has an address, and what it reports.
//!
//! The queried node doesn't register such a connection, so a query disturbs nothing.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use quorate_core::{ClusterId, NodeId};
use quorate_wire::{Hello, Refusal, Welcome};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::net::TcpStream;
use crate::transport::framing::{self, FrameReader, Handshake};
use crate::transport::tls::send;
use crate::transport::{Shared, Transport};

/// The response of a node with our cluster name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryResponse {
    /// The node.
    pub node: NodeId,
    /// Its cluster, which may differ from ours; [`ClusterId::NONE`] before it has joined one.
    pub cluster: ClusterId,
    /// See [`report_with`]. It is empty while the node starts.
    pub report: Bytes,
}

/// Why a query could not tell what runs at an address.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// The cause is on this machine, such as too many open files.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// A node runs there, but doesn't say which one.
    #[error(transparent)]
    Refused(Refusal),
    /// Something runs there that cannot be in one cluster with this node.
    #[error("a node with another cluster name or other TLS settings runs there")]
    Stranger,
}

/// Asks which node has `address`. Returns `None` if nothing responds. Cancel safe.
pub async fn query_node(
    transport: &Transport,
    address: SocketAddr,
) -> Result<Option<QueryResponse>, QueryError> {
    transport.shared.query(address).await
}

/// Sets what this node adds to its response to a query: at most 1 KiB. Only the first call counts.
pub fn report_with(transport: &Transport, report: impl Fn() -> Bytes + Send + Sync + 'static) {
    transport.shared.reporter.0.get_or_init(|| Box::new(report));
}

/// Queries other nodes for a task that doesn't own the [`Transport`].
#[derive(Clone)]
pub(crate) struct Querier(Arc<Shared>);

impl Querier {
    pub(crate) fn of(transport: &Transport) -> Self {
        Self(Arc::clone(&transport.shared))
    }

    /// Queries `member` at `address` (`host:port`). Returns `None` if it doesn't respond there.
    pub(crate) async fn query_member(
        &self,
        member: &NodeId,
        address: &str,
    ) -> Result<Option<QueryResponse>, QueryError> {
        let resolved = timeout(self.0.limits.dial_max, self.0.resolver.resolve(address)).await;
        let Ok(Ok(candidates)) = resolved else { return Ok(None) };
        for candidate in candidates {
            match self.0.query(candidate).await {
                Ok(Some(response)) if response.node == *member => return Ok(Some(response)),
                Ok(_) | Err(QueryError::Stranger) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// As [`callers_of`](crate::transport::callers_of).
    pub(crate) fn callers(&self) -> Vec<(NodeId, String)> {
        self.0.inbound.lock().addresses()
    }

    /// As [`Transport::set_cluster`].
    pub(crate) fn set_cluster(&self, cluster: ClusterId) {
        *self.0.cluster.lock() = cluster;
    }
}

impl Shared {
    pub(crate) async fn query(
        &self,
        address: SocketAddr,
    ) -> Result<Option<QueryResponse>, QueryError> {
        let stream = match timeout(self.limits.dial_max, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if !is_absence(&error) => return Err(QueryError::Connect(error)),
            Ok(Err(_)) | Err(_) => return Ok(None),
        };
        match self.send_query(stream, address).await {
            Ok(Some(Ok(Welcome { node, cluster, more, .. }))) => {
                Ok(Some(QueryResponse { node, cluster, report: more }))
            }
            Ok(None | Some(Err(Refusal::ForeignName { .. }))) => Err(QueryError::Stranger),
            Ok(Some(Err(refusal))) => Err(QueryError::Refused(refusal)),
            Err(_) => Ok(None),
        }
    }

    /// Sends a query over `stream`. Returns `None` if the other side hangs up, or its response is invalid.
    pub(crate) async fn send_query(
        &self,
        stream: TcpStream,
        at: SocketAddr,
    ) -> Result<Option<Result<Welcome, Refusal>>, Elapsed> {
        let hello = Hello {
            // Otherwise the nodes of another cluster would refuse.
            cluster: ClusterId::NONE,
            client: true,
            more: Bytes::from_static(QUERY),
            ..framing::hello(self)
        };
        let exchange = async {
            let frame = Handshake::Hello(&hello).frame(hello.cluster)?;
            let (read, mut write) = tokio::io::split(self.secure_dialled(stream, at).await?);
            send(&mut write, &frame).await.ok()?;
            FrameReader::new(read).next_answer(self).await.ok()
        };
        timeout(RESPONSE_MAX, exchange).await
    }
}

/// Whether the error of a connection shows that no process can be reached at its address.
fn is_absence(error: &io::Error) -> bool {
    use io::ErrorKind;
    matches!(
        error.kind(),
        ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::TimedOut
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable
            | ErrorKind::AddrNotAvailable
            // A firewall on this machine rejects the address.
            | ErrorKind::PermissionDenied
    )
}

pub(crate) fn is_query(hello: &Hello) -> bool {
    hello.client && hello.more == QUERY
}

/// Makes the report of this node.
#[derive(Default)]
pub(crate) struct Reporter(OnceLock<Box<dyn Fn() -> Bytes + Send + Sync>>);

impl Reporter {
    pub(crate) fn of(report: impl Fn() -> Bytes + Send + Sync + 'static) -> Self {
        Self(OnceLock::from(Box::new(report) as Box<_>))
    }

    pub(crate) fn report(&self) -> Bytes {
        self.0.get().map_or_else(Bytes::new, |report| report())
    }
}

impl fmt::Debug for Reporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reporter").finish_non_exhaustive()
    }
}

/// Marks a query, in the field `more` of a hello.
const QUERY: &[u8] = b"who";

/// The time limit for the response. It is generous, because a process that accepts connections
/// exists and may be busy.
const RESPONSE_MAX: Duration = Duration::from_secs(2);
