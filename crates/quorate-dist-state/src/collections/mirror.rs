//! [`Mirror`]: a copy of a collection in this process.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Unanswered, buggify};
use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use super::Collection;
use super::encoding::check_is_text;
use super::follower::{Follower, Update, Values, apply};
use crate::error::Error;
use crate::lifecycle::Lifecycle;
use crate::lifecycle::shutdown_steps::{ShutdownSteps, WATCH_END_PAUSE};
use crate::state::State;

/// A local cache of a collection, which a background task keeps up to date: see [`Collection::mirror`]. Clones share
/// the cache, and the task ends with the last one.
///
/// Reads wait for the first listing, so a new mirror never looks empty. After that they never wait and never touch the
/// node, and they see each transaction as a whole or not at all. They may be stale: usually by milliseconds, but during
/// an outage for as long as it lasts, which [`error`](Self::error) reports. Reads fail if waiting won't help, because
/// the node in this process has stopped or a remote cluster refuses this client. All methods are cancel safe.
#[derive(Clone)]
pub struct Mirror<T> {
    cache: watch::Receiver<Cache<T>>,
    wait: Duration,
    shutdown_steps: ShutdownSteps,
    /// When a call of `changed` began the pause before it reports the shutdown. A cancelled call must not restart it.
    pause_began: Option<Instant>,
}

struct Cache<T> {
    /// `None` until the first listing.
    values: Option<Values<T>>,
    /// Why the mirror is not following its collection at the moment.
    error: Option<Error>,
    /// Whether the task has ended, so that `error` is final.
    has_ended: bool,
}

impl<T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static> Collection<T> {
    /// Starts a local cache of this collection.
    #[must_use]
    pub fn mirror(&self) -> Mirror<T> {
        self.mirror_from(Follower::new(self.clone()))
    }

    fn mirror_from(&self, follower: Follower<T>) -> Mirror<T> {
        let (sender, cache) = watch::channel(Cache { values: None, error: None, has_ended: false });
        let writer = CacheWriter { sender, why_ended: None };
        self.state.spawn(follow(follower, self.state.lifecycle(), writer));
        let shutdown_steps = self.state.shutdown_steps().clone();
        Mirror { cache, wait: self.state.wait, shutdown_steps, pause_began: None }
    }
}

/// A mirror of the keys that begin with `prefix`, whose values need not be JSON.
pub fn mirror_bytes(state: &State, prefix: &str) -> Mirror<Bytes> {
    let collection = state.collection(prefix);
    collection.mirror_from(Follower::with_decoder(collection.clone(), |key, value| {
        check_is_text(key).map(|()| Bytes::copy_from_slice(value))
    }))
}

async fn follow<T>(mut follower: Follower<T>, lifecycle: Lifecycle, mut writer: CacheWriter<T>)
where
    T: Serialize + DeserializeOwned + Send + Sync + 'static,
{
    loop {
        let next = tokio::select! {
            biased;
            () = writer.sender.closed() => return,
            next = follower.next() => next,
        };
        let Some(next) = next else { break };
        writer.sender.send_if_modified(|cache| match next {
            Ok(update) => cache.update(update),
            Err(error) => cache.fail(error),
        });
        if buggify("a reader runs between two updates of a mirror") {
            yield_now().await;
        }
    }
    let cause = lifecycle.hooks().stopped().await.err().unwrap_or(Unanswered::Stopped);
    writer.why_ended = Some(cause.into());
}

/// Makes reads fail when the task ends, even by a panic or with its runtime.
struct CacheWriter<T> {
    sender: watch::Sender<Cache<T>>,
    why_ended: Option<Error>,
}

impl<T> Drop for CacheWriter<T> {
    fn drop(&mut self) {
        let error = self.why_ended.take().unwrap_or_else(|| {
            let why = "the task of the mirror has panicked, or its runtime has shut down";
            Error::new(ErrorKind::Unavailable, why)
        });
        // Closing the channel wakes the readers. A notification would look like a change.
        self.sender.send_if_modified(|cache| {
            cache.error = Some(error);
            cache.has_ended = true;
            false
        });
    }
}

impl<T> Cache<T> {
    /// The error with which reads fail, because it will not pass by itself.
    fn lasting_error(&self) -> Option<&Error> {
        let error = self.error.as_ref()?;
        let is_lasting = matches!(error.kind(), ErrorKind::Rejected | ErrorKind::LockLost);
        (is_lasting || self.has_ended).then_some(error)
    }

    /// Whether a read has nothing to wait for.
    fn is_settled(&self) -> bool {
        self.values.is_some() || self.lasting_error().is_some()
    }

    /// Returns whether readers must be woken.
    fn fail(&mut self, error: Error) -> bool {
        if self.error.is_none() {
            tracing::warn!(%error, "a mirror cannot follow its collection; retrying");
        }
        let could_be_read = self.lasting_error().is_none();
        self.error = Some(error);
        could_be_read && self.lasting_error().is_some()
    }

    /// Returns whether readers must be woken.
    fn update(&mut self, update: Update<T>) -> bool {
        if self.error.take().is_some() {
            tracing::info!("a mirror follows its collection again");
        }
        let values = self.values.get_or_insert_default();
        match update {
            Update::Listing(all) => {
                for (key, value) in &all {
                    warn_if_newly_undecodable(values, key, value);
                }
                *values = all;
                true
            }
            Update::Changes(changes) => {
                let has_changed = !changes.is_empty();
                for (key, value) in changes {
                    if let Some(value) = &value {
                        warn_if_newly_undecodable(values, &key, value);
                    }
                    apply(values, key, value);
                }
                has_changed
            }
        }
    }
}

fn warn_if_newly_undecodable<T>(values: &Values<T>, key: &str, value: &Result<T, Error>) {
    if let Err(error) = value
        && !matches!(values.get(key), Some(Err(_)))
    {
        tracing::warn!(%error, "a mirror leaves a value out");
    }
}

impl<T: Clone> Mirror<T> {
    /// The cached value of `key`. After the first listing this never yields, so a long loop needs another await.
    ///
    /// # Errors
    ///
    /// - [`Decode`](ErrorKind::Decode) if the stored value is not a `T`.
    /// - [`Unavailable`](ErrorKind::Unavailable) if the first listing does not arrive within the timeout of the
    ///   collection, or the node in this process has stopped.
    /// - [`Rejected`](ErrorKind::Rejected) if that node has failed, or a remote cluster refuses this client.
    pub async fn get(&self, key: &str) -> Result<Option<T>, Error> {
        self.read(|values| values.get(key).cloned()).await?.transpose()
    }

    /// All cached values, without those that cannot be decoded: [`error`](Self::error) reports them.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get), except for `Decode`.
    pub async fn list(&self) -> Result<BTreeMap<String, T>, Error> {
        let valid = |(key, value): (&String, &Result<T, Error>)| {
            Some((key.clone(), value.as_ref().ok()?.clone()))
        };
        self.read(|values| values.iter().filter_map(valid).collect()).await
    }

    /// Why the cache is stale or incomplete; `None` if it is current. Use it in a health check, for example.
    ///
    /// An outage shows here within 7 s, and until a few seconds after its end. Otherwise this is the
    /// [`Decode`](ErrorKind::Decode) error of the first value that [`list`](Self::list) leaves out, which takes a scan.
    #[must_use]
    pub fn error(&self) -> Option<Error> {
        let cache = self.cache.borrow();
        match (&cache.error, &cache.values) {
            (Some(error), _) => Some(error.clone()),
            (None, Some(values)) => values.values().find_map(|value| value.as_ref().err()).cloned(),
            (None, None) => Some(no_listing()),
        }
    }

    /// Waits until the cache has changed since this handle last returned from here. The first listing is a change.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](ErrorKind::Unavailable) once a [`Runner`](crate::Runner) drains its tasks, or the node
    /// in this process has stopped; [`Rejected`](ErrorKind::Rejected) if it has failed. A loop of
    /// `while mirror.changed().await.is_ok()` therefore ends with the service.
    pub async fn changed(&mut self) -> Result<(), Error> {
        let shutting_down = || Error::new(ErrorKind::Unavailable, "this process is shutting down");
        if self.pause_began.take_if(|began| began.elapsed() >= WATCH_END_PAUSE).is_some() {
            return Err(shutting_down());
        }
        if self.shutdown_steps.is_draining() {
            self.pause_began.get_or_insert_with(Instant::now);
        }
        tokio::select! {
            biased;
            () = self.shutdown_steps.watches_end() => Err(shutting_down()),
            changed = self.cache.changed(), if !self.shutdown_steps.is_draining() => {
                changed.map_err(|_| self.error().unwrap_or_else(shutting_down))
            }
        }
    }

    async fn read<R>(&self, read: impl FnOnce(&Values<T>) -> R) -> Result<R, Error> {
        if !self.cache.borrow().is_settled() {
            // Without a listing, the error below says why.
            let _ = timeout(self.wait, self.cache.clone().wait_for(Cache::is_settled)).await;
        }
        let cache = self.cache.borrow();
        match (&cache.values, cache.lasting_error()) {
            (_, Some(error)) => Err(error.clone()),
            (Some(values), None) => Ok(read(values)),
            (None, None) => Err(cache.error.clone().unwrap_or_else(no_listing)),
        }
    }
}

fn no_listing() -> Error {
    Error::new(ErrorKind::Unavailable, "the mirror has no listing yet")
}

impl<T> fmt::Debug for Mirror<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.cache.borrow().values.as_ref().map(BTreeMap::len);
        f.debug_struct("Mirror").field("keys", &keys).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_loop_that_keeps_cancelling_its_wait_learns_of_the_shutdown() {
        let shutdown_steps = ShutdownSteps::default();
        shutdown_steps.drain_after_work(Duration::ZERO).await;
        let (_sender, cache) =
            watch::channel(Cache { values: None, error: None, has_ended: false });
        let mut mirror =
            Mirror::<u32> { cache, wait: Duration::ZERO, shutdown_steps, pause_began: None };
        let tick = Duration::from_millis(20);
        let busy = async { while timeout(tick, mirror.changed()).await.is_err() {} };
        timeout(Duration::from_secs(1), busy).await.unwrap();
    }
}
