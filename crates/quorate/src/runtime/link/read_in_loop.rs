//! Reads the newest state inside the node's loop, for backups and the program's state machine.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_dist_state::{Error, Link as _};
use quorate_kv::{Failure, Query, ReadLevel, Request, Revision};
use quorate_machine::NodeMachine;
use tokio::sync::oneshot;

use super::embedded::Embedded;
use crate::runtime::error::read_result;

impl Embedded {
    /// Runs `call` in the loop of the node when the state contains every write that was acknowledged
    /// before, and again until it returns a value. Returns the value and the newest revision at the call.
    pub(super) async fn in_newest_state<T: Send + 'static>(
        &self,
        wait: Duration,
        mut call: impl FnMut(&NodeMachine) -> Option<T> + Send + 'static,
    ) -> Result<(T, Revision), Error> {
        let end = BootClock.now() + wait;
        let left = || end.since(BootClock.now());
        let (_, newest) = self.read(Query::Revision, ReadLevel::Linearizable, wait).await?;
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
        if !self.inner.waits.revision_waiters().add(newest, Box::new(call)) {
            return Err(Error::from(Failure::Overloaded));
        }
        // This read must go through the loop, because the call runs in the turn that answers it. The published view
        // would answer without waking the loop.
        let level = ReadLevel::Session { seen: newest };
        let reached =
            self.inner.calls.request(Request::Read { query: Query::Revision, level }, left()).await;
        read_result(reached, |answer| answer.revision())?;
        tokio::select! {
            biased;
            found = result => match found {
                Ok(found) => Ok((found, newest)),
                Err(_) => Err(Error::from(Failure::Stopping)),
            },
            () = self.inner.calls.sleep(left()) => Err(Error::from(Failure::Behind)),
        }
    }
}
