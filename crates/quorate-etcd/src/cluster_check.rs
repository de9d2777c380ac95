//! [`ClusterCheck`]: refuses every response that comes from another etcd cluster, where a lock would have another holder.

use std::marker::PhantomData;
use std::sync::{Arc, Once, OnceLock};

use prost::Message;
use prost::bytes::Buf as _;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstEncoder};

/// The ID of the cluster that a client uses. Unless it was set before, the first response sets it.
pub(crate) type OwnCluster = Arc<OnceLock<u64>>;

/// The check of one address.
#[derive(Debug)]
pub(crate) struct ClusterCheck {
    own: OwnCluster,
    address: String,
    warning: Once,
}

impl ClusterCheck {
    pub(crate) const fn new(own: OwnCluster, address: String) -> Self {
        Self { own, address, warning: Once::new() }
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    fn check(&self, cluster: u64) -> Result<(), Status> {
        // etcd's gRPC proxy leaves the ID out of the responses that it makes itself.
        if cluster == 0 {
            return Ok(());
        }
        let own = *self.own.get_or_init(|| cluster);
        if cluster == own {
            return Ok(());
        }
        let why = format!(
            "{} belongs to the etcd cluster {cluster:x}, not to {own:x}, so it is ignored. Remove the address or repair \
             that member. If you have replaced the cluster, restart this process",
            self.address
        );
        self.warning.call_once(|| tracing::warn!("{why}"));
        Err(Status::failed_precondition(why))
    }
}

/// The codec for a request `Q` and its responses `A`.
pub(crate) struct CheckedCodec<Q, A> {
    check: Option<Arc<ClusterCheck>>,
    messages: PhantomData<fn(Q) -> A>,
}

impl<Q, A> CheckedCodec<Q, A> {
    pub(crate) const fn new(check: Option<Arc<ClusterCheck>>) -> Self {
        Self { check, messages: PhantomData }
    }
}

impl<Q: Message + 'static, A: Message + Default + 'static> Codec for CheckedCodec<Q, A> {
    type Encode = Q;
    type Decode = A;
    type Encoder = ProstEncoder<Q>;
    type Decoder = Self;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<Q, A>::default().encoder()
    }

    fn decoder(&mut self) -> Self {
        Self::new(self.check.clone())
    }
}

impl<Q, A: Message + Default> Decoder for CheckedCodec<Q, A> {
    type Item = A;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<A>, Status> {
        let malformed = |error: prost::DecodeError| Status::internal(error.to_string());
        let bytes = buffer.copy_to_bytes(buffer.remaining());
        if let Some(check) = &self.check {
            let response = AnyResponse::decode(&*bytes).map_err(malformed)?;
            check.check(response.header.unwrap_or_default().cluster_id)?;
        }
        A::decode(bytes).map(Some).map_err(malformed)
    }
}

#[derive(Message)]
pub(crate) struct AnyResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) header: Option<ClusterHeader>,
}

#[derive(Message)]
pub(crate) struct ClusterHeader {
    #[prost(uint64, tag = "1")]
    pub(crate) cluster_id: u64,
}
