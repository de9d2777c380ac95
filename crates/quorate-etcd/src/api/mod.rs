//! The part of etcd's API that this crate and the benchmarks use. The field numbers are those of the
//! protocol. Missing fields have their defaults.

use std::sync::Arc;
use std::time::Duration;

use prost::{Message, Oneof};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};

use crate::cluster_check::{CheckedCodec, ClusterCheck};
use crate::cluster_choice::address_of;
use crate::error::{CallError, received};
use crate::request_stream::{one_request, open_request};
use crate::tls::{Connector, EtcdTls};

/// A connection to etcd. Its clones share it.
#[derive(Debug, Clone)]
pub struct Connection {
    grpc: Grpc<Channel>,
    check: Option<Arc<ClusterCheck>>,
}

impl Connection {
    /// Connects to one node at `address`, which is `host:port`. It is cancel safe.
    pub async fn open(address: &str) -> Result<Self, String> {
        let wrong = |error: tonic::transport::Error| format!("etcd at {address}: {error}");
        let endpoint = endpoint(format!("http://{address}")).map_err(wrong)?;
        Ok(Self { grpc: Grpc::new(endpoint.connect().await.map_err(wrong)?), check: None })
    }

    /// Uses the node at `url`, and connects when a call needs it.
    ///
    /// # Errors
    ///
    /// `url` is no URL, or its scheme doesn't agree with `tls`.
    pub(crate) fn lazy(
        url: &str,
        tls: Option<&EtcdTls>,
        check: ClusterCheck,
    ) -> Result<Self, String> {
        let channel = match tls {
            None => endpoint_for("http", url)?.connect_lazy(),
            Some(tls) => {
                // If another crate has enabled tonic's own TLS, the scheme `https` would ask for that as well.
                let origin = endpoint_for("https", url)?.uri().clone();
                let endpoint = endpoint_for("http", &format!("http://{}", address_of(url)))?;
                endpoint.origin(origin).connect_with_connector_lazy(Connector(tls.clone()))
            }
        };
        Ok(Self { grpc: Grpc::new(channel), check: Some(Arc::new(check)) })
    }

    pub(crate) fn address(&self) -> &str {
        self.check.as_ref().map_or("", |check| check.address())
    }

    /// The same connection, for responses of any cluster.
    pub(crate) fn unchecked(&self) -> Self {
        Self { grpc: self.grpc.clone(), check: None }
    }

    /// Sends a request and waits for its answer.
    ///
    /// # Errors
    ///
    /// The reason, as text. The request may have taken effect.
    ///
    /// # Cancel safety
    ///
    /// The request may take effect.
    pub async fn call<Q, A>(&mut self, path: PathAndQuery, request: Q) -> Result<A, String>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.try_call(path, request).await.map_err(|error| error.text)
    }

    /// Like [`call`](Self::call), but the error says whether the request was sent.
    pub(crate) async fn try_call<Q, A>(
        &mut self,
        path: PathAndQuery,
        request: Q,
    ) -> Result<A, CallError>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.grpc.ready().await.map_err(|error| CallError::new(&error))?;
        let codec = CheckedCodec::<Q, A>::new(self.check.clone());
        let answer = self.grpc.unary(tonic::Request::new(request), path, codec).await;
        answer.map(tonic::Response::into_inner).map_err(|status| CallError::of_status(&status))
    }

    /// Sends one request that etcd answers with a stream, and returns the stream. As with [`call`](Self::call), the
    /// request may take effect even after an error, or if the future is dropped.
    pub async fn stream<Q, A>(
        &mut self,
        path: PathAndQuery,
        request: Q,
    ) -> Result<tonic::Streaming<A>, String>
    where
        Q: Message + Unpin + 'static,
        A: Message + Default + 'static,
    {
        self.try_stream(path, request).await.map_err(|error| error.text)
    }

    /// Renews a lease, and ends its stream in order instead of resetting it.
    pub(crate) async fn keep_alive(&mut self, lease: i64) -> Result<LeaseAnswer, CallError> {
        self.grpc.ready().await.map_err(|error| CallError::new(&error))?;
        let (requests, open) = open_request(LeaseKeepAlive { id: lease });
        let path = PathAndQuery::from_static("/etcdserverpb.Lease/LeaseKeepAlive");
        let codec = CheckedCodec::new(self.check.clone());
        let response = self.grpc.streaming(tonic::Request::new(requests), path, codec).await;
        let mut answers = response.map_err(|status| CallError::of_status(&status))?.into_inner();
        let answer = received(answers.message().await);
        drop(open);
        tokio::spawn(async move { tokio::time::timeout(PONG_WITHIN, answers.message()).await });
        answer
    }

    pub(crate) async fn try_stream<Q, A>(
        &mut self,
        path: PathAndQuery,
        request: Q,
    ) -> Result<tonic::Streaming<A>, CallError>
    where
        Q: Message + Unpin + 'static,
        A: Message + Default + 'static,
    {
        self.grpc.ready().await.map_err(|error| CallError::new(&error))?;
        let (requests, codec) = one_request(request, CheckedCodec::new(self.check.clone()));
        let answer = self.grpc.streaming(tonic::Request::new(requests), path, codec).await;
        answer.map(tonic::Response::into_inner).map_err(|status| CallError::of_status(&status))
    }
}

/// The endpoint at `url`, which must have this `scheme`: tonic itself speaks plain text to any scheme.
fn endpoint_for(scheme: &str, url: &str) -> Result<Endpoint, String> {
    // A password would end up in the log.
    let shown =
        url.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, host)| format!("..@{host}"));
    let wrong =
        |why: &str| format!("`{shown}` is not an address such as {scheme}://10.0.0.1:2379: {why}");
    let endpoint = endpoint(url.to_owned()).map_err(|error| wrong(&error.to_string()))?;
    match endpoint.uri().scheme_str() {
        Some(found) if found == scheme => Ok(endpoint),
        Some("https") => Err(wrong("TLS needs a CA file, so call `EtcdLocks::connect_tls`")),
        _ => Err(wrong(&format!("it must begin with {scheme}://"))),
    }
}

fn endpoint(url: String) -> Result<Endpoint, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(url)?
        .tcp_nodelay(true)
        .connect_timeout(Duration::from_secs(2))
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PONG_WITHIN);
    Ok(endpoint)
}

/// How long a connection with open calls may be silent before etcd gets a ping. By default etcd closes
/// connections with more than one ping in 5 s.
const PING_EVERY: Duration = Duration::from_secs(6);

/// How long etcd may take to answer a ping. Then the connection is closed: without this, calls would go to
/// a failed machine until the kernel gives up, which takes about 15 minutes.
const PONG_WITHIN: Duration = Duration::from_secs(10);

/// Begins each answer.
#[derive(Clone, PartialEq, Message)]
pub struct Header {
    /// The node that answered.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The revision of the store.
    #[prost(int64, tag = "3")]
    pub revision: i64,
}

/// Sets a key.
#[derive(Clone, PartialEq, Message)]
pub struct Put {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The value.
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    /// The key is deleted with this lease; 0 for none.
    #[prost(int64, tag = "3")]
    pub lease: i64,
}

/// The answer to [`Put`].
#[derive(Clone, PartialEq, Message)]
pub struct PutAnswer {
    /// Which node answered, and at which revision.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
}

/// A linearizable read.
#[derive(Clone, PartialEq, Message)]
pub struct Range {
    /// The key, or the first key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The first key after the range; empty for one key.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The highest number of items; 0 for all.
    #[prost(int64, tag = "3")]
    pub limit: i64,
}

/// The answer to [`Range`].
#[derive(Clone, PartialEq, Message)]
pub struct RangeAnswer {
    /// Which node answered, and at which revision.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The items.
    #[prost(message, repeated, tag = "2")]
    pub items: Vec<Item>,
}

/// A key with its value.
#[derive(Clone, PartialEq, Message)]
pub struct Item {
    /// The revision in which the key was created.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision of the last change.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The value.
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// The lease of the key.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// Deletes a key.
#[derive(Clone, PartialEq, Message)]
pub struct Delete {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
}

/// Several operations under conditions.
#[derive(Clone, PartialEq, Message)]
pub struct Txn {
    /// The conditions.
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    /// The operations if all conditions are true,
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<Operation>,
    /// and otherwise.
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<Operation>,
}

/// A condition: `target` of the key is equal to the field of the same name.
#[derive(Clone, PartialEq, Message)]
pub struct Compare {
    /// The field to compare.
    #[prost(int32, tag = "2")]
    pub target: i32,
    /// The key.
    #[prost(bytes = "vec", tag = "3")]
    pub key: Vec<u8>,
    /// The expected revision of the creation.
    #[prost(int64, optional, tag = "5")]
    pub create_revision: Option<i64>,
    /// The expected revision of the last change.
    #[prost(int64, optional, tag = "6")]
    pub mod_revision: Option<i64>,
    /// The expected value.
    #[prost(bytes = "vec", optional, tag = "7")]
    pub value: Option<Vec<u8>>,
}

impl Compare {
    const CREATE: i32 = 1;
    const MOD: i32 = 2;
    const VALUE: i32 = 3;

    /// The key was created in this revision; 0 if it does not exist.
    #[must_use]
    pub fn created(key: &[u8], revision: i64) -> Self {
        let create_revision = Some(revision);
        Self { target: Self::CREATE, key: key.into(), create_revision, ..Self::default() }
    }

    /// The key was changed last in this revision; 0 if it does not exist.
    #[must_use]
    pub fn changed(key: &[u8], revision: i64) -> Self {
        let mod_revision = Some(revision);
        Self { target: Self::MOD, key: key.into(), mod_revision, ..Self::default() }
    }

    /// The key has this value.
    #[must_use]
    pub fn holds(key: &[u8], value: &[u8]) -> Self {
        let value = Some(value.into());
        Self { target: Self::VALUE, key: key.into(), value, ..Self::default() }
    }
}

/// An operation of a [`Txn`].
#[derive(Clone, PartialEq, Message)]
pub struct Operation {
    /// The operation.
    #[prost(oneof = "Request", tags = "1, 2, 3")]
    pub request: Option<Request>,
}

/// An operation of a [`Txn`].
#[derive(Clone, PartialEq, Oneof)]
pub enum Request {
    /// A read.
    #[prost(message, tag = "1")]
    Range(Range),
    /// A write.
    #[prost(message, tag = "2")]
    Put(Put),
    /// A deletion.
    #[prost(message, tag = "3")]
    Delete(Delete),
}

impl From<Request> for Operation {
    fn from(request: Request) -> Self {
        Self { request: Some(request) }
    }
}

/// The answer to [`Txn`].
#[derive(Clone, PartialEq, Message)]
pub struct TxnAnswer {
    /// Which node answered, and at which revision.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// Whether all conditions were true.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// The answers of the operations.
    #[prost(message, repeated, tag = "3")]
    pub answers: Vec<OperationAnswer>,
}

/// The answer to an [`Operation`], if that was a read.
#[derive(Clone, PartialEq, Message)]
pub struct OperationAnswer {
    /// The answer to the read.
    #[prost(message, optional, tag = "1")]
    pub range: Option<RangeAnswer>,
}

/// Creates a lease.
#[derive(Clone, PartialEq, Message)]
pub struct LeaseGrant {
    /// The TTL in seconds.
    #[prost(int64, tag = "1")]
    pub ttl: i64,
}

/// The answer to [`LeaseGrant`] and to [`LeaseKeepAlive`].
#[derive(Clone, PartialEq, Message)]
pub struct LeaseAnswer {
    /// The lease.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// The TTL in seconds; 0 if the lease has expired.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
}

/// Ends a lease, and deletes its keys.
#[derive(Clone, PartialEq, Message)]
pub struct LeaseRevoke {
    /// The lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// Renews a lease. etcd answers with a stream.
#[derive(Clone, PartialEq, Message)]
pub struct LeaseKeepAlive {
    /// The lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// An answer without a field that matters here.
#[derive(Clone, PartialEq, Message)]
pub struct Done {}

/// Opens a watch.
#[derive(Clone, PartialEq, Message)]
pub struct Watch {
    /// The watch to create.
    #[prost(message, optional, tag = "1")]
    pub create: Option<WatchCreate>,
}

/// A watch of a range of keys.
#[derive(Clone, PartialEq, Message)]
pub struct WatchCreate {
    /// The first key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The first key after the range.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// Changes from this revision on.
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
}

/// An answer of a watch.
#[derive(Clone, PartialEq, Message)]
pub struct Watched {
    /// Which node answered, and at which revision.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The watch was ended, for example because the changes are compacted.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// The changes.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Done>,
}
