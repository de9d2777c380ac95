//! [`LinkWrapper`]: observes, delays or fails the calls on their way to a [`Link`].

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BoxFuture, ConsistencyLevel};
use quorate_kv::{Command, Found, Query, ReadLevel, Revision, Seen, WriteResponse};

use super::changes::Changes;
use super::{Link, TakeLock, TakenLock};
use crate::error::Error;

/// Counts, traces, delays or fails the calls of a handle: see [`State::wrap_link`](crate::State::wrap_link).
///
/// Each method passes its call on to `link` by default, so implement only those that you need, with `async fn`. They
/// must keep the promises of the same methods of [`Link`].
///
/// A wrapper must not change keys, values or the names of locks, because all handles of a process share their fences,
/// registrations and sessions, and concurrent updates share their reads. To separate tenants, give each one a collection with its own prefix.
pub trait LinkWrapper: Send + Sync + 'static {
    /// Wraps [`Link::write`]. It also sees the commands of sessions and jobs, and the renewals and releases of locks.
    /// Their acquisition passes through [`take_lock`](Self::take_lock) instead.
    fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteResponse, Error>> + Send {
        link.write(command, level, wait)
    }

    /// Wraps [`Link::read`].
    fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> impl Future<Output = Result<(Found, Revision), Error>> + Send {
        link.read(query, level, wait)
    }

    /// Wraps [`Link::changes`].
    fn changes(&self, link: &Arc<dyn Link>, prefix: Bytes, since: Seen) -> Changes {
        link.changes(prefix, since)
    }

    /// Wraps [`Link::changed`].
    fn changed(
        &self,
        link: &Arc<dyn Link>,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> impl Future<Output = Result<u64, Error>> + Send {
        async move { link.changed(prefix, seen, wait).await }
    }

    /// Wraps [`Link::take_lock`].
    fn take_lock(
        &self,
        link: &Arc<dyn Link>,
        call: TakeLock,
    ) -> impl Future<Output = Result<TakenLock, Error>> + Send {
        link.take_lock(call)
    }
}

/// The link that results from `wrapper` around `link`.
pub fn wrapped(link: Arc<dyn Link>, wrapper: impl LinkWrapper) -> Arc<dyn Link> {
    Arc::new(Wrapped { link, wrapper })
}

struct Wrapped<W> {
    link: Arc<dyn Link>,
    wrapper: W,
}

#[deny(clippy::missing_trait_methods, reason = "a default of `Link` would bypass the wrapped link")]
impl<W: LinkWrapper> Link for Wrapped<W> {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(self.wrapper.write(&self.link, command, level, wait))
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        Box::pin(self.wrapper.read(&self.link, query, level, wait))
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        self.wrapper.changes(&self.link, prefix, since)
    }

    fn history(&self, wait: Duration) -> BoxFuture<'_, Result<u64, Error>> {
        self.link.history(wait)
    }

    fn changed<'a>(
        &'a self,
        prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(self.wrapper.changed(&self.link, prefix, seen, wait))
    }

    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, Error>> {
        Box::pin(self.wrapper.take_lock(&self.link, call))
    }
}

impl<W> fmt::Debug for Wrapped<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Wrapped").field(&self.link).finish()
    }
}
