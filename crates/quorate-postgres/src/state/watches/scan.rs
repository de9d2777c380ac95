//! [`Scan`]: one statement that reads the next changes for many watches.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_kv::{KeyChange, Revision, Seen};
use tokio_postgres::Row;

use crate::connection::{Fault, Lane, param};
use crate::sql_values::bigint;
use crate::state::rows::{Commit, bytes, unsigned};

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) start: Seen,
    pub(super) prefixes: BTreeSet<Bytes>,
    /// The commits that the watches rely on.
    pub(super) anchors: BTreeSet<Commit>,
}

#[derive(Debug)]
pub(super) struct Scanned {
    pub(super) start: Seen,
    /// There are no other changes of the prefixes between `start` and here.
    pub(super) end: Seen,
    /// Each change with the position after it.
    pub(super) changes: Vec<(KeyChange, Seen)>,
    pub(super) head: Commit,
    /// The anchors that the database no longer has.
    pub(super) lost: Vec<Commit>,
    /// Whether changes after `start` have been deleted, so that none were read.
    pub(super) is_trimmed: bool,
}

impl Scan {
    /// The last revision that a scan from `start` looks at.
    pub(super) const fn reach(start: Seen) -> Revision {
        Revision(start.revision.0.saturating_add(REVISIONS_MAX))
    }

    pub(super) async fn run(&self, lane: &Lane) -> Result<Scanned, Fault> {
        // The statement adds to it.
        let seen = bigint(self.start.revision.0).min(i64::MAX / 2);
        let seen_parts = i64::from(self.start.part);
        let last_revision = bigint(Self::reach(self.start).0);
        let prefixes: Vec<&[u8]> = self.prefixes.iter().map(|prefix| &prefix[..]).collect();
        let lengths: BTreeSet<i32> =
            prefixes.iter().filter_map(|prefix| prefix.len().try_into().ok()).collect();
        let lengths = Vec::from_iter(lengths);
        let (revisions, stamps): (Vec<_>, Vec<_>) =
            self.anchors.iter().map(|commit| (bigint(commit.revision.0), commit.stamp)).collect();
        let changes_max = bigint(CHANGES_MAX as u64);
        let bytes_max = bigint(BYTES_MAX as u64);
        let params = [
            param(&seen),
            param(&seen_parts),
            param(&last_revision),
            param(&prefixes),
            param(&lengths),
            param(&revisions),
            param(&stamps),
            param(&changes_max),
            param(&bytes_max),
        ];
        Ok(Scanned::from_rows(self.start, &lane.read("quorate_scan", &params).await?))
    }
}

impl Scanned {
    fn from_rows(start: Seen, rows: &[Row]) -> Self {
        let mut head = Commit::default();
        let mut lost = Vec::new();
        let mut is_trimmed = false;
        let mut changes = Vec::new();
        for row in rows {
            let revision = Revision(unsigned(row, "revision"));
            match row.get("kind") {
                "head" => head = Commit { revision, stamp: row.get("stamp") },
                "lost" => lost.push(Commit { revision, stamp: row.get("stamp") }),
                "trimmed" => is_trimmed = true,
                _ => {
                    let value = row.get::<_, Option<Vec<u8>>>("value").map(Bytes::from);
                    let part = row.get::<_, i32>("part").unsigned_abs();
                    let after = Seen { revision: Revision(revision.0 - 1), part: part + 1 };
                    changes.push((KeyChange { revision, key: bytes(row, "key"), value }, after));
                }
            }
        }
        let size: usize = changes.iter().map(|(change, _)| value_bytes(change)).sum();
        let end = match changes.last() {
            Some((_, after)) if changes.len() >= CHANGES_MAX || size >= BYTES_MAX => *after,
            _ => head.revision.min(Scan::reach(start)).into(),
        };
        // Empty tables retain nothing, but nothing is missing either.
        is_trimmed &= start.revision < head.revision;
        Self { start, end, changes, head, lost, is_trimmed }
    }
}

pub(super) fn value_bytes(change: &KeyChange) -> usize {
    change.value.as_ref().map_or(0, Bytes::len)
}

const REVISIONS_MAX: u64 = 10_000;
pub(super) const CHANGES_MAX: usize = 1_000;
pub(super) const BYTES_MAX: usize = 2 << 20;
