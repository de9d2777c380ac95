//! Nomination of the master by an external source: a setting, an operator or a lock service.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use serde::{Deserialize, Serialize};

use crate::box_future::BoxFuture;
use crate::id::{Epoch, NodeId};

/// The nomination of a node as master (leader) by an external source.
///
/// A nomination alone does not make a node the leader, because two nodes can be nominated at the same time, even with
/// equal numbers. The nominated node campaigns, and a quorum decides whether it leads. Of two nominated nodes, the node
/// with the higher pair of epoch and owner takes precedence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MasterNomination {
    /// The source's own number of the nomination. It is independent of terms.
    pub epoch: Epoch,
    /// The nominated node.
    pub owner: NodeId,
}

impl MasterNomination {
    /// The nomination of `owner` with the number `epoch`.
    #[must_use]
    pub const fn new(epoch: u64, owner: NodeId) -> Self {
        Self { epoch: Epoch(epoch), owner }
    }
}

/// A source that nominates the master: a setting, an operator, a lock service, gossip.
///
/// Each node asks its own source. While the sources disagree, leadership can change often, but the
/// data is safe: there is at most one leader per term. `quorate_lock::check_master_source` tests an implementation.
pub trait MasterSource: Send {
    /// Returns the current nomination at the first call, and waits for a newer nomination at each
    /// later call. A newer nomination has a higher epoch, wakes a waiting call, and is returned once. Nominations that
    /// were replaced between two calls may be skipped.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no nomination, even if it was never polled. A node drops it after 500 ms and calls
    /// again. A source may query a server in each call, but must keep a request or a pause that can take longer than
    /// that outside of the future, for example in a task.
    fn named(&mut self) -> BoxFuture<'_, MasterNomination>;

    /// Why the source currently cannot nominate anybody, for the node's health summary. It is `None` while the source
    /// works, which is also the default.
    fn problem(&self) -> Option<String> {
        None
    }
}

impl<T: MasterSource + ?Sized> MasterSource for Box<T> {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        (**self).named()
    }

    fn problem(&self) -> Option<String> {
        (**self).problem()
    }
}

/// A source that always nominates the same node, as in a configuration file.
#[derive(Debug, Clone)]
pub struct FixedMaster {
    nomination: Option<MasterNomination>,
}

impl FixedMaster {
    /// Nominates `owner`.
    #[must_use]
    pub const fn new(owner: NodeId) -> Self {
        Self { nomination: Some(MasterNomination::new(0, owner)) }
    }
}

impl MasterSource for FixedMaster {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        // Taken during the poll, so that dropping a future that was never polled doesn't lose the nomination.
        Box::pin(poll_fn(|_| self.nomination.take().map_or(Poll::Pending, Poll::Ready)))
    }
}

/// A source in which the program itself nominates the master, for example at the request of an operator or a lock
/// service.
///
/// All clones share the nomination: each clone returns it once.
///
/// ```
/// use quorate_core::{MasterNomination, MasterSource as _, NamedMaster, NodeId};
/// use std::task::{Context, Poll, Waker};
///
/// let master = NamedMaster::new();
/// let mut source = master.clone();
/// let mut poll = || source.named().as_mut().poll(&mut Context::from_waker(Waker::noop()));
/// assert_eq!(poll(), Poll::Pending);
/// let nomination = MasterNomination::new(1, NodeId::new("a").unwrap());
/// master.name(nomination.clone());
/// assert_eq!(poll(), Poll::Ready(nomination));
/// assert_eq!(poll(), Poll::Pending);
/// ```
pub struct NamedMaster {
    shared: Arc<Mutex<Shared>>,
    /// The number of this clone.
    clone: u64,
    /// The version of the nomination that this clone returned last.
    returned: u64,
}

/// The state that all clones share.
#[derive(Default)]
struct Shared {
    nomination: Option<MasterNomination>,
    /// Increases with each nomination.
    version: u64,
    /// The waker of each waiting clone; at most one per clone.
    waiting: BTreeMap<u64, Waker>,
    clones: u64,
}

impl NamedMaster {
    /// A source without a nomination.
    #[must_use]
    pub fn new() -> Self {
        Self { shared: Arc::default(), clone: 0, returned: 0 }
    }

    /// Nominates a master and replaces the previous nomination, even if that had a higher number.
    ///
    /// Use increasing numbers. Otherwise, if two nodes have different nominations, the older one can take precedence.
    pub fn name(&self, nomination: MasterNomination) {
        let waiting = {
            let mut shared = self.shared();
            shared.nomination = Some(nomination);
            shared.version += 1;
            take(&mut shared.waiting)
        };
        for waker in waiting.into_values() {
            waker.wake();
        }
    }

    /// The current nomination; `None` before the first one.
    #[must_use]
    pub fn nomination(&self) -> Option<MasterNomination> {
        self.shared().nomination.clone()
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        // No code that holds the lock can panic.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll(&mut self, context: &Context<'_>) -> Poll<MasterNomination> {
        let mut shared = self.shared();
        let version = shared.version;
        if version > self.returned
            && let Some(nomination) = shared.nomination.clone()
        {
            drop(shared);
            self.returned = version;
            return Poll::Ready(nomination);
        }
        shared.waiting.insert(self.clone, context.waker().clone());
        Poll::Pending
    }
}

impl MasterSource for NamedMaster {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        Box::pin(poll_fn(|context| self.poll(context)))
    }
}

impl Clone for NamedMaster {
    /// The clone returns the current nomination at its first call, even if `self` has already returned it.
    fn clone(&self) -> Self {
        let clone = {
            let mut shared = self.shared();
            shared.clones += 1;
            shared.clones
        };
        Self { shared: Arc::clone(&self.shared), clone, returned: 0 }
    }
}

impl Default for NamedMaster {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for NamedMaster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NamedMaster").field(&self.nomination()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct WakeCounter(AtomicU32);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn nomination(epoch: u64, owner: &str) -> MasterNomination {
        MasterNomination::new(epoch, NodeId::new(owner).unwrap())
    }

    fn poll(source: &mut dyn MasterSource, wakes: &Arc<WakeCounter>) -> Option<MasterNomination> {
        let waker = Waker::from(Arc::clone(wakes));
        match source.named().as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(nomination) => Some(nomination),
            Poll::Pending => None,
        }
    }

    #[test]
    fn nominations_are_ordered_by_epoch_and_then_by_owner() {
        assert!(nomination(1, "b") > nomination(1, "a") && nomination(2, "a") > nomination(1, "b"));
    }

    #[test]
    fn a_fixed_master_is_nominated_once_also_after_a_dropped_future() {
        let mut source = FixedMaster::new(NodeId::new("a").unwrap());
        let wakes = Arc::default();
        drop(source.named());
        assert_eq!(poll(&mut source, &wakes), Some(nomination(0, "a")));
        assert_eq!(poll(&mut source, &wakes), None);
    }

    #[test]
    fn every_clone_is_woken_and_returns_the_newest_nomination_once() {
        let master = NamedMaster::new();
        let wakes = Arc::<WakeCounter>::default();
        let mut sources = [master.clone(), master.clone()];
        for _ in 0..3 {
            assert!(sources.iter_mut().all(|source| poll(source, &wakes).is_none()));
        }
        master.name(nomination(1, "a"));
        assert_eq!(wakes.0.load(Ordering::Relaxed), 2, "one wake per clone, not per poll");
        master.name(nomination(2, "b"));
        for source in &mut sources {
            assert_eq!(poll(source, &wakes), Some(nomination(2, "b")));
            assert_eq!(poll(source, &wakes), None);
        }
        assert_eq!(poll(&mut sources[0].clone(), &wakes), Some(nomination(2, "b")));
    }
}
