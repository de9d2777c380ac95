//! [`State`]: the handle to the shared state.
//!
//! Most of its methods are in the folder of their topic: `collections`, `keys`, `locks` or `runner`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::ConsistencyLevel;
use quorate_kv::Revision;
use quorate_kv::internal::DEFAULT_CALL;

use crate::backend::Backend;
use crate::lifecycle::NoHooks;
use crate::lifecycle::shutdown_steps::{InUse, ShutdownSteps};
use crate::link::Link;
use crate::link::own_link::OwnLink;
use crate::link::wrapper::{LinkWrapper, wrapped};
use crate::locks::failover_fencing::FailoverStore;
use crate::locks::fencing::Fence;
use crate::pools::Pools;
use crate::process::{LinkProfile, Process};

/// A handle to the shared state: of a node in this process, a remote cluster, a PostgreSQL database or memory. It is cheap
/// to clone.
///
/// Most services need only the first rows:
///
/// | to | call |
/// |---|---|
/// | store typed values | [`collection`](Self::collection), and [`transact`](Self::transact) for several keys |
/// | run work on one instance | [`job`](Self::job) in a [`runner`](Self::runner) |
/// | lock | [`lock`](Self::lock) or [`exclusively`](Self::exclusively) |
/// | change the timeout or the level | [`within`](Self::within), [`at_level`](Self::at_level) |
/// | store bytes, without a collection | [`get`](Self::get), [`set`](Self::set), [`list`](Self::list), [`changes`](Self::changes), [`transaction`](Self::transaction) |
///
/// The guides to the [shared state](REPOSITORY/blob/HEAD/docs/guides/state.md),
/// [locks](REPOSITORY/blob/HEAD/docs/guides/locks.md) and [jobs](REPOSITORY/blob/HEAD/docs/guides/jobs.md) have examples.
///
/// Any node accepts any call and forwards it to the leader. Every call ends by its deadline, and fails with an
/// [`Error`](crate::Error).
///
/// Unless a method says otherwise, reads fail as [`get`](Self::get) does and are cancel safe. Writes fail as
/// [`set`](Self::set) does, and may or may not take effect if their future is dropped.
#[derive(Clone)]
pub struct State {
    pub(crate) backend: Arc<Backend>,
    /// Set if this handle serves a lock or a registration, whose release a shutdown waits for.
    pub(crate) _in_use: Option<InUse>,
    pub(crate) wait: Duration,
    pub(crate) level: Option<ConsistencyLevel>,
    /// Writes take effect only while these locks are held.
    pub(crate) under: Option<Fence>,
    /// If this handle serves a lock: the fence that the lock's own one extends.
    pub(crate) acquired_under: Option<Fence>,
    /// Whether a call adds the locks of the scope in which it begins.
    pub(crate) takes_scope: bool,
    /// Whether this handle makes the calls of other processes, which may write the keys that this one has registered.
    pub(crate) is_relay: bool,
    /// Where this handle keeps locks and records as a `LockService`, if not in the shared state.
    pub(crate) external: Option<Arc<FailoverStore>>,
    /// The owner of locks that are acquired through this handle.
    pub(crate) owner: Option<Arc<str>>,
    /// The name of the instance for which this handle acquires locks, if that isn't this process.
    pub(crate) caller: Option<Arc<str>>,
    /// The number of the call for which this handle extends and releases a lock.
    pub(crate) call: u64,
    /// Whether writes of keys are retried in a session.
    pub(crate) retries: bool,
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("State").field(&self.backend).finish()
    }
}

/// # Revisions and links
impl State {
    /// The highest revision in any response to a handle of this node or client. Pass it to
    /// [`get_since`](Self::get_since), here or at another node.
    ///
    /// The following writes don't count. After a [`get`](Self::get), those of them that are committed do:
    ///
    /// - writes at [`Eventual`](ConsistencyLevel::Eventual) and results of
    ///   [`get_dirty`](Self::get_dirty), which may be rolled back
    /// - writes that ended as unknown, or that only `await_level` reported as committed
    #[must_use]
    pub fn seen(&self) -> Revision {
        self.process().seen()
    }

    /// A handle over a [`Link`] of your own. Its background tasks run on the current tokio runtime.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    #[must_use]
    pub fn over(link: impl Link) -> Self {
        let process =
            Process::new(ShutdownSteps::default(), Arc::new(NoHooks), LinkProfile::default());
        let link = wrapped(Arc::new(link), OwnLink { runtime: process.runtime().clone() });
        Backend::new(link, None, process).into_state()
    }

    /// The same handle, but its calls pass through `wrapper`, for example to be counted or traced. It keeps its options,
    /// and shares the sessions, the fences, the health and the shutdown of this handle.
    #[must_use]
    #[doc(alias = "map_link")]
    pub fn wrap_link(&self, wrapper: impl LinkWrapper) -> Self {
        Self { backend: Arc::new(self.backend.wrap(wrapper)), ..self.clone() }
    }

    pub(crate) const fn new(backend: Arc<Backend>) -> Self {
        Self {
            backend,
            _in_use: None,
            wait: WAIT,
            level: None,
            under: None,
            acquired_under: None,
            takes_scope: true,
            is_relay: false,
            external: None,
            owner: None,
            caller: None,
            call: DEFAULT_CALL,
            retries: false,
        }
    }

    /// A handle over the same link, with the default options.
    pub(crate) fn with_defaults(&self) -> Self {
        Self::new(Arc::clone(&self.backend))
    }

    /// A handle over the link inside of all wrappers, with the default options.
    pub(crate) fn without_wrappers(&self) -> Self {
        Self::new(Arc::clone(self.backend.innermost()))
    }

    /// A copy of this handle. If it `delays` the stop, a shutdown waits a moment until the copy is dropped.
    pub(crate) fn delaying_stop(&self, delays: bool) -> Self {
        let in_use = delays.then(|| self.shutdown_steps().delay_close());
        Self { _in_use: in_use, ..self.clone() }
    }

    pub(crate) fn link(&self) -> &Arc<dyn Link> {
        self.backend.link()
    }

    pub(crate) fn process(&self) -> &Arc<Process> {
        self.backend.process()
    }

    pub(crate) fn pools(&self) -> &Pools {
        self.process().pools()
    }

    pub(crate) fn shutdown_steps(&self) -> &ShutdownSteps {
        self.process().lifecycle().steps()
    }

    /// Spawns `task`, even if the caller is outside of any runtime.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.process().runtime().spawn(task);
    }
}

/// The default timeout of a call.
pub(crate) const WAIT: Duration = Duration::from_secs(5);
