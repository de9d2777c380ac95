//! Reads. Each is one statement on the primary, so every level is linearizable.

use bytes::Bytes;
use quorate_kv::internal::{ttl_item, ttl_subject};
use quorate_kv::{Found, Page, Query, Revision, Store, TicketState, is_reserved};

use super::Shared;
use super::key_expiry::Deadlines;
use super::rows::{Commit, Loaded, bytes, deadline, item, limits};
use crate::connection::{Fault, Param, param};
use crate::sql_values::bigint;

impl Shared {
    pub(super) async fn read(&self, query: &Query) -> Result<(Found, Revision), Fault> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let found = match query {
            Query::Get { key } => match ttl_subject(key) {
                Some(subject) => return self.ttl(&key.slice_ref(subject)).await,
                None if is_reserved(key) => Found::Item(self.record(&text(key)).await?),
                None => return self.get(key).await,
            },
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
                self.held_locks(&text(prefix), &after.as_ref().map_or_default(text)).await?
            }
        };
        // Locks and records have no revisions.
        Ok((found, self.seen()))
    }

    pub(super) async fn revision(&self) -> Result<Revision, Fault> {
        let (got, _) = self.getter.read(None).await?;
        Ok(self.read_at(got.head))
    }

    async fn get(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let (got, _) = self.expirer.load_live(|| self.getter.read(Some(key.clone()))).await?;
        Ok((Found::Item(got.item), self.read_at(got.head)))
    }

    async fn ttl(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let (got, deadlines) =
            self.expirer.load_live(|| self.getter.read(Some(key.clone()))).await?;
        let expiring = got.item.zip(deadlines.get(key));
        let item = expiring.map(|(item, deadline)| ttl_item(&item, deadline.left()));
        Ok((Found::Item(item), self.read_at(got.head)))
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
        let first = after.map_or_default(|after| [after, &b"\0"[..]].concat()).max(prefix.to_vec());
        // No key is long enough to follow this.
        let last = [prefix, &vec![u8::MAX; limits.key_bytes_max as usize][..]].concat();
        let count = bigint(u64::from(limit).clamp(1, limits.page_items_max) + 1);
        let size = bigint(limits.page_bytes_max);
        let params = [param(&first), param(&last), param(&count), param(&size)];
        let (Loaded { head, rows, .. }, _) =
            self.expirer.load_live(|| self.load_page(&params)).await?;
        let revision = self.read_at(head);
        let store = Store::from_rows(limits, revision, rows);
        let Page { items, more } = store.range(prefix, after.map(|key| &key[..]), limit as usize);
        Ok((Found::Page { items, more }, revision))
    }

    async fn load_page(&self, params: &[Param<'_>]) -> Result<(Loaded, Deadlines), Fault> {
        let mut loaded = Loaded::default();
        let mut deadlines = Deadlines::new();
        for row in self.ranges.read("quorate_range_keys", params).await? {
            if row.get::<_, &str>("kind") == "key" {
                loaded.rows.keys.insert(bytes(&row, "key"), (item(&row), None));
                deadlines.extend(deadline(&row));
            } else {
                loaded.head = Commit::of(&row);
            }
        }
        Ok((loaded, deadlines))
    }
}
