//! The safety rules of transactions.
//!
//! 1. All reads that the closure sees were true at one revision, the *snapshot*, which the store had during the call.
//!    So an attempt that aborts or only reads needs no commit.
//! 2. The commit is one command, which takes effect only if all those reads are still true.
//! 3. The closure runs again only if its commit is known to have written nothing.

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use quorate_core::{ConsistencyLevel, mutant};
use quorate_kv::{Condition, ErrorKind, Item, Op, Reply, Revision};

use super::interruption::Interruption;
use super::workspace::{Workspace, unchanged};
use crate::collections::contention::deadlines::Deadlines;
use crate::error::{Error, unexpected};
use crate::state::State;

/// Adds reads to the workspace of an attempt. Nothing else does.
pub(super) struct SnapshotReader<'a> {
    state: &'a State,
    workspace: &'a Mutex<Workspace>,
    deadlines: Deadlines,
    /// `None` before the first read.
    snapshot: Option<Revision>,
}

impl<'a> SnapshotReader<'a> {
    pub(super) const fn new(
        state: &'a State,
        workspace: &'a Mutex<Workspace>,
        deadlines: Deadlines,
    ) -> Self {
        Self { state, workspace, deadlines, snapshot: None }
    }

    /// Reads `keys` concurrently, and adds them once they are known to be consistent with all earlier reads.
    pub(super) async fn load(&mut self, mut keys: BTreeSet<Bytes>) -> Result<(), Interruption> {
        keys.retain(|key| !self.workspace.lock().knows(key));
        let reads = try_join_all(keys.into_iter().map(|key| self.read(key))).await?;
        let Some(oldest) = reads.iter().map(|read| read.revision).min() else { return Ok(()) };
        let snapshot = *self.snapshot.get_or_insert(oldest);
        let all_fit = reads.iter().all(|read| read.fits(snapshot));
        if !all_fit && !mutant!("transaction-skips-read-check") {
            self.snapshot = Some(Box::pin(self.check(&reads)).await?);
        }
        let mut workspace = self.workspace.lock();
        for Read { key, item, .. } in reads {
            workspace.add_read(key, item);
        }
        Ok(())
    }

    /// The TTL of a key that was read. Only a write of the key changes its deadline, so the item has to be the same.
    pub(super) async fn ttl(&self, key: Bytes) -> Result<Option<Duration>, Interruption> {
        let state = self.state.within(self.deadlines.until_end());
        let found = state.get_listed(slice::from_ref(&key)).await;
        let listed = found.map_err(|error| error.at(&key))?.pop().flatten();
        let read = self.workspace.lock().read_revision(&key);
        let same = listed.filter(|listed| listed.item.mod_revision == read);
        same.map(|listed| listed.ttl).ok_or(Interruption::Conflict)
    }

    async fn read(&self, key: Bytes) -> Result<Read, Error> {
        let state = self.state.within(self.deadlines.until_end());
        let found = state.get_with_revision(key.clone()).await;
        let (item, revision) = found.map_err(|error| error.at(&key))?;
        self.workspace.lock().note_found(&key, item.as_ref());
        Ok(Read { key, item, revision })
    }

    /// Returns a revision at which these `reads` and all earlier ones were true. Reading them again wouldn't prove that,
    /// because an absent key may have come and gone.
    async fn check(&self, reads: &[Read]) -> Result<Revision, Interruption> {
        let mut conditions = self.workspace.lock().conditions();
        conditions.extend(reads.iter().map(|read| unchanged(&read.key, read.item.as_ref())));
        // A check writes nothing, so it needn't wait for every replica, and an unknown outcome does no harm.
        let state = self.state.at_level(ConsistencyLevel::Quorum);
        send(state, conditions, Vec::new(), &self.deadlines).await.map_err(retry_if_unknown)
    }
}

/// The result of a linearizable read.
struct Read {
    key: Bytes,
    item: Option<Item>,
    /// The revision of the store.
    revision: Revision,
}

impl Read {
    /// Whether the key is known to have had this item at `snapshot`. An absent key may have been deleted just now.
    fn fits(&self, snapshot: Revision) -> bool {
        let since = self.item.as_ref().map_or(self.revision, |item| item.mod_revision);
        (since..=self.revision).contains(&snapshot)
    }
}

/// Commits the writes of an attempt that has ended.
pub(super) async fn commit(
    state: &State,
    workspace: &Workspace,
    deadlines: &Deadlines,
) -> Result<(), Interruption> {
    if deadlines.until_last_commit().is_zero() {
        return Err(Interruption::Late);
    }
    let sent = send(state.clone(), workspace.conditions(), workspace.changes(), deadlines);
    if mutant!("transaction-reruns-unknown-commit") {
        let overdue = Duration::from_millis(50);
        let response = tokio::time::timeout(overdue, sent).await;
        return response.unwrap_or(Err(Interruption::Conflict)).map(drop);
    }
    sent.await.map(drop)
}

/// Applies `changes` at most once, provided that the `conditions` hold. Returns the revision of the store.
async fn send(
    state: State,
    conditions: Vec<Condition>,
    changes: Vec<Op>,
    deadlines: &Deadlines,
) -> Result<Revision, Interruption> {
    let state = state.with_retries().within(deadlines.until_end());
    let op = Op::Txn { conditions, then: changes, otherwise: Vec::new() };
    match state.run(op).await? {
        Reply::Txn { succeeded: true, revision, .. } => Ok(revision),
        Reply::Txn { succeeded: false, .. } => Err(Interruption::Conflict),
        other => Err(Interruption::Failed(unexpected(&other))),
    }
}

fn retry_if_unknown(why: Interruption) -> Interruption {
    match why {
        Interruption::Failed(error) if error.kind() == ErrorKind::Unknown => Interruption::Conflict,
        why => why,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_fits_only_the_revisions_from_its_last_change_to_itself() {
        let fitting = |item| {
            let read = Read { key: "a".into(), item, revision: Revision(7) };
            (0..10).filter(|snapshot| read.fits(Revision(*snapshot))).collect::<Vec<_>>()
        };
        let item = Item {
            value: Bytes::new(),
            create_revision: Revision(2),
            mod_revision: Revision(5),
            version: 2,
        };
        assert_eq!(fitting(Some(item)), [5, 6, 7]);
        assert_eq!(fitting(None), [7]);
    }
}
