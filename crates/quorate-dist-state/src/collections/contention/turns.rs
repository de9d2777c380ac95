//! Turns: a fair read-write lock for each key, which orders the transactions and updates of one process.
//!
//! The first attempt of a transaction only tries to take the turns of the keys that it writes. A retry, like a round of
//! updates, waits for the turns of all its keys before it reads, so that nobody in the process can make it fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Readers share a turn, and a writer has it alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    #[default]
    Read,
    Write,
}

impl Access {
    const fn permits(self) -> u32 {
        match self {
            Self::Read => 1,
            Self::Write => READERS_MAX,
        }
    }
}

const READERS_MAX: u32 = 1 << 20;

/// One wait for a hot key, and one for another key that happens to be busy too.
const EMPTY_HANDED_WAITS: u32 = 2;

/// The queues of all keys whose turn a call holds or waits for.
#[derive(Debug, Default, Clone)]
pub(crate) struct Turns(Arc<Mutex<BTreeMap<Bytes, Queue>>>);

#[derive(Debug)]
struct Queue {
    permits: Arc<Semaphore>,
    interests: usize,
    /// Never sends anything. It closes when the last call leaves.
    in_use: watch::Sender<()>,
}

impl Turns {
    /// A channel that closes when the last call leaves the queue of `key`; `None` if that is empty.
    pub(super) fn in_use(&self, key: &Bytes) -> Option<watch::Receiver<()>> {
        self.0.lock().get(key).map(|queue| queue.in_use.subscribe())
    }

    pub(crate) fn join(&self, key: &Bytes) -> KeyInterest {
        let mut queues = self.0.lock();
        let queue = queues.entry(key.clone()).or_insert_with(|| Queue {
            permits: Arc::new(Semaphore::new(READERS_MAX as usize)),
            interests: 0,
            in_use: watch::Sender::new(()),
        });
        queue.interests += 1;
        KeyInterest { turns: self.clone(), key: key.clone(), permits: Arc::clone(&queue.permits) }
    }
}

/// A call in the queue of a key.
#[derive(Debug)]
pub(crate) struct KeyInterest {
    turns: Turns,
    key: Bytes,
    permits: Arc<Semaphore>,
}

impl Drop for KeyInterest {
    fn drop(&mut self) {
        let mut queues = self.turns.0.lock();
        let Some(queue) = queues.get_mut(&self.key) else { return };
        queue.interests -= 1;
        if queue.interests == 0 {
            queues.remove(&self.key);
        }
    }
}

#[derive(Debug)]
struct Turn {
    access: Access,
    permit: Option<OwnedSemaphorePermit>,
    _interest: KeyInterest,
}

/// The turns that one call holds.
#[derive(Debug)]
pub(crate) struct HeldTurns {
    turns: Turns,
    held: BTreeMap<Bytes, Turn>,
}

impl HeldTurns {
    pub(super) fn new(turns: &Turns) -> Self {
        Self { turns: turns.clone(), held: BTreeMap::new() }
    }

    /// Takes the `wanted` turns without waiting. Fails with a key whose turn is busy.
    pub(crate) fn try_take(&mut self, wanted: &BTreeMap<Bytes, Access>) -> Result<(), Bytes> {
        wanted.iter().try_for_each(|(key, access)| self.try_take_one(key, *access))
    }

    /// Waits for the `wanted` turns. At first it holds none while it waits, so that the queue of a hot key doesn't block
    /// other keys. That could starve a call with several busy keys, so it later takes them in key order, which can't deadlock.
    pub(crate) async fn take(&mut self, wanted: &BTreeMap<Bytes, Access>) {
        let mut waits = 0;
        while let Err(busy) = self.try_take(wanted) {
            waits += 1;
            if waits <= EMPTY_HANDED_WAITS {
                self.held.clear();
            } else {
                self.held.retain(|key, _| *key < busy);
            }
            let access = wanted[&busy];
            let interest = self.turns.join(&busy);
            let acquired = Arc::clone(&interest.permits).acquire_many_owned(access.permits());
            let permit = acquired.await.expect("the semaphore is never closed");
            self.held.insert(busy, Turn { access, permit: Some(permit), _interest: interest });
        }
    }

    fn try_take_one(&mut self, key: &Bytes, access: Access) -> Result<(), Bytes> {
        if self.held.get(key).is_some_and(|turn| turn.access >= access) {
            return Ok(());
        }
        let interest = self.turns.join(key);
        // A reader that becomes a writer would be in its own way.
        self.held.remove(key);
        let acquired = Arc::clone(&interest.permits).try_acquire_many_owned(access.permits());
        let permit = acquired.map_err(|_| key.clone())?;
        self.held.insert(key.clone(), Turn { access, permit: Some(permit), _interest: interest });
        Ok(())
    }
}

/// Releases all turns in one step. Otherwise a successor on another thread could get one, find the next still busy, and
/// lose its place.
impl Drop for HeldTurns {
    fn drop(&mut self) {
        let _queues = self.turns.0.lock();
        for turn in self.held.values_mut() {
            drop(turn.permit.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    fn wanted(keys: &[&'static str], access: Access) -> BTreeMap<Bytes, Access> {
        keys.iter().map(|key| (Bytes::from(*key), access)).collect()
    }

    #[test]
    fn readers_share_a_turn_and_the_last_one_may_write() {
        let turns = Turns::default();
        let [mut first, mut second] = [(); 2].map(|()| HeldTurns::new(&turns));
        assert_eq!(first.try_take(&wanted(&["a"], Access::Read)), Ok(()));
        assert_eq!(second.try_take(&wanted(&["a"], Access::Read)), Ok(()));
        assert_eq!(first.try_take(&wanted(&["a"], Access::Write)), Err("a".into()));
        assert_eq!(second.try_take(&wanted(&["a"], Access::Write)), Ok(()));

        let in_use = turns.in_use(&"a".into()).unwrap();
        assert!(in_use.has_changed().is_ok());
        drop(second);
        assert!(in_use.has_changed().is_err());
        assert!(turns.0.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiter_holds_nothing_at_first_and_then_only_earlier_keys() {
        let turns = Turns::default();
        let read = |key| {
            let mut reader = HeldTurns::new(&turns);
            reader.try_take(&wanted(&[key], Access::Read)).ok().map(|()| reader)
        };
        let keys = ["a", "b", "c"];
        let all = wanted(&keys, Access::Write);
        let mut waiter = HeldTurns::new(&turns);
        let mut waiting = pin!(waiter.take(&all));

        // No reader may overtake the waiter, so the busy key doesn't count as free either.
        let mut blocker = None;
        for (busy, free) in [("b", "ac"), ("c", "ab"), ("b", "c")] {
            blocker = read(busy);
            assert_eq!(waiting.as_mut().now_or_never(), None);
            assert_eq!(
                keys.into_iter().filter(|key| read(key).is_some()).collect::<String>(),
                free
            );
        }
        drop(blocker);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
