//! Encrypts and authenticates a gossip packet (sealing), and checks and decrypts it (opening).

use chacha20poly1305::XNonce;
use chacha20poly1305::aead::{Aead as _, Payload};

use crate::keyring::key::KeyId;
use crate::keyring::{HEAD_BYTES, Keyring, NONCE_BYTES, VERSION, VERSION_MAX, randomness};

impl Keyring {
    /// Whether `bytes` begin like a sealed packet, not like a frame.
    #[must_use]
    pub fn is_sealed(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|version| (VERSION..=VERSION_MAX).contains(version))
    }

    /// Seals `content` for `purpose`.
    ///
    /// # Errors
    ///
    /// [`SealError`]. Send nothing then.
    pub fn seal(&self, purpose: &[u8], content: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut nonce = [0; NONCE_BYTES];
        randomness(&mut nonce)?;
        self.seal_with(nonce, purpose, content)
    }

    pub(super) fn seal_with(
        &self,
        nonce: [u8; NONCE_BYTES],
        purpose: &[u8],
        content: &[u8],
    ) -> Result<Vec<u8>, SealError> {
        let ring = self.0.read();
        let (id, cipher) = &ring.keys[0];
        let head = head(*id);
        let payload = Payload { msg: content, aad: &associated(head, purpose) };
        let sealed = cipher.encrypt(&XNonce::from(nonce), payload).map_err(|_| SealError)?;
        let mut bytes = Vec::with_capacity(Self::OVERHEAD + content.len());
        bytes.extend_from_slice(&head);
        bytes.extend_from_slice(&nonce);
        bytes.extend_from_slice(&sealed);
        Ok(bytes)
    }

    /// Opens `bytes` that were sealed for `purpose` with a key of this ring.
    ///
    /// # Errors
    ///
    /// [`OpenError`]. Count it and drop the packet.
    pub fn open(&self, purpose: &[u8], bytes: &[u8]) -> Result<Vec<u8>, OpenError> {
        let (head, rest) = bytes.split_first_chunk::<HEAD_BYTES>().ok_or(OpenError::Cut)?;
        let (nonce, sealed) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(OpenError::Cut)?;
        if head[0] != VERSION {
            return Err(OpenError::Version { theirs: head[0] });
        }
        let id = KeyId([head[1], head[2], head[3], head[4]]);
        let ring = self.0.read();
        let key = ring.keys.iter().find(|(known, _)| *known == id);
        let (_, cipher) = key.ok_or(OpenError::UnknownKey { id })?;
        let payload = Payload { msg: sealed, aad: &associated(*head, purpose) };
        cipher.decrypt(&XNonce::from(*nonce), payload).map_err(|_| OpenError::Forged)
    }
}

/// The operating system returned no randomness, so nothing was sealed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the operating system returned no random bytes")]
pub struct SealError;

/// Why a packet was not opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The packet is too short.
    #[error("too short for a sealed packet: it was truncated on its way")]
    Cut,
    /// The packet has a format version that this build does not know.
    #[error(
        "sealed in format version {theirs}, which this release does not know: upgrade this node"
    )]
    Version {
        /// The version of the packet.
        theirs: u8,
    },
    /// The packet was sealed with a key that is not installed.
    #[error("sealed with key {id}, which is not installed on this node")]
    UnknownKey {
        /// The id of the key.
        id: KeyId,
    },
    /// The packet was changed on its way, or sealed for another cluster or purpose.
    #[error(
        "the seal is not valid: the packet is forged, or from another cluster with the same key"
    )]
    Forged,
}

impl OpenError {
    /// The name of this error in counters.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Cut => "cut_seal",
            Self::Version { .. } => "unknown_seal",
            Self::UnknownKey { .. } => "unknown_key",
            Self::Forged => "forged",
        }
    }
}

const fn head(id: KeyId) -> [u8; HEAD_BYTES] {
    let [a, b, c, d] = id.0;
    [VERSION, a, b, c, d]
}

/// The associated data: the head of the packet and its purpose.
fn associated(head: [u8; HEAD_BYTES], purpose: &[u8]) -> Vec<u8> {
    [head.as_slice(), purpose].concat()
}
