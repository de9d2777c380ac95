//! Disaster recovery: turns one data directory into a new cluster of one node, after the quorum of
//! the old cluster is permanently lost.

use std::fmt;

use bytes::Bytes;
use quorate_core::internal::SnapshotSource;
use quorate_core::{
    Ballot, BootstrapPromise, ClusterId, Configuration, Disk, DiskId, Identity, LogId,
    LogView as _, Member, MemberKind, Payload, Recovered, RestoreError, Term, entropy, since_1970,
};
use quorate_kv::{Limits, Revision};
use quorate_machine::NamedStateMachine;
use quorate_machine::internal::{
    Applier, CHECKED, LoadedState, Supervision, has_dropped_field, is_of_witness, split_snapshot,
    supervised,
};
use quorate_storage::Journal;
use quorate_storage::internal::{finish_restore_from, replace_from};

use crate::data_dir::{Contents, StateSource, log_of, read};
use crate::error::OfflineError;
use crate::load_state::{load_state, streaming};
use crate::numbering::{CLOCK_MIN, INDEX_STRIDE, Numbering, TERM_STRIDE};
use crate::recovery_report::{Statement, record_statement};

/// Whether a cluster with this term began with a recovery, or with a restored backup.
#[must_use]
pub const fn is_recovered(term: Term) -> bool {
    term.0 >= TERM_STRIDE
}

/// A prepared recovery; nothing has changed yet. Locks the data directory.
pub struct Recovery {
    disk: Box<dyn Disk>,
    /// Whether `disk` has no journal yet, because the state is that of a backup.
    is_disk_new: bool,
    /// The multi-master data of that backup.
    multi_master: Option<Bytes>,
    has_state_machine: bool,
    identity: Identity,
    ballot: Ballot,
    promise: BootstrapPromise,
    snapshot: SnapshotSource,
    statement: Statement,
}

impl Recovery {
    /// Reads the directory on `disk` and prepares its recovery. Terms, revisions and fencing tokens continue at the current
    /// time, above those of all earlier recoveries.
    ///
    /// Pass 0 for `earlier`. Only on a machine without a clock, pass the [`Statement::number`] of the last recovery.
    ///
    /// # Errors
    ///
    /// [`OfflineError`]; nothing was changed.
    pub fn prepare(disk: Box<dyn Disk>, earlier: u32) -> Result<Self, OfflineError> {
        Self::prepare_with(disk, earlier, None)
    }

    /// Like [`prepare`](Self::prepare), for the directory of a program with a state machine of its own. Only
    /// that program can recover it. Fails in the same cases.
    // The manual of 0.1.3 passes `earlier`, so the argument stays.
    pub fn prepare_with(
        mut disk: Box<dyn Disk>,
        earlier: u32,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, OfflineError> {
        let contents = read(&mut *disk)?;
        let is_checked = disk.names()?.iter().any(|name| name == CHECKED);
        let state_machine = state_machine.map(|own| supervised(own, Supervision::default()));
        let recovery =
            Self::of(disk, contents, Numbering::Persistent { earlier }, state_machine.clone())?;
        if is_checked && state_machine.is_some_and(|own| has_dropped_field(&own)) {
            return Err(OfflineError::State(RestoreError(format!(
                "this program would drop a field of its state machine; if that is intended, first delete the file \
                 `{CHECKED}` from the data directory"
            ))));
        }
        Ok(recovery)
    }

    /// Prepares a recovery from `contents`. The journal on `disk` may be empty.
    pub(crate) fn of(
        mut disk: Box<dyn Disk>,
        contents: Contents,
        numbering: Numbering,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, OfflineError> {
        let Contents { identity: before, recovered, state, torn } = contents;
        let replicator = log_of(&before, &recovered);
        let log = replicator.log();
        let members = log.configuration();
        if members.is_empty() {
            return Err(OfflineError::NoCluster);
        }
        // Not even the first entry of a leader: the node lost its disk, and has received nothing since. Only an
        // ephemeral cluster has data in term 0, which may be a restored backup.
        if log.tip().term == Term(0) && log.tip().index.0 < CLOCK_MIN {
            return Err(OfflineError::NoData);
        }
        let is_witness = members.kind(&before.node) == Some(MemberKind::Witness)
            && members.accepts_disk(&before.node, before.disk);
        if is_witness || is_of_witness(&recovered) {
            return Err(OfflineError::Witness);
        }
        let has_state_machine = state_machine.is_some();
        let mut applier = load(&mut *disk, &recovered, state, state_machine)?;
        // Apply the whole log, not only up to the commit index on the disk: that one lags, and the
        // last acknowledged writes are after it.
        while let Some(entry) = log.entry(applier.applied().index.next()) {
            applier.apply(entry)?;
        }
        let tip = log.tip();
        let in_doubt = log.entries(log.commit().next()..=tip.index);
        let in_doubt = in_doubt.filter(|entry| matches!(entry.payload, Payload::Command(_)));

        let term = recovered.ballot.term.max(tip.term);
        let now = u64::try_from(since_1970().as_micros()).map_err(|_| OfflineError::Spent)?;
        let next_term = Term(numbering.term_after(term.0, now)?);
        let last = LogId::new(next_term.0, numbering.index_after(tip.index.0, now)?);
        let revision = applier.store().revision();
        let next_revision = Revision(numbering.index_after(revision.0, now)?);
        // A new cluster id and disk id. Members with the old configuration then ignore this node's
        // votes and log, even those that do not know the name of their cluster yet.
        let identity = Identity {
            cluster: ClusterId(u128::from(entropy()) << 64 | u128::from(entropy().max(1))),
            disk: DiskId(entropy().max(1)),
            ..before.clone()
        };
        let statement = Statement {
            node: before.node.clone(),
            from: before.cluster,
            to: identity.cluster,
            commit: log.commit(),
            tip,
            in_doubt: in_doubt.count() as u64,
            revisions: (revision, next_revision),
            terms: (term, next_term),
            number: last.index.0.min(CLOCK_MIN) / INDEX_STRIDE,
            cut_off: members.ids().filter(|id| **id != before.node).cloned().collect(),
            is_voters: members.kind(&before.node) == Some(MemberKind::Voter)
                && members.accepts_disk(&before.node, before.disk),
            torn,
        };
        applier.reset(last, next_revision, sole_member(members, &identity));
        let snapshot = split_snapshot(applier.image()).map_err(|why| RestoreError(why.to_string()));
        let snapshot = snapshot.map_err(OfflineError::Unsaved)?.into_source(drop);
        let ballot = Ballot { term: next_term, vote: None };
        // Keep the promised round, and drop the accepted proposal of the old cluster's bootstrap.
        let promise = BootstrapPromise { promised: recovered.promise.promised, accepted: None };
        Ok(Self {
            disk,
            is_disk_new: false,
            multi_master: None,
            has_state_machine,
            identity,
            ballot,
            promise,
            snapshot,
            statement,
        })
    }

    /// Marks the disk as one that has no journal yet.
    pub(crate) fn on_new_disk(self, multi_master: Option<Bytes>) -> Self {
        Self { is_disk_new: true, multi_master, ..self }
    }

    /// The effects that [`Self::carry_out`] will have.
    #[must_use]
    pub const fn statement(&self) -> &Statement {
        &self.statement
    }

    /// Records the statement in the directory, then turns the directory into a cluster of one node.
    ///
    /// # Errors
    ///
    /// [`OfflineError::Write`]: the directory is unchanged or completely recovered; inspect it.
    /// [`OfflineError::Restore`]: the backup is not restored, and no node starts on the directory.
    /// After any other error it is unchanged.
    pub fn carry_out(self) -> Result<Statement, OfflineError> {
        let Self {
            mut disk,
            is_disk_new,
            multi_master,
            has_state_machine,
            identity,
            ballot,
            promise,
            snapshot,
            statement,
        } = self;
        if is_disk_new {
            let restored = Journal::begin_restore(&mut *disk)
                .and_then(|()| {
                    // This program has encoded the state, so it has no fields of an earlier release.
                    if has_state_machine {
                        disk.open(CHECKED)?.sync()?;
                    }
                    crate::multi_master::write(&mut *disk, multi_master.as_deref())?;
                    Ok(record_statement(&mut *disk, &statement)?)
                })
                .and_then(|()| {
                    finish_restore_from(&mut *disk, identity, ballot, promise, &snapshot)
                });
            return restored.map(|()| statement).map_err(OfflineError::Restore);
        }
        record_statement(&mut *disk, &statement)?;
        let (journal, _) = Journal::open(disk, streaming())?;
        replace_from(journal, identity, ballot, promise, &snapshot)?;
        Ok(statement)
    }
}

/// Like [`prepare_with`](Recovery::prepare_with), for an ephemeral node.
pub fn prepare_ephemeral_recovery(
    mut disk: Box<dyn Disk>,
    state_machine: Option<NamedStateMachine>,
) -> Result<Recovery, OfflineError> {
    let contents = read(&mut *disk)?;
    Recovery::of(disk, contents, Numbering::Ephemeral, state_machine)
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery").field("statement", &self.statement).finish_non_exhaustive()
    }
}

/// The state of the snapshot in `recovered`.
fn load(
    disk: &mut dyn Disk,
    recovered: &Recovered,
    source: StateSource,
    state_machine: Option<NamedStateMachine>,
) -> Result<Applier, OfflineError> {
    let snapshot = match source {
        StateSource::Recovered => recovered.snapshot.clone().map(Into::into),
        StateSource::Backup(snapshot) => Some(snapshot),
        StateSource::Disk(detached) => {
            let mut state = LoadedState::new(Limits::default(), state_machine);
            load_state(disk, &detached, &mut state, |_, _, _| {}).map_err(OfflineError::of_load)?;
            return Ok(state.into_applier());
        }
    };
    let mut applier = Applier::new(Limits::default()).with(state_machine);
    if let Some(snapshot) = snapshot {
        applier.install_split(snapshot)?;
    }
    Ok(applier)
}

/// The configuration with this node as the only member. Nodes that an operator removed stay
/// removed.
fn sole_member(members: &Configuration, identity: &Identity) -> Configuration {
    let me = &identity.node;
    let known = members.member(me);
    let member = Member {
        kind: MemberKind::Voter,
        priority: known.map_or(Member::PRIORITY_DEFAULT, |member| member.priority),
        address: known.map_or_default(|member| member.address.clone()),
        disk: identity.disk,
    };
    let removed = members.removed.iter().filter(|id| *id != me).cloned().collect();
    Configuration { removed, ..Configuration::of_members([(me.clone(), member)].into()) }
}
