//! Disaster recovery: turns one data directory into a new cluster of one node, after the quorum of
//! the old cluster is permanently lost.

use std::{fmt, io};

use quorate_core::{
    Ballot, BootstrapPromise, ClusterId, Configuration, Disk, DiskId, Identity, LogId, LogIndex,
    LogView as _, Member, MemberKind, NodeId, Payload, Recovered, Snapshot, Term, entropy,
    since_1970,
};
use quorate_dist_state::{Limits, Revision};
use quorate_machine::NamedStateMachine;
use quorate_machine::internal::{Applier, is_of_witness};
use quorate_storage::{Journal, Opened, Options, Torn};

use crate::error::OfflineError;
use crate::{log_of, read};

/// How much higher the new term is than the last known one: 2^32.
const TERM_STRIDE: u64 = 1 << 32;
/// How much higher the new log index and revision are than the last known ones: 2^40. That is more
/// than a cluster writes in years, so they exceed all that the lost nodes had.
const INDEX_STRIDE: u64 = 1 << 40;

/// An index above 2^50 is a Unix time in microseconds: the cluster is ephemeral. It may lose all its data, and its
/// successor then starts from the clock, so a recovery must not get ahead of the clock.
const CLOCK_INDEX_MIN: u64 = 1 << 50;

/// Whether a cluster with this term began with a recovery, or with a restored backup.
#[doc(hidden)]
#[must_use]
pub const fn is_recovered(term: Term) -> bool {
    term.0 >= TERM_STRIDE
}

/// A prepared recovery; nothing has changed yet. Locks the data directory.
pub struct Recovery {
    disk: Box<dyn Disk>,
    /// Whether `disk` has no journal yet, because the state is that of a backup.
    is_disk_new: bool,
    identity: Identity,
    ballot: Ballot,
    pledge: BootstrapPromise,
    snapshot: Snapshot,
    statement: Statement,
}

/// The effects of a recovery, for its records. Displayed as one line.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statement {
    /// The node that forms the new cluster.
    pub node: NodeId,
    /// The id of the old cluster.
    pub from: ClusterId,
    /// The id of the new cluster.
    pub to: ClusterId,
    /// The last entry known to be committed.
    pub commit: LogIndex,
    /// The last entry in the directory. All entries up to it are kept.
    pub tip: LogId,
    /// Commands after `commit`. Some may have been acknowledged, others reported as failed; all
    /// take effect.
    pub in_doubt: u64,
    /// The last revision of the old cluster in this directory, and the first of the new one.
    pub revisions: (Revision, Revision),
    /// The highest term of the old cluster in this directory, and the first of the new one.
    pub terms: (Term, Term),
    /// Higher than that of every earlier recovery of the cluster. Pass it as `earlier` when you
    /// recover a directory that does not descend from this one. It is 0 for an ephemeral cluster, which needs none.
    pub number: u64,
    /// All other members. Data that only they had is lost.
    pub cut_off: Vec<NodeId>,
    /// Whether the node was a data voter with this disk. If not, the directory may lack many
    /// entries, and another node has more.
    pub is_voters: bool,
    /// The incomplete record that a crash left at the end.
    pub torn: Option<Torn>,
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, from, to, commit, tip, in_doubt, revisions, terms, number, .. } = self;
        write!(f, "node={node} from={from} to={to} commit={commit} tip={tip} in_doubt={in_doubt}")?;
        write!(f, " revision={}->{} term={}->{}", revisions.0, revisions.1, terms.0, terms.1)?;
        write!(f, " number={number} cut_off=")?;
        let cut_off: Vec<&str> = self.cut_off.iter().map(NodeId::as_str).collect();
        f.write_str(&cut_off.join(","))
    }
}

impl Recovery {
    /// Reads the directory on `disk` and prepares its recovery. `earlier` is 0 if the cluster was
    /// never recovered. Otherwise it is the higher of two numbers: that of earlier recoveries from
    /// directories that this one does not descend from, and the last one's [`Statement::number`].
    ///
    /// # Errors
    ///
    /// [`OfflineError`]; nothing was changed.
    pub fn prepare(disk: Box<dyn Disk>, earlier: u32) -> Result<Self, OfflineError> {
        Self::prepare_with(disk, earlier, None)
    }

    /// As [`prepare`](Self::prepare), for the directory of a program with a state machine of its own. Only
    /// that program can recover it.
    ///
    /// # Errors
    ///
    /// As `prepare`.
    pub fn prepare_with(
        mut disk: Box<dyn Disk>,
        earlier: u32,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, OfflineError> {
        let found = read(&mut *disk)?;
        Self::of(disk, found, Some(earlier), state_machine)
    }

    /// Like [`prepare_with`](Self::prepare_with), for an ephemeral node. Log index and revision continue at the Unix time
    /// in microseconds.
    #[doc(hidden)]
    pub fn prepare_ephemeral(
        mut disk: Box<dyn Disk>,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, OfflineError> {
        let found = read(&mut *disk)?;
        Self::of(disk, found, None, state_machine)
    }

    /// Prepares a recovery from an identity and a log. The journal on `disk` may be empty. Without `earlier`, the new
    /// numbers come from the clock.
    pub(crate) fn of(
        disk: Box<dyn Disk>,
        (before, recovered, opened): (Identity, Recovered, Opened),
        earlier: Option<u32>,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, OfflineError> {
        let replicator = log_of(&before, &recovered);
        let log = replicator.log();
        let members = log.configuration();
        if members.is_empty() {
            return Err(OfflineError::NoCluster);
        }
        // Not even the first entry of a leader: the node lost its disk, and has received nothing since. Only an
        // ephemeral cluster has data in term 0, which may be a restored backup.
        if log.tip().term == Term(0) && log.tip().index.0 < CLOCK_INDEX_MIN {
            return Err(OfflineError::NoData);
        }
        let is_witness = members.kind(&before.node) == Some(MemberKind::Witness)
            && members.accepts_disk(&before.node, before.disk);
        if is_witness || is_of_witness(&recovered) {
            return Err(OfflineError::Witness);
        }
        let mut applier = Applier::new(Limits::default()).with(state_machine);
        if let Some(snapshot) = &recovered.snapshot {
            applier.install(snapshot)?;
        }
        // Apply the whole log, not only up to the commit index on the disk: that one lags, and the
        // last acknowledged writes are after it.
        while let Some(entry) = log.entry(applier.applied().index.next()) {
            applier.apply(entry)?;
        }
        let tip = log.tip();
        let in_doubt = log.entries(log.commit().next()..=tip.index);
        let in_doubt = in_doubt.filter(|entry| matches!(entry.payload, Payload::Command(_)));

        let term = recovered.ballot.term.max(tip.term);
        let next_term = Term(raised(term.0, TERM_STRIDE, earlier.unwrap_or(0))?);
        let earlier = earlier.filter(|_| tip.index.0 < CLOCK_INDEX_MIN);
        let now = u64::try_from(since_1970().as_micros()).map_err(|_| OfflineError::Spent)?;
        let next = |last: u64| {
            earlier.map_or_else(
                || Ok(now.max(last + 1)),
                |earlier| raised(last, INDEX_STRIDE, earlier),
            )
        };
        let last = LogId { term: next_term, index: LogIndex(next(tip.index.0)?) };
        let revision = applier.store().revision();
        let next_revision = Revision(next(revision.0)?);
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
            number: earlier.map_or(0, |_| last.index.0 / INDEX_STRIDE),
            cut_off: members.ids().filter(|id| **id != before.node).cloned().collect(),
            is_voters: members.kind(&before.node) == Some(MemberKind::Voter)
                && members.accepts_disk(&before.node, before.disk),
            torn: opened.torn,
        };
        applier.begin_anew(last, next_revision, sole_member(members, &identity));
        let snapshot = applier.image().encode().ok_or(OfflineError::TooLarge)?;
        let ballot = Ballot { term: next_term, vote: None };
        // Keep the promised round, and drop the accepted proposal of the old cluster's bootstrap.
        let pledge = BootstrapPromise { promised: recovered.pledge.promised, accepted: None };
        Ok(Self { disk, is_disk_new: false, identity, ballot, pledge, snapshot, statement })
    }

    /// The same for a disk without a journal.
    pub(crate) fn on_new_disk(self) -> Self {
        Self { is_disk_new: true, ..self }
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
        let Self { mut disk, is_disk_new, identity, ballot, pledge, snapshot, statement } = self;
        if is_disk_new {
            let restored = Journal::begin_restore(&mut *disk)
                .and_then(|()| Ok(record_statement(&mut *disk, &statement)?))
                .and_then(|()| {
                    Journal::finish_restore(&mut *disk, identity, ballot, pledge, &snapshot)
                });
            return restored.map(|()| statement).map_err(OfflineError::Restore);
        }
        record_statement(&mut *disk, &statement)?;
        let (journal, _) = Journal::open(disk, Options::default())?;
        journal.replace(identity, ballot, pledge, &snapshot)?;
        Ok(statement)
    }
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery").field("statement", &self.statement).finish_non_exhaustive()
    }
}

/// The configuration with this node as the only member. Nodes that an operator removed stay
/// removed.
fn sole_member(members: &Configuration, identity: &Identity) -> Configuration {
    let me = &identity.node;
    let known = members.member(me);
    let member = Member {
        kind: MemberKind::Voter,
        priority: known.map_or(Member::PRIORITY_DEFAULT, |member| member.priority),
        address: known.map(|member| member.address.clone()).unwrap_or_default(),
        disk: identity.disk,
    };
    let removed = members.removed.iter().filter(|id| *id != me).cloned().collect();
    Configuration { removed, ..Configuration::of_members([(me.clone(), member)].into()) }
}

/// A number above `last`, and above all numbers of `earlier` recoveries.
///
/// The first recovery adds a bit more than one `stride`, and each further one at most one more. So
/// `earlier + 2` strides exceed them all, with a spare stride for the numbers used since.
fn raised(last: u64, stride: u64, earlier: u32) -> Result<u64, OfflineError> {
    let named = if earlier == 0 { 0 } else { u64::from(earlier) + 2 };
    let next = last.saturating_add(stride).max(stride.saturating_mul(named));
    // Leave enough numbers for the new cluster.
    if next < u64::MAX / 4 { Ok(next) } else { Err(OfflineError::Spent) }
}

/// Appends a line to the record of recoveries; durable on return.
fn record_statement(disk: &mut dyn Disk, statement: &Statement) -> io::Result<()> {
    let now = since_1970().as_secs();
    let mut file = disk.open(STATEMENTS)?;
    let size = file.size()?;
    // The previous line may be incomplete.
    let begin = if size > 0 { "\n" } else { "" };
    file.write_at(size, format!("{begin}unix={now} {statement}").as_bytes())?;
    file.sync()?;
    disk.sync_names()
}

/// The lines written by [`record_statement`]; none if they cannot be read.
pub(crate) fn statements(disk: &mut dyn Disk) -> Vec<String> {
    let mut read = || {
        if !disk.names().ok()?.iter().any(|name| name == STATEMENTS) {
            return None;
        }
        let file = disk.open(STATEMENTS).ok()?;
        let mut bytes = vec![0; usize::try_from(file.size().ok()?.min(STATEMENTS_MAX)).ok()?];
        file.read_at(0, &mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect())
    };
    read().unwrap_or_default()
}

/// The file with the record of recoveries, for people.
const STATEMENTS: &str = "recoveries";
/// How many bytes of it are read: enough for thousands of recoveries.
const STATEMENTS_MAX: u64 = 1 << 20;
