//! [`Mirror`]: a copy of a collection in this process.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::timeout;

use super::Collection;
use super::events::{Event, Follower};
use crate::running::error::{Error, ErrorKind};
use crate::running::lifecycle::Lifecycle;
use crate::running::link::Link;

/// A local cache of a collection, which a background task keeps up to date: see [`Collection::mirror`]. Clones share
/// the cache, and the task ends with the last one.
///
/// Reads wait for the first listing, so a new mirror never looks empty. After that they never wait and never touch the
/// node. They may be stale: usually by milliseconds, but during an outage for as long as it lasts. All methods are
/// cancel safe.
#[derive(Clone)]
pub struct Mirror<T> {
    cache: watch::Receiver<Cache<T>>,
    wait: Duration,
    lifecycle: Lifecycle,
}

struct Cache<T> {
    /// `None` until the first listing.
    values: Option<Values<T>>,
    /// Why the last attempt to list or watch failed.
    error: Option<Error>,
}

type Values<T> = BTreeMap<String, Result<T, Error>>;

impl<T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// Starts a local cache of this collection.
    #[must_use]
    pub fn mirror(&self) -> Mirror<T> {
        let (sender, cache) = watch::channel(Cache { values: None, error: None });
        self.state.link.spawn(follow(Follower::new(self.clone()), sender));
        Mirror { cache, wait: self.state.wait, lifecycle: self.state.lifecycle().clone() }
    }
}

async fn follow<T, L>(mut follower: Follower<T, L>, sender: watch::Sender<Cache<T>>)
where
    T: Serialize + DeserializeOwned + Send + Sync + 'static,
    L: Link,
{
    loop {
        let next = tokio::select! {
            biased;
            () = sender.closed() => None,
            next = follower.next() => next,
        };
        let Some(next) = next else { return };
        sender.send_if_modified(|cache| cache.apply(next));
    }
}

impl<T> Cache<T> {
    /// Whether a read has nothing to wait for.
    fn is_settled(&self) -> bool {
        self.values.is_some()
            || self.error.as_ref().is_some_and(|error| error.kind() == ErrorKind::Rejected)
    }

    /// Returns whether readers must be woken.
    fn apply(&mut self, event: Result<Event<Result<T, Error>>, Error>) -> bool {
        let event = match event {
            Ok(event) => event,
            Err(error) => {
                if self.error.is_none() {
                    tracing::warn!(%error, "a mirror cannot follow its collection; retrying");
                }
                self.error = Some(error);
                return self.values.is_none() && self.is_settled();
            }
        };
        self.error = None;
        let values = self.values.get_or_insert_default();
        let warn = |key: &String, value: &Result<T, Error>| {
            // Warn only once about a key that stays undecodable.
            if let Err(error) = value
                && !matches!(values.get(key), Some(Err(_)))
            {
                tracing::warn!(%error, "a mirror leaves a value out");
            }
        };
        match event {
            Event::Reset(all) => {
                for (key, value) in &all {
                    warn(key, value);
                }
                *values = all;
            }
            Event::Set(key, value) => {
                warn(&key, &value);
                values.insert(key, value);
            }
            Event::Delete(key) => {
                values.remove(&key);
            }
        }
        true
    }
}

impl<T: Clone> Mirror<T> {
    /// The cached value of `key`.
    ///
    /// # Errors
    ///
    /// [`Decode`](ErrorKind::Decode), or [`Unavailable`](ErrorKind::Unavailable) if the first listing does not arrive
    /// within the timeout of the collection.
    pub async fn get(&self, key: &str) -> Result<Option<T>, Error> {
        self.read(|values| values.get(key).cloned()).await?.transpose()
    }

    /// All cached values, without those that cannot be decoded.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](ErrorKind::Unavailable), as for [`get`](Self::get).
    pub async fn list(&self) -> Result<BTreeMap<String, T>, Error> {
        let valid = |(key, value): (&String, &Result<T, Error>)| {
            Some((key.clone(), value.as_ref().ok()?.clone()))
        };
        self.read(|values| values.iter().filter_map(valid).collect()).await
    }

    /// Waits until the cache has changed since this handle last returned from here. The first listing is a change.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](ErrorKind::Unavailable) once a [`Runner`](crate::running::Runner) drains its tasks, or the node
    /// in this process has stopped. A loop of `while mirror.changed().await.is_ok()` therefore ends with the service.
    pub async fn changed(&mut self) -> Result<(), Error> {
        let cause = tokio::select! {
            biased;
            () = self.lifecycle.watches_end() => "this process is shutting down",
            changed = self.cache.changed(), if !self.lifecycle.is_draining() => match changed {
                Ok(()) => return Ok(()),
                Err(_) => "the node has stopped",
            },
        };
        Err(Error::new(ErrorKind::Unavailable, cause))
    }

    async fn read<R>(&self, read: impl FnOnce(&Values<T>) -> R) -> Result<R, Error> {
        if !self.cache.borrow().is_settled() {
            // Without a listing, the error below says why.
            let _ = timeout(self.wait, self.cache.clone().wait_for(Cache::is_settled)).await;
        }
        let cache = self.cache.borrow();
        match (&cache.values, &cache.error) {
            (Some(values), _) => Ok(read(values)),
            (None, Some(error)) => Err(error.clone()),
            (None, None) => {
                Err(Error::new(ErrorKind::Unavailable, "the mirror has no listing yet"))
            }
        }
    }
}

impl<T> fmt::Debug for Mirror<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.cache.borrow().values.as_ref().map(BTreeMap::len);
        f.debug_struct("Mirror").field("keys", &keys).finish_non_exhaustive()
    }
}
