//! [`Backend`]: a link, together with everything that its handles share.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use crate::link::Link;
use crate::link::wrapper::{LinkWrapper, wrapped};
use crate::locks::queue::LockQueue;

use crate::process::Process;
use crate::state::State;

/// Where the calls of a [`State`] go.
pub struct Backend {
    link: Arc<dyn Link>,
    lock_queue: Option<Arc<dyn LockQueue>>,
    process: Arc<Process>,

    /// The backend without any wrappers; `None` if this one has none.
    innermost: Option<Arc<Self>>,
}

// No code of a caller runs in the middle of a change to the shared parts, so a panic leaves them intact.
impl UnwindSafe for Backend {}
impl RefUnwindSafe for Backend {}

impl Backend {
    /// All backends of one `process` must lead to the same keys, because they share its pools.
    pub fn new(
        link: Arc<dyn Link>,
        lock_queue: Option<Arc<dyn LockQueue>>,
        process: Arc<Process>,
    ) -> Self {
        Self { link, lock_queue, process, innermost: None }
    }

    /// The backend of `state`.
    #[must_use]
    pub fn of(state: &State) -> &Self {
        &state.backend
    }

    /// A handle with the default options.
    #[must_use]
    pub fn into_state(self) -> State {
        State::new(Arc::new(self))
    }

    pub(crate) fn wrap(self: &Arc<Self>, wrapper: impl LinkWrapper) -> Self {
        Self {
            link: wrapped(Arc::clone(&self.link), wrapper),
            lock_queue: None,
            process: Arc::clone(&self.process),

            innermost: Some(Arc::clone(self.innermost())),
        }
    }

    pub(crate) fn innermost(self: &Arc<Self>) -> &Arc<Self> {
        self.innermost.as_ref().unwrap_or(self)
    }

    /// The link, with its wrappers.
    #[must_use]
    pub const fn link(&self) -> &Arc<dyn Link> {
        &self.link
    }

    /// What reports the turns at locks, if anything does.
    #[must_use]
    pub const fn lock_queue(&self) -> Option<&Arc<dyn LockQueue>> {
        self.lock_queue.as_ref()
    }

    /// The process that the handles belong to.
    #[must_use]
    pub const fn process(&self) -> &Arc<Process> {
        &self.process
    }

    /// Whether one write may send its command again after a lost response. Any wrapper might.
    #[must_use]
    pub fn resends_writes(&self) -> bool {
        self.innermost.is_some() || !self.process.profile().sends_once
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.link.fmt(f)
    }
}
