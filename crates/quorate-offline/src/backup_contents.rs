//! The state inside a backup, for exports and for moves between a cluster and a database.

use quorate_core::{
    ClusterId, Configuration, DiskId, FencingToken, LogId, Member, MemberKind, NodeId,
    RestoreError, Term, since_1970,
};
use quorate_kv::{Revision, Store};
use quorate_machine::internal::{Applier, split_snapshot, store_of};

use crate::backup_format::{Backup, backup_snapshot, new_backup};
use crate::error::OfflineError;
use crate::numbering::Numbering;

/// The state of `backup`, without that of a state machine. It shares the backup's memory.
///
/// # Errors
///
/// [`OfflineError::State`] if a newer release has written it.
pub fn store_in(backup: &Backup) -> Result<Store, OfflineError> {
    Ok(store_of(backup_snapshot(backup).clone())?)
}

/// Where another store continues the numbers of `backup`, whose state is `store`. As in a restored cluster, they exceed
/// all that its source has issued, also since the backup.
///
/// # Errors
///
/// [`OfflineError::Spent`] if no numbers are left.
pub fn numbers_after(
    backup: &Backup,
    store: &Store,
) -> Result<(Revision, FencingToken), OfflineError> {
    let now = now()?;
    let after = |last| RESTORED.index_after(last, now);
    let last_token = backup_snapshot(backup).metadata().last.index.0;
    Ok((Revision(after(store.revision().0)?), FencingToken(after(last_token)?)))
}

/// The term at which a cluster continues `backup`, and its first log index and revision.
///
/// # Errors
///
/// [`OfflineError::Spent`] if no numbers are left.
pub fn first_position(backup: &Backup) -> Result<(Term, u64), OfflineError> {
    let now = now()?;
    let last = backup_snapshot(backup).metadata().last;
    let index = RESTORED.index_after(last.index.0.max(backup.revision().0), now)?;
    Ok((Term(RESTORED.term_after(last.term.0, now)?), index))
}

const RESTORED: Numbering = Numbering::Persistent { earlier: 0 };

fn now() -> Result<u64, OfflineError> {
    u64::try_from(since_1970().as_micros()).map_err(|_| OfflineError::Spent)
}

/// The backup of a state that comes from outside of a cluster. `source` takes the place of the cluster's ID.
///
/// # Errors
///
/// [`OfflineError::Unsaved`] if the state is too large.
#[expect(clippy::missing_panics_doc, reason = "the name is valid")]
pub fn backup_of(
    source: ClusterId,
    store: Store,
    last_token: FencingToken,
) -> Result<Backup, OfflineError> {
    // A restore refuses a state that has never had a member or a leader.
    let name: NodeId = "database".parse().expect("the name is valid");
    let member = Member {
        kind: MemberKind::Voter,
        priority: Member::PRIORITY_DEFAULT,
        address: String::new(),
        disk: DiskId(1),
    };
    let members = Configuration::of_members([(name, member)].into());
    let revision = store.revision();
    // A cluster's tokens are indexes of its log.
    let state = Applier::of(store, LogId::new(1, last_token.0.max(1)), members);
    let snapshot = split_snapshot(state.image()).map_err(|why| RestoreError(why.to_string()));
    Ok(new_backup(source, revision, snapshot.map_err(OfflineError::Unsaved)?))
}
