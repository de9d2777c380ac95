//! Reads. Each is one statement on the primary, so every level is linearizable.

use bytes::Bytes;
use quorate_dist_state::{Found, Page, Query, Revision, Rows, Store, TicketState, is_reserved};

use super::Shared;
use super::rows::{Commit, bytes, item, limits};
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
        let (_, head) = self.getter.read(None).await?;
        Ok(self.read_at(head))
    }

    async fn get(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let (item, head) = self.getter.read(Some(key.clone())).await?;
        Ok((Found::Item(item), self.read_at(head)))
    }

    /// A watch may continue from this read, and must notice if the database loses its commit.
    fn read_at(&self, head: Commit) -> Revision {
        *self.last_read.lock() = head;
        head.revision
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
        let mut head = Commit::default();
        let mut rows = Rows::default();
        let params = [param(&first), param(&last), param(&count), param(&size)];
        for row in self.ranges.read("quorate_range", &params).await? {
            if row.get::<_, &str>("kind") == "key" {
                rows.keys.insert(bytes(&row, "key"), (item(&row), None));
            } else {
                head = Commit::of(&row);
            }
        }
        let revision = self.read_at(head);
        let store = Store::from_rows(limits, revision, rows);
        let Page { items, more } = store.range(prefix, after.map(|key| &key[..]), limit as usize);
        Ok((Found::Page { items, more }, revision))
    }
}
