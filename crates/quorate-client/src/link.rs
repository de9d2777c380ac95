//! [`Remote`]: the link of a client to the nodes of a cluster.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BoxFuture, ConsistencyLevel};
use quorate_dist_state::internal::{check_read_wait, check_write_wait};
use quorate_dist_state::{Changes, Error, Link};
use quorate_kv::{
    Answer, ClientCall, Command, Failure, Found, Op, Query, ReadLevel, Revision, Seen, WaitCall,
    WriteResponse,
};

use crate::error::CallError;
use crate::polls::PollSlots;
use crate::reconnect::Reconnector;
use crate::retries::Retry;
use crate::watch::Watch;

#[derive(Debug, Clone)]
pub(crate) struct Remote {
    pub(crate) reconnector: Arc<Reconnector>,
    pub(crate) poll_slots: Arc<PollSlots>,
}

impl Remote {
    pub(crate) fn new(reconnector: Arc<Reconnector>) -> Self {
        Self { reconnector, poll_slots: Arc::new(PollSlots::new()) }
    }
}

impl Link for Remote {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            check_write_wait(wait)?;
            let retry = if is_idempotent(&command) { Retry::Numbered } else { Retry::Never };
            let answer = self.ask(ClientCall::Write { command, level }, wait, retry).await?;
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
            check_read_wait(level, wait)?;
            match self.ask(ClientCall::Read { query, level }, wait, Retry::Always).await {
                Ok(Answer::Found { found, revision }) => Ok((found, revision)),
                Ok(_) => Err(Failure::ForwardLost.into()),
                Err(error) => Err(error.of_read()),
            }
        })
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(Watch::new(self.clone(), prefix, since), since)
    }

    fn changed<'a>(
        &'a self,
        prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            match self.poll(WaitCall::Change { prefix: prefix.to_owned(), seen }, wait).await {
                Ok(Found::Changed(number)) => Ok(number),
                // The deadline can pass while the response is in flight.
                Err(CallError::Unknown(_)) => Ok(seen),
                Err(error) => Err(error.into()),
                Ok(_) => Err(CallError::UNEXPECTED.into()),
            }
        })
    }
}

/// Whether `command` is safe to retry. At worst, an unused session is left to expire.
const fn is_idempotent(command: &Command) -> bool {
    command.tag.is_some()
        || matches!(
            command.op,
            Op::OpenSession { .. }
                | Op::KeepAlive { .. }
                | Op::CloseSession { .. }
                // The same owner gets the same ticket, and a ticket can be extended or released again.
                | Op::Lock(_)
        )
}
