//! [`Bare`]: a link that has only the required methods.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate_core::ConsistencyLevel;
use quorate_dist_state::Link;
use quorate_kv::{Command, Op, WriteResponse};

use crate::support::forward::forward;

/// It counts the sessions that are opened through it.
#[derive(Debug, Clone)]
pub(crate) struct Bare<L> {
    link: L,
    sessions: Arc<AtomicU32>,
    write_delay: Duration,
}

impl<L> Bare<L> {
    /// The response to each write arrives `write_delay` late.
    pub(crate) fn new(link: L, write_delay: Duration) -> Self {
        Self { link, sessions: Arc::default(), write_delay }
    }

    pub(crate) fn sessions_opened(&self) -> u32 {
        self.sessions.load(Ordering::Relaxed)
    }
}

impl<L: Link> Link for Bare<L> {
    forward!(types, read, take_lock, watch, changed, seen, spawn);

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, L::WriteError> {
        if matches!(command.op, Op::OpenSession { .. }) {
            self.sessions.fetch_add(1, Ordering::Relaxed);
        }
        let response = self.link.write(command, level, wait).await;
        tokio::time::sleep(self.write_delay).await;
        response
    }
}
