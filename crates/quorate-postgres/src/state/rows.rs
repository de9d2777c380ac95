//! Loads the rows that commands depend on, all from one snapshot.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::FencingToken;
use quorate_kv::{
    Command, Condition, Expected, Item, Limits, Op, Revision, Rows, SessionId, SessionRow,
};
use tokio_postgres::Row;

use super::key_expiry::{Deadline, Deadlines};
use crate::connection::{Fault, Kind, Lane, param};
use crate::sql_values::{bigint, escape};

/// The rows to load.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    /// Each key, and whether its value is needed. Most writes replace the value without reading it.
    pub(super) keys: BTreeMap<Bytes, bool>,
    pub(super) sessions: BTreeSet<SessionId>,
    /// The sessions whose keys are needed.
    owners: BTreeSet<SessionId>,
    locks: BTreeSet<(FencingToken, Bytes)>,
}

#[derive(Debug, Default)]
pub(super) struct Loaded {
    pub(super) head: Commit,
    pub(super) rows: Rows,
    pub(super) session_versions: BTreeMap<SessionId, i64>,
}

/// A commit of the shared state. The default stands for empty tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Commit {
    pub(super) revision: Revision,
    /// Tells it from a commit that uses the same revision after the database has gone back in time.
    pub(super) stamp: i64,
}

impl Commit {
    /// Reads the row of the kind `revision` from `quorate_load_keys`, or from another function with its columns.
    pub(super) fn of(row: &Row) -> Self {
        let revision = Revision(unsigned(row, "mod_revision"));
        Self { revision, stamp: bigint(unsigned(row, "version")) }
    }
}

impl Wanted {
    pub(super) fn add(&mut self, command: &Command) {
        self.sessions.extend(command.tag.map(|tag| tag.session));
        self.add_op(&command.op);
    }

    fn add_op(&mut self, op: &Op) {
        if let Some(write) = op.key_write() {
            *self.keys.entry(write.key.clone()).or_default() |= write.expected.is_some();
        }
        match op {
            Op::KeepAlive { session } => {
                self.sessions.insert(*session);
            }
            Op::Keep { session, .. } | Op::CloseSession { session } => {
                self.sessions.insert(*session);
                self.owners.insert(*session);
            }
            Op::Txn { conditions, then, otherwise } => {
                for condition in conditions {
                    match condition {
                        Condition::Key { key, expected } => {
                            *self.keys.entry(key.clone()).or_default() |=
                                matches!(expected, Expected::Value(_));
                        }
                        Condition::Lock { name, ticket } => {
                            self.locks.insert((*ticket, name.clone()));
                        }
                        _ => {}
                    }
                }
                for op in then.iter().chain(otherwise) {
                    self.add_op(op);
                }
            }
            _ => {}
        }
    }

    pub(super) async fn load(&self, lane: &Lane) -> Result<(Loaded, Deadlines), Fault> {
        let (keys, needs_value): (Vec<_>, Vec<_>) =
            self.keys.iter().map(|(key, needed)| (&key[..], *needed)).collect();
        let sessions: Vec<_> = self.sessions.iter().map(|id| bigint(id.0)).collect();
        let owners: Vec<_> = self.owners.iter().map(|id| bigint(id.0)).collect();
        let (names, tokens) = lock_columns(self.locks.iter().map(|(token, name)| (token, name)));
        let params = [
            param(&keys),
            param(&needs_value),
            param(&sessions),
            param(&owners),
            param(&names),
            param(&tokens),
        ];
        let mut loaded = Loaded::default();
        let mut deadlines = Deadlines::new();
        for row in lane.read("quorate_load_keys", &params).await? {
            let session = session(&row);
            match (row.get("kind"), session) {
                ("revision", _) => loaded.head = Commit::of(&row),
                ("key", _) => {
                    loaded.rows.keys.insert(bytes(&row, "key"), (item(&row), session));
                    deadlines.extend(deadline(&row));
                }
                ("session", Some(id)) => {
                    let unreadable = |error| {
                        Fault::new(
                            Kind::Refused,
                            format!("cannot read session {id} in `quorate_sessions`: {error}"),
                        )
                    };
                    let mut session: SessionRow =
                        quorate_wire::decode(row.get("value")).map_err(unreadable)?;
                    session.renumber(&from_base(Revision(unsigned(&row, "mod_revision"))));
                    loaded.rows.sessions.insert(id, session);
                    loaded.session_versions.insert(id, row.get("version"));
                }
                ("lock", _) => {
                    // For a lock, this column is its position among the parameters, counted from 1.
                    let index = unsigned(&row, "version") as usize - 1;
                    loaded.rows.locks.extend(self.locks.iter().nth(index).cloned());
                }
                _ => {}
            }
        }
        Ok((loaded, deadlines))
    }
}

pub(super) fn lock_columns<'a>(
    locks: impl Iterator<Item = (&'a FencingToken, &'a Bytes)>,
) -> (Vec<String>, Vec<i64>) {
    locks.map(|(token, name)| (escape(&String::from_utf8_lossy(name)), bigint(token.0))).collect()
}

pub(super) fn item(row: &Row) -> Item {
    Item {
        value: bytes(row, "value"),
        create_revision: Revision(unsigned(row, "create_revision")),
        mod_revision: Revision(unsigned(row, "mod_revision")),
        version: unsigned(row, "version"),
    }
}

pub(super) fn session(row: &Row) -> Option<SessionId> {
    row.get::<_, Option<i64>>("session").map(|id| SessionId(id.unsigned_abs()))
}

/// The key of a row with its deadline, if it has one.
pub(super) fn deadline(row: &Row) -> Option<(Bytes, Deadline)> {
    Deadline::of(row).map(|deadline| (bytes(row, "key"), deadline))
}

pub(super) fn bytes(row: &Row, column: &str) -> Bytes {
    row.get::<_, Option<Vec<u8>>>(column).unwrap_or_default().into()
}

pub(super) fn unsigned(row: &Row, column: &str) -> u64 {
    row.get::<_, Option<i64>>(column).unwrap_or_default().unsigned_abs()
}

/// Turns the provisional revisions of a batch into real ones, given the revision before the batch.
pub(super) fn from_base(base: Revision) -> impl Fn(Revision) -> Revision {
    move |revision| {
        revision.0.checked_sub(PROVISIONAL.0).map_or(revision, |offset| Revision(base.0 + offset))
    }
}

/// A longer key may not fit into a B-tree page.
pub(crate) fn limits() -> Limits {
    Limits { key_bytes_max: 2 << 10, ..Limits::default() }
}

/// A batch is numbered from here until it commits. Numbering it from the loaded revision would let a condition match a
/// revision that later changes.
pub(super) const PROVISIONAL: Revision = Revision(1 << 62);
