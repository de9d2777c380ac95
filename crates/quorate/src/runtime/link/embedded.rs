//! [`Embedded`]: the link to the node in this process.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::BoxFuture;
use quorate_dist_state::internal::{Backend, check_read_wait, check_write_wait};
use quorate_dist_state::{Changes, Error, Link, State};
use quorate_kv::{
    Answer, Command, Failure, Found, Query, ReadLevel, Request, Revision, Seen, WriteResponse,
};
use quorate_replication::ConsistencyLevel;

use super::watches::NodeWatch;
use super::witness_polls::WitnessWatch;
use crate::runtime::error::read_result;
use crate::runtime::inner::Inner;

pub(crate) struct Embedded {
    pub(super) inner: Arc<Inner>,
}

impl fmt::Debug for Embedded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Embedded {
    pub(crate) fn new(inner: &Arc<Inner>) -> Self {
        Self { inner: inner.clone() }
    }

    /// A new handle to the shared state of the node.
    pub(crate) fn state(inner: &Arc<Inner>) -> State {
        let link = Arc::new(Self::new(inner));
        Backend::new(link.clone(), Some(link), inner.process.clone()).into_state()
    }

    pub(super) fn check_enabled(&self) -> Result<(), Error> {
        if self.inner.config.state.enabled { Ok(()) } else { Err(Failure::Disabled.into()) }
    }
}

impl Link for Embedded {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            self.check_enabled()?;
            check_write_wait(wait)?;
            let level = level.unwrap_or_else(|| self.inner.current_config.consistency());
            let answer = self.inner.calls.request(Request::Write { command, level }, wait).await;
            Ok(answer.into_write_response()?)
        })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        Box::pin(async move {
            self.check_enabled()?;
            check_read_wait(level, wait)?;
            let answer = self.inner.calls.read(query, level, wait).await;
            read_result(answer, |answer| match answer {
                Answer::Found { found, revision } => Some((found, revision)),
                _ => None,
            })
        })
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        if !self.inner.config.state.enabled {
            return Changes::unsupported(
                "the shared state is off: set `state.enabled`",
                &prefix,
                since,
            );
        }
        if self.inner.config.cluster.witness {
            return Changes::new(WitnessWatch::new(self.inner.clone(), prefix, since), since);
        }
        Changes::new(NodeWatch::new(self.inner.clone(), prefix, since), since)
    }

    fn changed<'a>(
        &'a self,
        prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move { Ok(self.inner.changed(prefix, seen, wait).await?) })
    }
}
