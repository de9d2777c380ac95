//! Pending requests and event subscribers of a machine. When the machine stops, closing these
//! collections wakes all callers.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::broadcast;

/// The open requests by their ids.
#[derive(Debug)]
pub struct Requests<K, V>(Mutex<Option<BTreeMap<K, V>>>);

impl<K, V> Default for Requests<K, V> {
    fn default() -> Self {
        Self(Mutex::new(Some(BTreeMap::new())))
    }
}

impl<K: Ord + Copy, V> Requests<K, V> {
    /// Adds a request; `None` after [`close`](Self::close). Dropping the result removes the request,
    /// so that a cancelled call leaves nothing behind.
    #[must_use]
    pub fn insert(&self, id: K, request: V) -> Option<impl Drop + '_> {
        self.with(|requests| requests.insert(id, request))?;
        Some(Registration(self, id))
    }

    /// Removes a request in order to answer it.
    pub fn remove(&self, id: K) -> Option<V> {
        self.with(|requests| requests.remove(&id))?
    }

    /// Runs `access` on the requests; `None` after [`close`](Self::close).
    pub fn with<T>(&self, access: impl FnOnce(&mut BTreeMap<K, V>) -> T) -> Option<T> {
        lock(&self.0).as_mut().map(access)
    }

    /// Drops all requests and refuses new ones.
    pub fn close(&self) {
        lock(&self.0).take();
    }
}

struct Registration<'a, K: Ord + Copy, V>(&'a Requests<K, V>, K);

impl<K: Ord + Copy, V> Drop for Registration<'_, K, V> {
    fn drop(&mut self) {
        self.0.remove(self.1);
    }
}

/// The subscribers to a stream of events.
#[derive(Debug)]
pub struct Listeners<T>(Mutex<Option<broadcast::Sender<T>>>);

impl<T: Clone> Listeners<T> {
    /// Each subscriber may lag behind by `capacity` events.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self(Mutex::new(Some(broadcast::Sender::new(capacity))))
    }

    /// The events from now on. After [`close`](Self::close), the stream ends at once.
    pub fn subscribe(&self) -> broadcast::Receiver<T> {
        lock(&self.0).as_ref().map_or_else(|| broadcast::channel(1).1, broadcast::Sender::subscribe)
    }

    /// Sends `event` to the subscribers, if there are any.
    pub fn send(&self, event: T) {
        if let Some(sender) = lock(&self.0).as_ref() {
            // An error means that there is no subscriber.
            let _ = sender.send(event);
        }
    }

    /// Ends all streams.
    pub fn close(&self) {
        lock(&self.0).take();
    }
}

/// Ignores poisoning: after a panic, the waiting callers must still be woken.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
