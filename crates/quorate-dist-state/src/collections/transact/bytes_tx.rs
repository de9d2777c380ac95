//! [`BytesTx`]: the reads and writes of a transaction whose function is written in another language.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::attempt::Attempt;
use super::tx::Tx;
use crate::collections::contention::turns::Access;
use crate::error::Error;

/// A [`Tx`] for whole keys and raw values. It works from any thread, and every error means that the attempt is over.
pub struct BytesTx(Arc<Attempt>);

impl BytesTx {
    /// Takes over the attempt of `tx`.
    pub fn new(tx: Tx) -> Self {
        Self(tx.into_attempt())
    }

    /// Whether all `keys` count as loaded, because the attempt has read or written them.
    pub fn knows(&self, keys: &[Bytes]) -> Result<bool, Error> {
        let workspace = self.0.workspace()?;
        Ok(keys.iter().all(|key| workspace.knows(key)))
    }

    /// Reads those of `keys` that the attempt doesn't know yet.
    pub async fn load(&self, keys: &[Bytes]) -> Result<(), Error> {
        for key in keys {
            self.0.admit_key(key, Access::Read)?;
        }
        self.0.load(keys).await
    }

    /// The TTL of a loaded key, after the writes so far.
    pub async fn ttl(&self, key: &Bytes) -> Result<Option<Duration>, Error> {
        self.0.ttl(key).await
    }

    /// The value of a loaded key, after the writes so far.
    pub fn value(&self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        Ok(self.0.workspace()?.value(key).cloned())
    }

    /// Replaces the value and the deadline of `key`.
    pub fn set(&self, key: &Bytes, value: Bytes, ttl: Option<Duration>) -> Result<(), Error> {
        self.0.admit_key(key, Access::Write)?;
        self.0.workspace()?.set(key, value, ttl);
        Ok(())
    }

    /// Changes the value of a loaded key. It gets `ttl` only if this creates it.
    pub fn update(&self, key: &Bytes, value: Bytes, ttl: Option<Duration>) -> Result<(), Error> {
        self.0.admit_key(key, Access::Write)?;
        self.0.workspace()?.update(key, value, ttl);
        Ok(())
    }

    /// Deletes `key`.
    pub fn delete(&self, key: &Bytes) -> Result<(), Error> {
        self.0.admit_key(key, Access::Write)?;
        self.0.workspace()?.delete(key);
        Ok(())
    }
}

impl fmt::Debug for BytesTx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BytesTx").finish_non_exhaustive()
    }
}
