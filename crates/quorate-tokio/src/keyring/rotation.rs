//! Key rotation: installs a new key, switches to it, and removes the old one.

use crate::keyring::key::{Key, KeyId};
use crate::keyring::{Keyring, KeyringError};

impl Keyring {
    /// Adds `key` for opening packets, and returns its id.
    ///
    /// # Errors
    ///
    /// [`KeyringError::Installed`], [`KeyringError::Full`]. Nothing changes then.
    pub fn install(&self, key: &Key) -> Result<KeyId, KeyringError> {
        let id = key.id();
        let cipher = key.cipher();
        let mut ring = self.0.write();
        if ring.keys.iter().any(|(known, _)| *known == id) {
            return Err(KeyringError::Installed { id });
        }
        if ring.keys.len() >= Self::KEYS_MAX {
            return Err(KeyringError::Full);
        }
        ring.keys.push((id, cipher));
        Ok(id)
    }

    /// Seals with this key from now on. Install it on all nodes first; a node without it refuses
    /// the packets of this node.
    ///
    /// # Errors
    ///
    /// [`KeyringError::Unknown`]. Nothing changes then.
    pub fn use_key(&self, id: KeyId) -> Result<(), KeyringError> {
        let mut ring = self.0.write();
        let at = ring.position(id)?;
        ring.keys.swap(0, at);
        Ok(())
    }

    /// Removes this key and wipes it from memory.
    ///
    /// # Errors
    ///
    /// [`KeyringError::InUse`], [`KeyringError::Unknown`]. Nothing changes then.
    pub fn remove(&self, id: KeyId) -> Result<(), KeyringError> {
        let mut ring = self.0.write();
        match ring.position(id)? {
            0 => Err(KeyringError::InUse { id }),
            at => {
                ring.keys.remove(at);
                Ok(())
            }
        }
    }
}
