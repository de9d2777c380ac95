//! Reads many keys at one moment, in one round trip.

use bytes::Bytes;
use quorate_kv::internal::check_query;
use quorate_kv::{ErrorKind, Failure, Found, Item, Limits, Listed, Query, ReadLevel};

use super::into_bytes::IntoBytes;
use super::reads::wrong_answer;
use crate::error::Error;
use crate::state::State;

/// # Reading many raw keys
impl State {
    /// The item of each of `keys`, in the same order, as they were at one moment during the call.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Rejected`](ErrorKind::Rejected) for more than 1,000 keys, or if they take more than 2 MiB
    /// with their values.
    pub fn get_many<K: IntoIterator<Item: IntoBytes>>(
        &self,
        keys: K,
    ) -> impl Future<Output = Result<Vec<Option<Item>>, Error>> + Send + use<'_, K> {
        // Not an `async fn`, because an iterator with a closure would keep the caller's future from being `Send`.
        let keys: Vec<Bytes> = keys.into_iter().map(IntoBytes::into_bytes).collect();
        async move {
            let found = self.get_listed(&keys).await?;
            Ok(found.into_iter().map(|found| found.map(|listed| listed.item)).collect())
        }
    }

    /// As [`get_many`](Self::get_many), with the TTLs.
    pub(crate) async fn get_listed(&self, keys: &[Bytes]) -> Result<Vec<Option<Listed>>, Error> {
        let query = Query::GetMany { keys: keys.to_vec() };
        // The store checks this too, but a request that is far too large would never reach it.
        check_query(&query, &Limits::default()).map_err(Failure::Rejected)?;
        one_for_each(keys, self.read(query, ReadLevel::Linearizable).await?)
    }
}

/// Matches the result of a [`Query::GetMany`] with its `keys`.
pub fn one_for_each(keys: &[Bytes], found: Found) -> Result<Vec<Option<Listed>>, Error> {
    let Found::Listed { items, more } = found else { return Err(wrong_answer()) };
    if more {
        let why = "the keys and their values take more than 2 MiB: get fewer keys at once";
        return Err(Error::new(ErrorKind::Rejected, why));
    }
    let mut items = items.into_iter().peekable();
    Ok(keys.iter().map(|key| items.next_if(|listed| listed.key == key)).collect())
}
