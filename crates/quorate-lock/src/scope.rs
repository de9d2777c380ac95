//! [`Scope`]: the locks under which the current code runs.
//!
//! The work of a job, of the primary and of [`Lock::run`](crate::Lock::run) is polled inside a scope. A service that can fence writes looks
//! the scope up at the start of each call, so the work is fenced whichever handle it uses. Spawned tasks inherit nothing.

use std::any::Any;
use std::sync::Arc;

use quorate_core::internal::GuardStatus;
use quorate_core::mutant;

tokio::task_local! {
    static CURRENT: Scope;
}

/// The locks around some work, the outermost first. It doesn't keep them held.
#[derive(Debug, Clone, Default)]
pub struct Scope(Vec<ScopedLock>);

/// A lock in a [`Scope`].
#[derive(Debug, Clone)]
pub struct ScopedLock {
    /// The result of [`LockService::fence`](quorate_core::LockService::fence).
    pub fence: Arc<dyn Any + Send + Sync>,
    /// Whether the lock is held, lost or released.
    pub status: Arc<GuardStatus>,
}

impl Scope {
    /// The scope of the calling code.
    #[must_use]
    pub fn current() -> Self {
        Self::with_current(Self::clone).unwrap_or_default()
    }

    /// Calls `read` with the scope of the calling code, if it has one.
    pub fn with_current<T>(read: impl FnOnce(&Self) -> T) -> Option<T> {
        CURRENT.try_with(read).ok()
    }

    /// The locks, the outermost first.
    #[must_use]
    pub fn locks(&self) -> &[ScopedLock] {
        &self.0
    }

    /// This scope with the locks of `inner` inside it.
    #[must_use]
    pub fn nest(mut self, inner: &Self) -> Self {
        self.0.extend_from_slice(&inner.0);
        self
    }

    /// Runs `work` in this scope, in place of the current one.
    pub fn enter<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        let scope = if mutant!("scope-does-not-fence") { Self::default() } else { self };
        CURRENT.scope(scope, work)
    }
}

impl FromIterator<ScopedLock> for Scope {
    fn from_iter<I: IntoIterator<Item = ScopedLock>>(locks: I) -> Self {
        Self(locks.into_iter().collect())
    }
}

/// Work under a lock that has not finished. Dropping it [interrupts](GuardStatus::interrupt) that work.
pub(crate) struct Unfinished(Vec<Arc<GuardStatus>>);

impl Unfinished {
    /// The `scope` of the work consists of `lock` alone.
    pub(crate) fn new(lock: &Arc<GuardStatus>, scope: &Scope) -> Self {
        let of_work = scope.locks().iter().map(|scoped| &scoped.status);
        Self(of_work.chain([lock]).cloned().collect())
    }

    /// The work has run to its end.
    pub(crate) fn finish(mut self) {
        self.0.clear();
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        for status in &self.0 {
            status.interrupt();
        }
    }
}
