//! Handles that the public API can't build.

use std::sync::Arc;

use quorate::State;
use quorate::parts::LinkWrapper;
use quorate_dist_state::internal::{
    Backend, LifecycleHooks, LinkProfile, LockQueue, Process, ShutdownSteps, wrapped,
};

/// A handle in which `wrapper` stands for the network. Unlike with `wrap_link`, it sees the commands and the turns of a
/// wait for a lock, and doesn't count as a link that may resend writes.
pub(crate) fn intercepted(state: &State, wrapper: impl LinkWrapper + LockQueue + Clone) -> State {
    let backend = Backend::of(state);
    let link = wrapped(Arc::clone(backend.link()), wrapper.clone());
    Backend::new(link, Some(Arc::new(wrapper)), Arc::clone(backend.process())).into_state()
}

/// What reports the turns of a node or client.
pub(crate) fn lock_queue(state: &State) -> Arc<dyn LockQueue> {
    Arc::clone(Backend::of(state).lock_queue().expect("the handle has no wrapper"))
}

/// A handle over the link of `state` that belongs to another process, with these `hooks`.
pub(crate) fn other_process(state: &State, hooks: impl LifecycleHooks + 'static) -> State {
    let process = Process::new(ShutdownSteps::default(), Arc::new(hooks), LinkProfile::default());
    let link = Arc::clone(Backend::of(state).link());
    Backend::new(link, Some(lock_queue(state)), process).into_state()
}

pub(crate) struct NoHooks;

impl LifecycleHooks for NoHooks {}
