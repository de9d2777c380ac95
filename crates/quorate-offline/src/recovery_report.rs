//! [`Statement`]: what a recovery changes, and the file `recoveries` that keeps a line for each one.

use std::{fmt, io};

use quorate_core::{ClusterId, Disk, LogId, LogIndex, NodeId, Term, since_1970};
use quorate_kv::Revision;
use quorate_storage::Torn;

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
    /// What to pass as `earlier` to the next recovery on a machine without a clock. It is 1024 if the numbers continue at
    /// the current time.
    pub number: u64,
    /// All other members. Data that only they had is lost.
    pub cut_off: Vec<NodeId>,
    /// Whether the node was a data voter with this disk. If not, the directory may lack many
    /// entries, and another node has more.
    pub is_voters: bool,
    /// The incomplete record that a crash or an interrupted copy left at the end.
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

/// Appends a line to the record of recoveries; durable on return.
pub(crate) fn record_statement(disk: &mut dyn Disk, statement: &Statement) -> io::Result<()> {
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
