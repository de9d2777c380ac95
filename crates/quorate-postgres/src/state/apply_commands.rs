//! [`Batch`]: applies commands to the loaded rows with the rules of [`Store`], and commits the result.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, LogId, entropy, millis};
use quorate_kv::internal::with_deadlines;
use quorate_kv::{Command, KeyChange, Op, Reply, Revision, SessionId, Store};

use super::key_expiry::Deadlines;
use super::rows::{Loaded, PROVISIONAL, Wanted, limits, lock_columns};
use crate::connection::{Fault, Kind, Lane, param};
use crate::sql_values::bigint;

/// Stands for the deadline in a key's row. Commands are applied at the time zero, so any other deadline is a new TTL.
const STORED_DEADLINE: ClusterTime = ClusterTime(u64::MAX);

pub(super) struct Batch {
    store: Store,
    loaded_at: Revision,
    /// The revision of each key that was read; 0 if it was absent.
    read: BTreeMap<Bytes, i64>,
    /// The locks that conditions have found held, as two columns.
    lock_names: Vec<String>,
    lock_tokens: Vec<i64>,
    /// The version of each session that was read; 0 if it is new. Every use increments it, which invalidates an earlier
    /// attempt that is still on its way.
    sessions: BTreeMap<SessionId, i64>,
    /// What the applied commands have named.
    used: Wanted,
    changes: Vec<Change>,
}

/// A change, and the key's row afterwards.
struct Change {
    change: KeyChange,
    part: i32,
    create_revision: i64,
    version: i64,
    session: Option<i64>,
    ttl_ms: Option<i64>,
}

pub(super) enum Committed {
    /// The batch follows this revision.
    After(Revision),
    /// Nothing was written, because these keys, a session or a lock have changed.
    Conflict(Vec<Bytes>),
}

impl Batch {
    pub(super) fn new(wanted: Wanted, loaded: Loaded, deadlines: &Deadlines) -> Self {
        let Loaded { head, rows, session_versions } = loaded;
        let mut read: BTreeMap<_, _> = wanted.keys.into_keys().map(|key| (key, 0)).collect();
        read.extend(
            rows.keys.iter().map(|(key, (item, _))| (key.clone(), bigint(item.mod_revision.0))),
        );
        let (lock_names, lock_tokens) = lock_columns(rows.locks.iter());
        let store = Store::from_rows(limits(), PROVISIONAL, rows);
        Self {
            store: with_deadlines(store, deadlines.keys().map(|key| (key, STORED_DEADLINE))),
            loaded_at: head.revision,
            read,
            lock_names,
            lock_tokens,
            sessions: session_versions,
            used: Wanted::default(),
            changes: Vec::new(),
        }
    }

    /// Whether nobody has used `session` since it had `version`.
    pub(super) fn is_unused(&self, session: SessionId, version: i64) -> bool {
        self.sessions.get(&session) == Some(&version) && !self.used.sessions.contains(&session)
    }

    /// Returns the reply with provisional revisions.
    pub(super) fn apply(&mut self, command: &Command) -> Reply {
        // The index becomes the ID of a new session. JSON numbers hold 53 bits.
        let at = Applied { id: LogId::new(0, entropy() >> 12), time: ClusterTime::ZERO };
        let before = self.store.revision();
        let ending = self.store.keys_of_ending(&command.op);
        self.used.add(command);
        let reply = self.store.apply(at, command.clone());
        if matches!(command.op, Op::OpenSession { .. })
            && let Reply::Session { session, .. } = &reply
        {
            self.sessions.insert(*session, 0);
        }
        let revision = self.store.revision();
        // A retry gets its first reply, and changes nothing.
        if revision > before {
            let ended = ending.into_iter().map(|key| KeyChange { revision, key, value: None });
            let changes = KeyChange::of(&command.op, &reply, revision).into_iter().chain(ended);
            for (change, part) in changes.zip(0..) {
                let item = self.store.get(&change.key);
                let create_revision =
                    item.as_ref().map_or(0, |item| bigint(item.create_revision.0));
                let version = item.map_or(0, |item| bigint(item.version));
                let session = self.store.session_of(&change.key).map(|id| bigint(id.0));
                let ttl_ms = self.ttl_ms(&change.key);
                self.changes.push(Change {
                    change,
                    part,
                    create_revision,
                    version,
                    session,
                    ttl_ms,
                });
            }
        }
        reply
    }

    /// The new TTL of `key`. Zero makes it permanent, and `None` keeps the deadline in its row.
    fn ttl_ms(&self, key: &[u8]) -> Option<i64> {
        match self.store.key_deadlines().and_then(|deadlines| deadlines.of(key)) {
            None => Some(0),
            Some(STORED_DEADLINE) => None,
            Some(ClusterTime(micros)) => Some(bigint(micros / 1_000)),
        }
    }

    /// `writer` identifies this process. If `waited` is not zero and the batch conflicts, it reserves the next turn.
    pub(super) async fn commit(
        &self,
        lane: &Lane,
        writer: i64,
        waited: Duration,
    ) -> Result<Committed, Fault> {
        if self.changes.is_empty() && self.sessions.is_empty() {
            return Ok(Committed::After(self.loaded_at));
        }
        let (read_keys, read_revisions): (Vec<_>, Vec<_>) =
            self.read.iter().map(|(key, revision)| (&key[..], *revision)).collect();
        let sessions = self.session_columns()?;
        let changes = self.change_columns();
        let waited_ms = bigint(millis(waited));
        let params = [
            param(&read_keys),
            param(&read_revisions),
            param(&self.lock_names),
            param(&self.lock_tokens),
            param(&sessions.ids),
            param(&sessions.versions),
            param(&sessions.ttls),
            param(&sessions.data),
            param(&changes.revisions),
            param(&changes.parts),
            param(&changes.keys),
            param(&changes.values),
            param(&changes.create_revisions),
            param(&changes.versions),
            param(&changes.sessions),
            param(&changes.ttls),
            param(&writer),
            param(&waited_ms),
        ];
        let row = lane.call("quorate_commit_keys", &params).await?;
        Ok(match row.get::<_, Option<i64>>("base_revision") {
            Some(base) => Committed::After(Revision(base.unsigned_abs())),
            None => {
                let stale = row.get::<_, Option<Vec<Vec<u8>>>>("stale_keys");
                Committed::Conflict(stale.into_iter().flatten().map(Bytes::from).collect())
            }
        })
    }

    fn session_columns(&self) -> Result<SessionColumns, Fault> {
        let mut columns = SessionColumns::default();
        for (id, version) in &self.sessions {
            // Its command has timed out since the load. Storing it would renew a session that was to be closed.
            if *version > 0 && !self.used.sessions.contains(id) {
                continue;
            }
            let row = self.store.session_row(*id);
            let encoded = row.as_ref().map(quorate_wire::encode).transpose().map_err(|error| {
                Fault::new(Kind::Refused, format!("cannot store session {id}: {error}"))
            })?;
            columns.ids.push(bigint(id.0));
            columns.versions.push(*version);
            columns.ttls.push(row.map(|row| bigint(row.ttl_ms())));
            columns.data.push(encoded);
        }
        Ok(columns)
    }

    fn change_columns(&self) -> ChangeColumns<'_> {
        let mut columns = ChangeColumns::default();
        for Change { change, part, create_revision, version, session, ttl_ms } in &self.changes {
            columns.revisions.push(bigint(change.revision.0));
            columns.parts.push(*part);
            columns.keys.push(&change.key);
            columns.values.push(change.value.as_deref());
            columns.create_revisions.push(*create_revision);
            columns.versions.push(*version);
            columns.sessions.push(*session);
            columns.ttls.push(*ttl_ms);
        }
        columns
    }
}

/// The sessions of a batch, as array parameters of `quorate_commit_keys`. A closed session has no TTL and no data.
#[derive(Default)]
struct SessionColumns {
    ids: Vec<i64>,
    versions: Vec<i64>,
    ttls: Vec<Option<i64>>,
    data: Vec<Option<Vec<u8>>>,
}

/// The changes of a batch, as array parameters of `quorate_commit_keys`.
#[derive(Default)]
struct ChangeColumns<'a> {
    revisions: Vec<i64>,
    parts: Vec<i32>,
    keys: Vec<&'a [u8]>,
    values: Vec<Option<&'a [u8]>>,
    create_revisions: Vec<i64>,
    versions: Vec<i64>,
    sessions: Vec<Option<i64>>,
    ttls: Vec<Option<i64>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_session_that_a_command_has_used_is_stored() {
        let session_versions = [(SessionId(1), 5), (SessionId(2), 5)].into();
        let loaded = Loaded { session_versions, ..Loaded::default() };
        let mut batch = Batch::new(Wanted::default(), loaded, &Deadlines::new());
        batch.apply(&Command { tag: None, op: Op::KeepAlive { session: SessionId(2) } });
        assert_eq!(batch.session_columns().unwrap().ids, [2]);
    }
}
