//! The request side of a streaming call, which must stay open exactly as long as somebody reads the responses.
//!
//! etcd ends its responses when the requests end. But while they are open, dropping the responses doesn't close the
//! call, so both sides would keep it forever.

use std::future::ready;

use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::watch;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};

/// A stream of one `request`, and the codec for its call. The stream ends once the responses are dropped, which own
/// the codec's decoder.
pub(crate) fn one_request<C: Codec>(
    request: C::Encode,
    codec: C,
) -> (impl Stream<Item = C::Encode>, KeepsOpen<C>) {
    let (requests, reader) = open_request(request);
    (requests, KeepsOpen { inner: codec, reader })
}

/// A stream of one `request`, which ends once the receiver and its clones are dropped.
pub(crate) fn open_request<Q>(request: Q) -> (impl Stream<Item = Q>, watch::Receiver<()>) {
    let (readers, reader) = watch::channel(());
    let unread = async move { readers.closed().await };
    let requests =
        stream::once(ready(request)).chain(stream::once(unread).filter_map(|()| ready(None)));
    (requests, reader)
}

/// A codec or its decoder, which keeps the requests open until it is dropped.
pub(crate) struct KeepsOpen<T> {
    inner: T,
    reader: watch::Receiver<()>,
}

impl<C: Codec> Codec for KeepsOpen<C> {
    type Encode = C::Encode;
    type Decode = C::Decode;
    type Encoder = C::Encoder;
    type Decoder = KeepsOpen<C::Decoder>;

    fn encoder(&mut self) -> C::Encoder {
        self.inner.encoder()
    }

    fn decoder(&mut self) -> Self::Decoder {
        KeepsOpen { inner: self.inner.decoder(), reader: self.reader.clone() }
    }
}

impl<D: Decoder<Error = Status>> Decoder for KeepsOpen<D> {
    type Item = D::Item;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<D::Item>, Status> {
        self.inner.decode(buffer)
    }
}
