//! [`Bare`]: a link that has only the required methods.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate::parts::Link;
use quorate::{Error, State};
use quorate_core::{BoxFuture, ConsistencyLevel};
use quorate_dist_state::internal::Backend;
use quorate_kv::{Command, Found, Op, Query, ReadLevel, Revision, WriteResponse};

/// It counts the sessions that are opened through it and its clones.
#[derive(Debug, Clone)]
pub(crate) struct Bare {
    link: Arc<dyn Link>,
    sessions: Arc<AtomicU32>,
    write_delay: Duration,
}

impl Bare {
    /// A link to the keys of `state`. The response to each write arrives `write_delay` late.
    pub(crate) fn new(state: &State, write_delay: Duration) -> Self {
        Self { link: Arc::clone(Backend::of(state).link()), sessions: Arc::default(), write_delay }
    }

    pub(crate) fn sessions_opened(&self) -> u32 {
        self.sessions.load(Ordering::Relaxed)
    }
}

impl Link for Bare {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            if matches!(command.op, Op::OpenSession { .. }) {
                self.sessions.fetch_add(1, Ordering::Relaxed);
            }
            let response = self.link.write(command, level, wait).await;
            tokio::time::sleep(self.write_delay).await;
            response
        })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        self.link.read(query, level, wait)
    }
}
