//! Divides a collection into parts, and deletes a whole one.

use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Collection;
use super::transact::misuse::reject_direct_call;
use crate::error::Error;

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// The part of the collection that belongs to `name`, such as a tenant. Its prefix is that of this collection,
    /// followed by `name` and `/`. It keeps the other settings.
    ///
    /// `name` can be any text, because `/`, `%` and NUL in it are percent-encoded. So `sub("acme")` never sees the rows of
    /// `sub("acme/eu")`. Keys are not escaped, so this collection's key `acme/eu/1` is the key `eu/1` of `sub("acme")`.
    #[must_use]
    #[doc(alias = "tenant")]
    pub fn sub(&self, name: &str) -> Self {
        Self { state: self.state.clone(), prefix: sub_prefix(&self.prefix, name).into(), ..*self }
    }

    /// Deletes all keys, including those of each [`sub`](Self::sub), and returns their number. The call is not atomic, and
    /// is safe to repeat: see [`State::delete_prefix`](crate::State::delete_prefix).
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) if the prefix is empty or ends in a letter or digit, because `user` would also
    /// match the keys of `users/`. After [`Unknown`](ErrorKind::Unknown), some keys may have been deleted.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, some of the keys may have been deleted.
    pub async fn clear(&self) -> Result<u64, Error> {
        reject_direct_call()?;
        if self.prefix.ends_with(char::is_alphanumeric) {
            let why = format!(
                "the prefix {:?} may be the beginning of another collection's: end it with a separator such as `/`, or call `delete_prefix` if you mean all those keys",
                self.prefix
            );
            return Err(Error::new(ErrorKind::Rejected, why));
        }
        self.state.delete_prefix(self.full("")).await
    }
}

/// The prefix of [`Collection::sub`]. It is stored, so it must never change. NUL could otherwise begin a reserved key.
#[must_use]
pub fn sub_prefix(prefix: &str, name: &str) -> String {
    let escaped = name.replace('%', "%25").replace('/', "%2F").replace('\0', "%00");
    format!("{prefix}{escaped}/")
}
