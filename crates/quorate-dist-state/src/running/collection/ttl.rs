//! Collections whose keys expire.

use std::time::Duration;

use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Collection;
use super::transact::misuse::reject_direct_call;
use crate::running::error::Error;
use crate::running::link::Link;

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// The same collection, but the keys that it writes expire after `ttl`, also in a transaction.
    ///
    /// | call | with a TTL | without |
    /// |---|---|---|
    /// | `set`, `create` | starts the TTL | makes the key permanent |
    /// | `update` and its variants | keeps the deadline, or starts the TTL if there is none | keeps the deadline |
    /// | [`touch`](Self::touch) | restarts the TTL | is rejected |
    ///
    /// No write or default read that starts after the deadline sees the key. Watches get an ordinary delete, and a
    /// mirror has the key until that arrives. Elections and downtime count towards the TTL. A
    /// [registration](Self::register) has no deadline, because it lasts as long as its process.
    ///
    /// Expired keys are deleted in batches, so keys that were written together may expire in different revisions.
    /// During a huge backlog, a listing of their prefix can time out.
    ///
    /// Writes fail as [`Rejected`](ErrorKind::Rejected) unless `ttl` is between 1 ms and ten years. The first one in a
    /// cluster is [`Unavailable`](ErrorKind::Unavailable) until all members are up and newer than 0.1.1.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use quorate_dist_state::running::{Error, Link, State};
    /// # async fn run(state: State<impl Link>) -> Result<(), Error> {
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
        self.state.ttl(&key).await.map_err(|error| L::read_error(error).at(&key))
    }

    /// Restarts the TTL of `key`. This is a transaction that writes the same value again, so watches see a change.
    /// Concurrent touches don't conflict with each other.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound) if the key has expired or never existed, [`Rejected`](ErrorKind::Rejected) if
    /// the collection has no TTL, and as [`State::transact`](crate::running::State::transact).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the TTL is restarted at most once.
    pub async fn touch(&self, key: &str) -> Result<(), Error> {
        reject_direct_call()?;
        if self.ttl.is_none() {
            let why = "`touch` needs a collection with a TTL: call `with_ttl` first";
            return Err(Error::new(ErrorKind::Rejected, why).at(&self.full(key)));
        }
        self.state.transact(|tx| async move { tx.touch(self, key).await }).await
    }
}
