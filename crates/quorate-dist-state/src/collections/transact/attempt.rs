//! [`Attempt`]: what one run of a closure shares with its call.
//!
//! The closure only requests reads, and the call performs them. So a future that the closure drops or stops polling can't
//! hold up its other reads, and it never sees the error of one.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quorate_kv::{ErrorKind, Rejection, TXN_MAX, is_reserved};
use tokio::sync::{mpsc, oneshot};

use super::interruption::{Interrupter, Interruption};
use super::misuse::{attempt_has_ended, check_handles};
use super::safety::SnapshotReader;
use super::workspace::{Lifetime, Workspace};
use crate::collections::contention::deadlines::Deadlines;
use crate::collections::contention::turns::Access;
use crate::error::Error;
use crate::state::State;

pub(super) struct Attempt {
    state: State,
    interrupter: Interrupter,
    workspace: Mutex<Workspace>,
    reads: mpsc::Sender<ReadRequest>,
}

pub(super) enum ReadRequest {
    /// Adds a key to the workspace.
    Item { key: Bytes, loaded: oneshot::Sender<()> },
    /// Reads the TTL of a key that the workspace has read.
    Ttl { key: Bytes, found: oneshot::Sender<Option<Duration>> },
}

impl Attempt {
    /// Pass the receiver to [`serve_reads`](Self::serve_reads).
    pub(super) fn new(
        state: &State,
        interrupter: Interrupter,
    ) -> (Self, mpsc::Receiver<ReadRequest>) {
        let (reads, requests) = mpsc::channel(TXN_MAX);
        (Self { state: state.clone(), interrupter, workspace: Mutex::default(), reads }, requests)
    }

    /// Loads the requested keys in batches, until one of those fails.
    pub(super) async fn serve_reads(
        &self,
        mut requests: mpsc::Receiver<ReadRequest>,
        deadlines: Deadlines,
    ) -> Interruption {
        let mut reader = SnapshotReader::new(&self.state, &self.workspace, deadlines);
        loop {
            let mut batch = Vec::new();
            // The channel never closes, because `self` has its sender.
            requests.recv_many(&mut batch, TXN_MAX).await;
            if let Err(why) = serve_batch(&mut reader, batch).await {
                return why;
            }
        }
    }

    /// Fails once the attempt has ended.
    pub(super) fn workspace(&self) -> Result<MutexGuard<'_, Workspace>, Error> {
        let workspace = self.workspace.lock();
        if self.interrupter.has_ended() { Err(attempt_has_ended()) } else { Ok(workspace) }
    }

    pub(super) fn take_workspace(&self) -> Workspace {
        debug_assert!(self.interrupter.has_ended(), "a later write would be lost");
        std::mem::take(&mut self.workspace.lock())
    }

    /// Lets the closure use `key` of a collection with this `handle`, or interrupts it.
    pub(super) async fn admit(
        &self,
        handle: &State,
        key: &Bytes,
        access: Access,
    ) -> Result<(), Error> {
        let Err(error) = self.try_admit(handle, key, access) else { return Ok(()) };
        let error = self.interrupt(error.at(key));
        self.interrupter.ended().await;
        Err(error)
    }

    /// Like [`admit`](Self::admit), for a key without a collection. It doesn't wait for the end of the attempt.
    pub(super) fn admit_key(&self, key: &Bytes, access: Access) -> Result<(), Error> {
        self.try_admit(&self.state, key, access).map_err(|error| self.interrupt(error.at(key)))
    }

    fn interrupt(&self, error: Error) -> Error {
        self.interrupter.interrupt(error.clone());
        error
    }

    fn try_admit(&self, handle: &State, key: &Bytes, access: Access) -> Result<(), Error> {
        check_handles(&self.state, handle)?;
        // A store may keep these apart from the other keys, without common revisions.
        if is_reserved(key) {
            return Err(Error::new(ErrorKind::Rejected, Rejection::Reserved));
        }
        self.workspace()?.note_use(key, access)
    }

    /// Waits until the workspace knows `keys`, which are read concurrently. Fails if the attempt ends first.
    pub(super) async fn load(&self, keys: &[Bytes]) -> Result<(), Error> {
        let mut responses = Vec::new();
        for key in keys {
            if !self.workspace()?.knows(key) {
                let (loaded, response) = oneshot::channel();
                // If this fails, it drops `loaded`.
                let _ = self.reads.send(ReadRequest::Item { key: key.clone(), loaded }).await;
                responses.push(response);
            }
        }
        for response in responses {
            response.await.map_err(|_| attempt_has_ended())?;
        }
        Ok(())
    }

    /// The TTL of a loaded key, after the writes so far.
    pub(super) async fn ttl(&self, key: &Bytes) -> Result<Option<Duration>, Error> {
        if let Lifetime::Known(ttl) = self.workspace()?.lifetime(key) {
            return Ok(ttl);
        }
        let (found, response) = oneshot::channel();
        // If this fails, it drops `found`.
        let _ = self.reads.send(ReadRequest::Ttl { key: key.clone(), found }).await;
        response.await.map_err(|_| attempt_has_ended())
    }
}

/// A response that can't be sent belongs to a call that the closure has dropped.
async fn serve_batch(
    reader: &mut SnapshotReader<'_>,
    batch: Vec<ReadRequest>,
) -> Result<(), Interruption> {
    let mut items = Vec::new();
    let mut ttls = Vec::new();
    for request in batch {
        match request {
            ReadRequest::Item { key, loaded } => items.push((key, loaded)),
            ReadRequest::Ttl { key, found } => ttls.push((key, found)),
        }
    }
    reader.load(items.iter().map(|(key, _)| key.clone()).collect()).await?;
    for (_, loaded) in items {
        let _ = loaded.send(());
    }
    for (key, found) in ttls {
        let _ = found.send(Box::pin(reader.ttl(key)).await?);
    }
    Ok(())
}
