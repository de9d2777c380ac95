//! Fencing: a handle whose writes take effect only while a lock is held.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Fenced, FencingToken};

use super::bytes;
use super::failover_fencing::FailoverStore;
use crate::protocol::answer::NotDone;
use crate::protocol::lock_op::DEFAULT_CALL;
use crate::running::State;
use crate::running::link::Link;

/// The lock on which the writes of a handle depend.
#[derive(Clone)]
pub(in crate::running) struct FencingLock {
    pub(in crate::running) name: Bytes,
    ticket: FencingToken,
    /// The store of the lock, if that is not the shared state.
    external: Option<Arc<FailoverStore>>,
}

impl<L: Link> Fenced for State<L> {
    fn under_lock(&self, name: &str, ticket: FencingToken) -> Self {
        let under = FencingLock { name: bytes(name), ticket, external: self.external.clone() };
        // The program may keep this handle for longer than the lock.
        let state = self.delaying_stop(false);
        Self { under: Some(under), external: None, call: DEFAULT_CALL, ..state }
    }
}

impl<L: Link> State<L> {
    /// The ticket in the shared state that stands for `under`. Getting it reduces `wait`.
    pub(in crate::running) async fn fence(
        &self,
        under: &FencingLock,
        wait: &mut Duration,
    ) -> Result<FencingToken, NotDone> {
        let Some(external) = &under.external else { return Ok(under.ticket) };
        let deadline = BootClock.now() + *wait;
        let ticket = external.proxy_ticket(&self.link, &under.name, under.ticket, *wait).await;
        *wait = deadline.since(BootClock.now());
        ticket
    }
}
