//! [`Changes`]: a watch as a stream, with the same items over every link.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use parking_lot::Mutex;
use quorate_kv::{ErrorKind, Revision, Seen, Watched};

use crate::error::Error;

/// Every change of the keys with a common prefix, once and in order, or an explicit gap: see [`State::changes`](crate::State::changes).
///
/// During an outage the stream yields an error, within 7 s and then repeatedly. It continues after every error, and ends
/// only when a [`Runner`](crate::Runner) drains its tasks, or the node in this process has stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct Changes {
    /// The responses of the source, each with the position after it.
    responses: BoxStream<'static, (Result<Progress, Error>, Seen)>,
    /// The revision at which the next request to the source should return, if there is no change before it.
    until: Arc<Mutex<Option<Revision>>>,
    outage_checks: BoxStream<'static, Result<(), Error>>,
    /// Whether the source has failed since the last outage check.
    has_failed: bool,
    seen: Seen,
}

/// The watch of a [`Link`](crate::Link), from which [`Changes`] reads. `Changes` is a source too, so a wrapper can forward
/// each method to the stream that it wraps.
pub trait ChangeSource: Send + 'static {
    /// The next change; `None` if there will be none.
    fn next_change(&mut self) -> impl Future<Output = Option<Result<Watched, Error>>> + Send;

    /// Like [`next_change`](Self::next_change), but returns `Ok(None)` instead of waiting once the
    /// [position](Self::position) has reached `revision`, which is committed.
    ///
    /// A mirror uses this to find the end of a transaction, so that it never shows part of one.
    fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> impl Future<Output = Option<Result<Option<Watched>, Error>>> + Send;

    /// Like [`next_change`](Self::next_change), but may return `Ok(None)` when the changes of other keys have moved the
    /// [position](Self::position) on. By default it never does.
    ///
    /// Implement this if your store forgets old changes, so that the client of a quiet prefix keeps a position at which
    /// it can resume.
    fn next_change_or_position(
        &mut self,
    ) -> impl Future<Output = Option<Result<Option<Watched>, Error>>> + Send {
        async { Some(self.next_change().await?.map(Some)) }
    }

    /// The position after the last change that was returned.
    fn position(&self) -> Seen;
}

/// What a watch has learned.
pub(crate) enum Progress {
    Watched(Watched),
    /// There is no further change up to the revision that the caller asked for.
    Reached,
    /// Only other keys have changed, but the position may be newer.
    Advanced,
    /// Nothing has changed lately, and there is no outage.
    Quiet,
}

impl Changes {
    /// The changes from `source`, which begins after `since`. For implementations of [`Link::changes`](crate::Link::changes).
    pub fn new(source: impl ChangeSource, since: Seen) -> Self {
        let until = Arc::new(Mutex::new(None));
        let start = (source, Arc::clone(&until), false);
        let responses = stream::unfold(start, |(mut source, until, has_failed)| async move {
            if has_failed {
                tokio::time::sleep(RETRY).await;
            }
            // A reader with a backlog never waits, but its job must still renew its lock and obey commands.
            tokio::task::coop::consume_budget().await;
            let revision = *until.lock();
            let (found, otherwise) = match revision {
                Some(revision) => (source.next_change_until(revision).await?, Progress::Reached),
                None => (source.next_change_or_position().await?, Progress::Advanced),
            };
            let response = found.map(|found| found.map_or(otherwise, Progress::Watched));
            let has_failed = response.is_err();
            let seen = source.position();
            Some(((response, seen), (source, until, has_failed)))
        });
        Self {
            responses: responses.fuse().boxed(),
            until,
            outage_checks: stream::empty().boxed(),
            has_failed: false,
            seen: since,
        }
    }

    /// A stream that only yields errors with this `reason`, for a link that cannot watch.
    pub fn unsupported(reason: &'static str, prefix: &Bytes, since: Seen) -> Self {
        let error = Error::new(ErrorKind::Rejected, reason).at(prefix);
        Self::new(Unsupported { error, since }, since)
    }

    /// The same stream, which also reports the outages that `checks` find.
    pub(crate) fn with_outage_checks(self, checks: BoxStream<'static, Result<(), Error>>) -> Self {
        Self { outage_checks: checks, ..self }
    }

    /// The same stream, which passes the revision of each change to `note`.
    pub(crate) fn noting_revisions(self, note: impl Fn(Revision) + Send + 'static) -> Self {
        let responses = self.responses.inspect(move |(response, _)| {
            if let Ok(Progress::Watched(Watched::Changed(change))) = response {
                note(change.revision);
            }
        });
        Self { responses: responses.boxed(), ..self }
    }

    /// The same stream, which ends with `end`.
    pub(crate) fn until(self, end: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { responses: self.responses.take_until(end).boxed(), ..self }
    }

    /// The next change.
    ///
    /// # Cancel safety
    ///
    /// Safe: the stream keeps its pending request.
    pub async fn next(&mut self) -> Option<Result<Watched, Error>> {
        stream::StreamExt::next(self).await
    }

    /// The position after the last item that the stream has yielded, and after any later changes of other keys that it
    /// knows of.
    #[must_use]
    pub const fn seen(&self) -> Seen {
        self.seen
    }

    /// Like [`next`](Self::next), but also says when the stream has reached `until`, or is quiet.
    pub(crate) async fn progress(
        &mut self,
        until: Option<Revision>,
    ) -> Option<Result<Progress, Error>> {
        *self.until.lock() = until;
        std::future::poll_fn(|cx| self.poll_progress(cx)).await
    }

    fn poll_progress(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Progress, Error>>> {
        if let Poll::Ready(next) = self.responses.poll_next_unpin(cx) {
            let Some((response, seen)) = next else { return Poll::Ready(None) };
            self.seen = seen;
            self.has_failed |= response.is_err();
            return Poll::Ready(Some(response));
        }
        while let Some(check) = ready!(self.outage_checks.poll_next_unpin(cx)) {
            // Reads may work although the source keeps failing, so it must get through a whole interval.
            let has_failed = std::mem::take(&mut self.has_failed);
            if !has_failed {
                return Poll::Ready(Some(check.map(|()| Progress::Quiet)));
            }
        }
        Poll::Pending
    }
}

impl Stream for Changes {
    type Item = Result<Watched, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            return Poll::Ready(match ready!(self.poll_progress(cx)) {
                Some(Ok(Progress::Watched(watched))) => Some(Ok(watched)),
                Some(Ok(Progress::Reached | Progress::Advanced | Progress::Quiet)) => continue,
                Some(Err(error)) => Some(Err(error)),
                None => None,
            });
        }
    }
}

impl ChangeSource for Changes {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        *self.until.lock() = None;
        self.next().await
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        loop {
            return Some(match self.progress(Some(revision)).await? {
                Ok(Progress::Watched(watched)) => Ok(Some(watched)),
                Ok(Progress::Reached) => Ok(None),
                Ok(Progress::Advanced | Progress::Quiet) => continue,
                Err(error) => Err(error),
            });
        }
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        let before = self.seen;
        loop {
            return Some(match self.progress(None).await? {
                Ok(Progress::Watched(watched)) => Ok(Some(watched)),
                Ok(_) if self.seen == before => continue,
                Ok(_) => Ok(None),
                Err(error) => Err(error),
            });
        }
    }

    fn position(&self) -> Seen {
        self.seen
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

    async fn next_change_until(&mut self, _: Revision) -> Option<Result<Option<Watched>, Error>> {
        Some(Err(self.error.clone()))
    }

    fn position(&self) -> Seen {
        self.since
    }
}

/// The pause after an error, so that a consumer that ignores errors does not spin.
pub(crate) const RETRY: Duration = Duration::from_millis(250);

/// How often a link that cannot watch reads instead.
pub(crate) const POLL: Duration = Duration::from_secs(1);
