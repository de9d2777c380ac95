//! [`Attempt`]: what one run of a closure shares with its call.
//!
//! The closure only requests reads, and the call performs them. So a future that the closure drops or stops polling can't
//! hold up its other reads, and it never sees the error of one.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quorate_kv::{ErrorKind, Rejection, TXN_MAX, is_reserved};
use tokio::sync::{mpsc, oneshot};

use super::interruption::{Interrupter, Interruption};
use super::misuse::{attempt_has_ended, check_handles};
use super::safety::SnapshotReader;
use super::workspace::Workspace;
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

pub(super) struct ReadRequest {
    key: Bytes,
    loaded: oneshot::Sender<()>,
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
            let keys = batch.iter().map(|request| request.key.clone()).collect();
            if let Err(why) = reader.load(keys).await {
                return why;
            }
            for request in batch {
                // An error means that the closure has dropped this call.
                let _ = request.loaded.send(());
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

    /// Waits until the workspace knows `key`. Fails if the attempt ends first.
    pub(super) async fn load(&self, key: &Bytes) -> Result<(), Error> {
        if self.workspace()?.knows(key) {
            return Ok(());
        }
        let (loaded, response) = oneshot::channel();
        // If this fails, it drops `loaded`.
        let _ = self.reads.send(ReadRequest { key: key.clone(), loaded }).await;
        response.await.map_err(|_| attempt_has_ended())
    }
}
