//! Reads. Each is one statement on the primary, so every level is linearizable.

use std::time::Duration;

use bytes::Bytes;
use quorate_kv::internal::{ttl_item, ttl_subject};
use quorate_kv::{Found, KeyScan, Query, Revision, TicketState, is_reserved};

use super::Shared;
use super::rows::Commit;
use crate::connection::{Fault, param};

impl Shared {
    pub(super) async fn read(
        &self,
        query: &Query,
        wait: Duration,
    ) -> Result<(Found, Revision), Fault> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let found = match query {
            Query::Get { key } => match ttl_subject(key) {
                Some(subject) => return self.ttl(&key.slice_ref(subject)).await,
                None if is_reserved(key) => Found::Item(self.record(&text(key)).await?),
                None => return self.get(key).await,
            },
            Query::Range { prefix, after, limit } => {
                let scan =
                    KeyScan { after: after.clone(), limit: *limit, ..KeyScan::of(prefix.clone()) };
                return self.page(query, &scan).await;
            }
            Query::Scan(scan) => return self.page(query, scan).await,
            Query::GetMany { keys } => return self.get_many(query, keys).await,
            Query::Count { prefix } => return self.count(prefix, wait).await,
            Query::Revision => return Ok((Found::Revision, self.revision().await?)),
            Query::Ticket { name, ticket } => {
                Found::Ticket(match self.locks.held(&text(name)).await? {
                    Some(held) if held.token == *ticket => TicketState::Holds,
                    _ => TicketState::Gone,
                })
            }
            Query::Locks { prefix, after } => {
                let (locks, more) = self.held_locks(prefix, after.as_ref()).await?;
                Found::Locks { locks, more }
            }
            // The database keeps no queues.
            Query::Queues { prefix, after } => {
                let (locks, more) = self.held_locks(prefix, after.as_ref()).await?;
                Found::Queues { locks: locks.into_iter().map(Into::into).collect(), more }
            }
        };
        // Locks and records have no revisions.
        Ok((found, self.seen()))
    }

    pub(super) async fn revision(&self) -> Result<Revision, Fault> {
        let (got, _) = self.getter.read(None).await?;
        Ok(self.read_at(got.head))
    }

    pub(super) async fn history(&self) -> Result<u64, Fault> {
        let rows = self.ranges.read("quorate_history", &[param(&"quorate_commits")]).await?;
        Ok(rows.first().map_or(0, |row| row.get::<_, i64>("history").cast_unsigned()))
    }

    async fn get(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let (got, _) = self.expirer.load_live(|| self.getter.read(Some(key))).await?;
        Ok((Found::Item(got.item), self.read_at(got.head)))
    }

    async fn ttl(&self, key: &Bytes) -> Result<(Found, Revision), Fault> {
        let (got, deadlines) = self.expirer.load_live(|| self.getter.read(Some(key))).await?;
        let expiring = got.item.zip(deadlines.get(key));
        let item = expiring.map(|(item, deadline)| ttl_item(&item, deadline.left()));
        Ok((Found::Item(item), self.read_at(got.head)))
    }

    /// A watch may continue from this read, and must notice if the database loses its commit.
    pub(super) fn read_at(&self, head: Commit) -> Revision {
        *self.last_read.lock() = head;
        head.revision
    }
}
