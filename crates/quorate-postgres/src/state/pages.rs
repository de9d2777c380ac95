//! Reads of many keys: pages, lists of keys, and counts.
//!
//! The first two load one row more than can fit, and let a [`Store`] of those rows cut the result.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterTime;
use quorate_kv::internal::with_deadlines;
use quorate_kv::{Found, KeyScan, Query, Revision, Store};

use super::Shared;
use super::key_expiry::Deadlines;
use super::rows::{Commit, Loaded, bytes, deadline, item, limits, session, unsigned};
use crate::connection::{Fault, Lane, Param, param};
use crate::sql_values::bigint;

impl Shared {
    /// The result of `query`, which reads the keys of `scan`.
    pub(super) async fn page(
        &self,
        query: &Query,
        scan: &KeyScan,
    ) -> Result<(Found, Revision), Fault> {
        let limits = limits();
        let (low, high) = bounds(scan);
        let count = bigint(u64::from(scan.limit).clamp(1, limits.page_items_max) + 1);
        let size = bigint(limits.page_bytes_max);
        let params = [
            param(&low),
            param(&high),
            param(&count),
            param(&size),
            param(&scan.reverse),
            param(&scan.keys_only),
        ];
        self.query_rows(query, "quorate_page_keys", &params).await
    }

    /// The result of `query`, which reads `keys`.
    pub(super) async fn get_many(
        &self,
        query: &Query,
        keys: &[Bytes],
    ) -> Result<(Found, Revision), Fault> {
        let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let size = bigint(limits().page_bytes_max);
        self.query_rows(query, "quorate_get_keys", &[param(&keys), param(&size)]).await
    }

    /// Runs `query` on the rows that `function` returns.
    async fn query_rows(
        &self,
        query: &Query,
        function: &'static str,
        params: &[Param<'_>],
    ) -> Result<(Found, Revision), Fault> {
        let (Loaded { head, rows, .. }, deadlines) =
            self.expirer.load_live(|| load_rows(&self.ranges, function, params)).await?;
        let revision = self.read_at(head);
        let now = ClusterTime::ZERO;
        let deadlines = deadlines.iter().map(|(key, deadline)| (key, now + deadline.left()));
        let store = with_deadlines(Store::from_rows(limits(), revision, rows), deadlines);
        Ok((store.query(query, now), revision))
    }

    /// The database may take `wait` for it.
    pub(super) async fn count(
        &self,
        prefix: &Bytes,
        wait: Duration,
    ) -> Result<(Found, Revision), Fault> {
        let (low, high) = bounds(&KeyScan::of(prefix.clone()));
        let params = [param(&low), param(&high)];
        let ((found, head), _) = self.expirer.load_live(|| self.load_count(&params, wait)).await?;
        Ok((found, self.read_at(head)))
    }

    async fn load_count(
        &self,
        params: &[Param<'_>],
        wait: Duration,
    ) -> Result<((Found, Commit), Deadlines), Fault> {
        let mut counted = (Found::Count { keys: 0, bytes: 0 }, Commit::default());
        let mut overdue = Deadlines::new();
        for row in self.counts.read_slowly("quorate_count_keys", params, wait).await? {
            if row.get::<_, &str>("kind") == "key" {
                overdue.extend(deadline(&row));
            } else {
                let keys = unsigned(&row, "keys");
                counted = (Found::Count { keys, bytes: unsigned(&row, "bytes") }, Commit::of(&row));
            }
        }
        Ok((counted, overdue))
    }
}

/// Calls a `function` that returns the newest commit and keys.
pub(super) async fn load_rows(
    lane: &Lane,
    function: &'static str,
    params: &[Param<'_>],
) -> Result<(Loaded, Deadlines), Fault> {
    let mut loaded = Loaded::default();
    let mut deadlines = Deadlines::new();
    for row in lane.read(function, params).await? {
        if row.get::<_, &str>("kind") == "key" {
            loaded.rows.keys.insert(bytes(&row, "key"), (item(&row), session(&row)));
            deadlines.extend(deadline(&row));
        } else {
            loaded.head = Commit::of(&row);
        }
    }
    Ok((loaded, deadlines))
}

/// The parameters `low` and `high` of the SQL functions.
fn bounds(scan: &KeyScan) -> (Vec<u8>, Vec<u8>) {
    let (low, high) = scan.bounds();
    let above_all_keys = || vec![u8::MAX; limits().key_bytes_max as usize + 1];
    (low.into(), high.map_or_else(above_all_keys, Vec::from))
}
