//! Reads. Each is one statement on the primary, so every level is linearizable.

use bytes::Bytes;
use quorate_dist_state::{Found, Page, Query, Revision, Rows, Store, TicketState, is_reserved};

use super::Shared;
use super::rows::{Wanted, bytes, item, limits, unsigned};
use crate::connection::{Fault, param};
use crate::sql_values::bigint;

impl Shared {
    pub(super) async fn read(&self, query: &Query) -> Result<(Found, Revision), Fault> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let found = match query {
            Query::Get { key } if is_reserved(key) => Found::Item(self.record(&text(key)).await?),
            Query::Get { key } => return self.get(key).await,
            Query::Range { prefix, after, limit } => {
                return self.range(prefix, after.as_ref(), *limit).await;
            }
            Query::Revision => return Ok((Found::Revision, self.revision().await?)),
            Query::Ticket { name, ticket } => {
                Found::Ticket(match self.locks.held(&text(name)).await? {
                    Some(held) if held.token == *ticket => TicketState::Holds,
                    _ => TicketState::Gone,
                })
            }
            Query::Locks { prefix, after } => {
                self.held_locks(&text(prefix), &after.as_ref().map(text).unwrap_or_default())
                    .await?
            }
        };
        // Locks and records have no revisions.
        Ok((found, self.seen()))
    }

    pub(super) async fn revision(&self) -> Result<Revision, Fault> {
        Ok(Wanted::default().load(&self.reader).await?.revision)
    }

    async fn get(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let mut wanted = Wanted::default();
        wanted.keys.insert(key.clone(), true);
        let mut loaded = wanted.load(&self.reader).await?;
        Ok((Found::Item(loaded.rows.keys.remove(key).map(|(item, _)| item)), loaded.revision))
    }

    /// Loads one row more than can fit, and lets [`Store`] cut the page.
    async fn range(
        &self,
        prefix: &Bytes,
        after: Option<&Bytes>,
        limit: u32,
    ) -> Result<(Found, Revision), Fault> {
        let limits = limits();
        let first = after
            .map(|after| [after, &b"\0"[..]].concat())
            .unwrap_or_default()
            .max(prefix.to_vec());
        // No key is long enough to follow this.
        let last = [prefix, &vec![u8::MAX; limits.key_bytes_max as usize][..]].concat();
        let count = bigint(u64::from(limit).clamp(1, limits.page_items_max) + 1);
        let size = bigint(limits.page_bytes_max);
        let mut revision = Revision::ZERO;
        let mut rows = Rows::default();
        let params = [param(&first), param(&last), param(&count), param(&size)];
        for row in self.reader.read(RANGE, &params).await? {
            revision = Revision(unsigned(&row, "revision"));
            if row.get("is_key") {
                rows.keys.insert(bytes(&row, "key"), (item(&row), None));
            }
        }
        let store = Store::from_rows(limits, revision, rows);
        let Page { items, more } = store.range(prefix, after.map(|key| &key[..]), limit as usize);
        Ok((Found::Page { items, more }, revision))
    }
}

const RANGE: &str = "
    SELECT head.revision, page.key IS NOT NULL AS is_key, page.*
    FROM (SELECT max(revision) AS revision FROM quorate_commits) AS head LEFT JOIN (
        SELECT *, sum(length(key) + length(value)) OVER (ORDER BY key ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes
        FROM quorate_keys WHERE key >= $1 AND key <= $2 ORDER BY key LIMIT $3
    ) AS page ON coalesce(bytes, 0) <= $4";
