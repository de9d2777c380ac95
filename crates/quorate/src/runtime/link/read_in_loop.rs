//! Reads the newest state inside the node's loop, for backups, listings and the program's state machine.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, ClusterTime, Instant};
use quorate_dist_state::{Error, Link as _};
use quorate_kv::{Failure, Query, ReadLevel, Request, Revision, Store};
use quorate_machine::NodeMachine;
use tokio::sync::oneshot;

use super::embedded::Embedded;
use crate::runtime::error::read_result;

/// The shared state of a node at one moment. It shares its memory with the node's, so don't keep it for long.
#[derive(Debug)]
pub struct StateCopy {
    /// The keys and locks.
    pub store: Store,
    /// The time against which their TTLs count.
    pub now: ClusterTime,
}

impl Embedded {
    pub(crate) async fn copy_of_state(
        &self,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<StateCopy, Error> {
        self.check_enabled()?;
        if self.inner.config.cluster.witness {
            let why = "this node is a witness, which stores no data: query a data node";
            return Err(Failure::Unsupported(why.to_owned()).into());
        }
        let end = BootClock.now() + wait;
        let revision = self.revision_at(level, end).await?;
        let copy = |machine: &NodeMachine| {
            let now = machine.replicator().cluster_time(BootClock.now());
            Some(StateCopy { store: machine.store().clone(), now })
        };
        self.in_state_at(revision, end, copy).await
    }

    /// Runs `call` in the loop of the node when the state contains every write that was acknowledged
    /// before, and again until it returns a value. Returns the value and the newest revision at the call.
    pub(super) async fn in_newest_state<T: Send + 'static>(
        &self,
        wait: Duration,
        call: impl FnMut(&NodeMachine) -> Option<T> + Send + 'static,
    ) -> Result<(T, Revision), Error> {
        let end = BootClock.now() + wait;
        let (_, newest) = self.read(Query::Revision, ReadLevel::Linearizable, wait).await?;
        Ok((self.in_state_at(newest, end, call).await?, newest))
    }

    async fn in_state_at<T: Send + 'static>(
        &self,
        revision: Revision,
        end: Instant,
        mut call: impl FnMut(&NodeMachine) -> Option<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (caller, result) = oneshot::channel();
        let mut caller = Some(caller);
        let call = move |machine: Option<&NodeMachine>| {
            if let Some(found) = machine.and_then(&mut call)
                && let Some(caller) = caller.take()
            {
                // An error means that the caller has given up.
                let _ = caller.send(found);
            }
            caller.as_ref().is_none_or(oneshot::Sender::is_closed)
        };
        if !self.inner.waits.revision_waiters().add(revision, Box::new(call)) {
            return Err(Error::from(Failure::Overloaded));
        }
        // The call runs in the turn that answers this read.
        self.revision_at(ReadLevel::Session { seen: revision }, end).await?;
        tokio::select! {
            biased;
            found = result => found.map_err(|_| Failure::Stopping.into()),
            () = self.inner.calls.sleep(end.since(BootClock.now())) => Err(Failure::Behind.into()),
        }
    }

    /// Asks the loop itself, because the published view would answer without waking it.
    async fn revision_at(&self, level: ReadLevel, end: Instant) -> Result<Revision, Error> {
        let read = Request::Read { query: Query::Revision, level };
        let answer = self.inner.calls.send_request(read, end.since(BootClock.now())).await;
        read_result(answer, |answer| answer.revision())
    }
}
