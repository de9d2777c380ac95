//! Collections whose keys expire.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Collection;
use super::transact::misuse::reject_direct_call;
use super::transact::tx::Tx;
use crate::error::Error;

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// The same collection, but the keys that it sets or creates expire after `ttl`, also in a transaction.
    ///
    /// | call | with a TTL | without |
    /// |---|---|---|
    /// | `set`, `create` | starts the TTL | makes the key permanent |
    /// | `update` and its variants | starts the TTL only if it creates the key | keeps any deadline |
    /// | [`touch`](Self::touch) | restarts the TTL, unless the key is permanent | is rejected |
    /// | [`persist`](Self::persist) | makes the key permanent | makes the key permanent |
    ///
    /// No write or default read that starts after the deadline sees the key. Watches get an ordinary delete, and a
    /// mirror has the key until that arrives. Elections and downtime count towards the TTL. A
    /// [registration](Self::register) has no deadline, because it lasts as long as its process.
    ///
    /// Expired keys are deleted in batches, so keys that were written together may expire in different revisions.
    /// During a huge backlog, a listing of their prefix can time out.
    ///
    /// Writes fail as [`Rejected`](ErrorKind::Rejected) unless `ttl` is between 1 ms and ten years.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use quorate_dist_state::{Error, State};
    /// # async fn run(state: State) -> Result<(), Error> {
    /// let codes = state.collection::<u32>("code/").with_ttl(Duration::from_secs(600));
    /// codes.set("7", &493_817).await?;
    /// let left = codes.ttl("7").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    #[doc(alias = "expire")]
    pub const fn with_ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// The time until `key` expires; `None` if it has no TTL or doesn't exist. The read is linearizable.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](ErrorKind::Unavailable).
    pub async fn ttl(&self, key: &str) -> Result<Option<Duration>, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        self.state.ttl(&key).await.map_err(|error| error.at(&key))
    }

    /// Restarts the TTL of `key`. It leaves a permanent key alone, even if that has only just become permanent.
    ///
    /// This is a transaction that writes the same value again, so watches see a change. Concurrent touches may share one.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound) if the key has expired or never existed, [`Rejected`](ErrorKind::Rejected) if
    /// the collection has no TTL, and as [`State::transact`](crate::State::transact).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the TTL is restarted at most once.
    pub async fn touch(&self, key: &str) -> Result<(), Error> {
        reject_direct_call()?;
        let key = &self.full(key);
        let Some(ttl) = self.ttl else {
            let why = "`touch` needs a collection with a TTL: call `with_ttl` first";
            return Err(Error::new(ErrorKind::Rejected, why).at(key));
        };
        let began = BootClock.now();
        self.state.transact(|tx| self.restart_ttl(tx, key, ttl, began)).await
    }

    /// The deadline must be that of the item that was read, or a later one. The commit then fails if the key has become
    /// permanent since.
    async fn restart_ttl(
        &self,
        tx: Tx,
        key: &Bytes,
        ttl: Duration,
        began: Instant,
    ) -> Result<(), Error> {
        let read_error = |error: Error| error.at(key);
        let elapsed = BootClock.now().since(began);
        let (read, expiring) =
            tokio::join!(biased; tx.item(self, key), self.state.ttl_with_revision(key));
        let read = read?;
        let left = match expiring.map_err(read_error)? {
            Some((left, revision)) if revision == read.mod_revision => Some(left),
            // That read may have come before the other one.
            _ => self.state.ttl(key).await.map_err(read_error)?,
        };
        match left {
            // Another write has restarted the TTL during this call.
            Some(left) if (ttl.saturating_sub(elapsed)..=ttl).contains(&left) => Ok(()),
            Some(_) => tx.set_ttl(key, Some(ttl)),
            // The key is permanent, unless it has just expired.
            None => match self.state.get(key).await.map_err(read_error)? {
                Some(item) if item.create_revision == read.create_revision => Ok(()),
                _ => Err(Error::from(ErrorKind::NotFound).at(key)),
            },
        }
    }

    /// Removes the deadline of `key`, if it has one, and keeps its value. This is a transaction that writes the same value
    /// again, so watches see a change.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound) if the key has expired or never existed, and as
    /// [`State::transact`](crate::State::transact).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the key may or may not be permanent.
    pub async fn persist(&self, key: &str) -> Result<(), Error> {
        reject_direct_call()?;
        self.state.transact(|tx| async move { tx.persist(self, key).await }).await
    }
}
