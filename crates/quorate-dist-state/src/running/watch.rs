//! [`Changes`]: a watch as a stream, with the same items over every link.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};

use super::State;
use super::error::{Error, ErrorKind};
use super::link::Link;
use crate::caller::into_key::IntoKey;
use crate::protocol::key_change::{Seen, Watched};

/// Every change of the keys with a common prefix, once and in order, or an explicit gap: see [`State::changes`].
///
/// The stream continues after an error. It ends only when a [`Runner`](super::Runner) drains its tasks, or the node in
/// this process has stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct Changes {
    items: BoxStream<'static, (Result<Watched, Error>, Seen)>,
    seen: Seen,
}

/// The watch of a [`Link`], from which [`Changes`] reads.
pub trait ChangeSource: Send + 'static {
    /// The next change; `None` if there will be none.
    fn next_change(&mut self) -> impl Future<Output = Option<Result<Watched, Error>>> + Send;

    /// The position after the last change that was returned.
    fn position(&self) -> Seen;
}

impl<L: Link> State<L> {
    /// The changes of all keys that begin with `prefix`, as a stream. `since` is a revision, such as that of a
    /// [listing](Self::list), or the position of an earlier stream at any node.
    pub fn changes<M>(&self, prefix: impl IntoKey<M>, since: impl Into<Seen>) -> Changes {
        let Changes { items, seen } = self.link.changes(prefix.into_key(), since.into());
        Changes { items: items.take_until(self.lifecycle().watches_end()).boxed(), seen }
    }
}

impl Changes {
    /// The changes from `source`, which begins after `since`. For implementations of [`Link::changes`].
    pub fn new(source: impl ChangeSource, since: Seen) -> Self {
        let items = stream::unfold((source, false), |(mut source, has_failed)| async move {
            if has_failed {
                tokio::time::sleep(RETRY).await;
            }
            let item = source.next_change().await?;
            let has_failed = item.is_err();
            let seen = source.position();
            Some(((item, seen), (source, has_failed)))
        });
        Self { items: items.fuse().boxed(), seen: since }
    }

    /// A stream that only yields errors with this `reason`, for a link that cannot watch.
    pub fn unsupported(reason: &'static str, prefix: &Bytes, since: Seen) -> Self {
        let error = Error::new(ErrorKind::Rejected, reason).at(prefix);
        Self::new(Unsupported { error, since }, since)
    }

    /// The next change.
    ///
    /// # Cancel safety
    ///
    /// Safe: the stream keeps its pending request.
    pub async fn next(&mut self) -> Option<Result<Watched, Error>> {
        stream::StreamExt::next(self).await
    }

    /// The position after the last item that the stream has yielded.
    #[must_use]
    pub const fn seen(&self) -> Seen {
        self.seen
    }
}

impl Stream for Changes {
    type Item = Result<Watched, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = ready!(self.items.poll_next_unpin(cx));
        Poll::Ready(next.map(|(item, seen)| {
            self.seen = seen;
            item
        }))
    }
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Changes").field("seen", &self.seen).finish_non_exhaustive()
    }
}

struct Unsupported {
    error: Error,
    since: Seen,
}

impl ChangeSource for Unsupported {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        Some(Err(self.error.clone()))
    }

    fn position(&self) -> Seen {
        self.since
    }
}

/// The pause after an error, so that a consumer that ignores errors does not spin.
pub(super) const RETRY: Duration = Duration::from_millis(250);

/// How often a link that cannot watch reads instead.
pub(super) const POLL: Duration = Duration::from_secs(1);
