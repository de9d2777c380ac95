//! The shared state of a cluster, as its users call it: [`State`], over any [`Link`].
//!
//! `quorate::State` works over every backend. `quorate_client::Client` and `quorate_postgres::State` are the same handle
//! over one link each.
//!
//! This file defines the handle. Most of its methods are in the file of their topic, such as `reads`,
//! `writes`, `transactions` or `locks`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{ConsistencyLevel, millis};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_kv::{NotDone, Op, Reply, Revision, UnknownOutcome};

use crate::keys::sessions::Session;
use crate::link::{CopyState, Link};
use crate::locks::failover_fencing::FailoverStore;
use crate::locks::fencing::Fence;
use crate::pools::Pools;
use crate::runner::shutdown_steps::{InUse, ShutdownSteps};

/// A handle to the shared state. It is cheap to clone.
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
/// Any node accepts any call and forwards it to the leader. Every call ends by its deadline.
///
/// Unless a method says otherwise, reads fail as [`get`](Self::get) does and are cancel safe. Writes fail as
/// [`set`](Self::set) does, and may or may not take effect if their future is dropped.
#[derive(Clone)]
pub struct State<L> {
    pub(crate) link: L,
    /// `None` if this handle uses the pools of its link. Creating and cloning it then allocates nothing.
    pub(crate) own_pools: Option<Arc<Pools>>,
    /// Set if this handle serves a lock or a registration, whose release a shutdown waits for.
    pub(crate) in_use: Option<InUse>,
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
    /// The number of the call for which this handle extends and releases a lock.
    pub(crate) call: u64,
    /// Whether writes of keys are retried in a session.
    pub(crate) retries: bool,
    /// Whether the reads of a `LockService` may be stale.
    pub(crate) finds_locally: bool,
}

impl<L: fmt::Debug> fmt::Debug for State<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("State").field(&self.link).finish()
    }
}

/// # Links, revisions and sessions
///
/// Collections take care of these.
impl<L: Link> State<L> {
    /// A handle over `link`. To wrap the link of an existing handle, use [`map_link`](Self::map_link).
    pub fn over(link: L) -> Self {
        Self {
            own_pools: link.pools().is_none().then(|| Arc::new(Pools::spare())),
            link,
            in_use: None,
            wait: WAIT,
            level: None,
            under: None,
            acquired_under: None,
            takes_scope: true,
            is_relay: false,
            external: None,
            owner: None,
            call: DEFAULT_CALL,
            retries: false,
            finds_locally: false,
        }
    }

    /// The same handle over a link that wraps this one, for example to count or trace its calls. It keeps its settings
    /// and its [`lifecycle`](Self::lifecycle), so health checks and the shutdown work whatever the wrapper forwards.
    ///
    /// The handles also share their sessions and their queues of updates if the wrapper forwards [`Link::pools`].
    pub fn map_link<M: Link>(self, wrap: impl FnOnce(L) -> M) -> State<M> {
        let wrapped = pools_of(&self);
        let link = wrap(self.link);
        let pools = link.pools().cloned().unwrap_or_default().with_lifecycle_of(wrapped);
        State {
            link,
            own_pools: Some(Arc::new(pools)),
            in_use: self.in_use,
            wait: self.wait,
            level: self.level,
            under: self.under,
            acquired_under: self.acquired_under,
            takes_scope: self.takes_scope,
            is_relay: self.is_relay,
            external: self.external,
            owner: self.owner,
            call: self.call,
            retries: self.retries,
            finds_locally: self.finds_locally,
        }
    }

    pub(crate) fn pools(&self) -> &Pools {
        self.own_pools.as_deref().or_else(|| self.link.pools()).expect("a link keeps its pools")
    }

    pub(crate) fn shutdown_steps(&self) -> &ShutdownSteps {
        self.pools().lifecycle().steps()
    }

    /// A copy of this handle. If it `delays` the stop, a shutdown waits a moment until the copy is dropped.
    pub(crate) fn delaying_stop(&self, delays: bool) -> Self {
        let in_use = delays.then(|| self.shutdown_steps().delay_close());
        Self { in_use, ..self.clone() }
    }

    /// The link through which this handle reaches the cluster.
    pub const fn link(&self) -> &L {
        &self.link
    }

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
        self.link.seen()
    }

    /// Opens a session. Its writes take effect once, however often they are retried. It expires `ttl` after its last
    /// use. The cluster limits `ttl` to 1 s to 24 h; [`Session::keep_alive`] returns the TTL that was granted.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, sessions may remain until their `ttl` has passed.
    pub async fn session(&self, ttl: Duration) -> Result<Session<L>, L::WriteError> {
        match self.run(Op::OpenSession { ttl_ms: millis(ttl) }).await? {
            Reply::Session { session, ttl_ms } => {
                let granted = Duration::from_millis(ttl_ms);
                if ttl_ms < millis(ttl) {
                    tracing::warn!(
                        requested = ?ttl,
                        ?granted,
                        "the TTL of a session was lowered to the maximum, so its keys expire earlier unless it is renewed"
                    );
                }
                Ok(Session::new(self.clone(), session, granted))
            }
            other => Err(unexpected(&other)),
        }
    }
}

/// The pools and the lifecycle of `state`, for a link that wraps its link.
pub fn pools_of<L: Link>(state: &State<L>) -> Pools {
    state.pools().clone()
}

/// # Backups
impl<L: CopyState> State<L> {
    /// A backup of the shared state, with its locks and sessions, as it was at one moment. It contains every write
    /// acknowledged before the call. Writes continue meanwhile.
    ///
    /// Multi-master data is not included. Without a node in this process, it fails as [`Unsupported`](quorate_kv::Failure::Unsupported).
    pub async fn backup(&self) -> L::Backup {
        self.link.backup(self.wait).await
    }
}

/// The error for a reply that belongs to another command, which is a bug.
pub fn unexpected<E: From<NotDone>>(reply: &Reply) -> E {
    tracing::error!(?reply, "a command was answered with another command's reply: this is a bug");
    NotDone::Unknown(UnknownOutcome::ForwardLost).into()
}

/// The default timeout of a call.
pub(crate) const WAIT: Duration = Duration::from_secs(5);
