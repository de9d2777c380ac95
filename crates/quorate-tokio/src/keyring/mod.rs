//! Encrypts and authenticates gossip packets with shared keys, and rotates the keys.

use std::fmt;
use std::sync::Arc;

use chacha20poly1305::XChaCha20Poly1305;
use parking_lot::RwLock;

pub(crate) mod encryption;
mod key;
mod rotation;

use encryption::SealError;
pub use key::{Key, KeyError, KeyId};

/// The keys of a cluster. The first key seals packets, all keys open them. Clones share the same
/// keys, so keys can be changed at runtime.
///
/// To rotate the key of a running cluster: [`install`](Self::install) the new key on every node,
/// then [`use_key`](Self::use_key) it on every node, then [`remove`](Self::remove) the old key. No
/// packet is lost, because at each step every node can open the packets of all others.
///
/// To enable encryption in a running cluster, restart its nodes one after the other, three times:
/// with [`Plain::Sent`], with [`Plain::Accepted`], and without either. Or restart them once with
/// `Sent`, and change the [mode](Self::set_plain) of all nodes twice.
///
/// # Format of a sealed packet
///
/// ```text
/// 0 version 1   1 key id   5 nonce   29 ciphertext and tag (16)
/// ```
/// The cipher is XChaCha20-Poly1305. Nonces of 24 bytes are random, so no counter must survive a
/// restart. Version, key id, purpose and cluster name are authenticated, too: a packet for another
/// cluster or purpose does not open. Sealing adds [`Self::OVERHEAD`] bytes.
///
/// # Limits
///
/// An attacker can record a sealed packet and replay it. That changes nothing: membership claims
/// are totally ordered and a view accepts only newer ones, and each answer must match an open
/// request. There is no forward secrecy: a stolen key opens all packets that were recorded under
/// it.
#[derive(Clone)]
pub struct Keyring(Arc<RwLock<Ring>>);

struct Ring {
    /// Invariant: at least one key, and no two with the same id. The first key seals.
    keys: Vec<(KeyId, XChaCha20Poly1305)>,
    plain: Plain,
}

/// How a keyring treats packets that are not sealed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Plain {
    /// Refuses and counts plain packets. The default.
    #[default]
    Refused,
    /// Accepts plain packets from nodes without keys. Anyone can forge such a packet.
    Accepted,
    /// Accepts plain packets and sends plain packets, for nodes without keys.
    Sent,
}

impl Keyring {
    /// The number of bytes that sealing adds: version, key id, nonce and tag. The longest packet
    /// has 1,187 bytes and becomes a datagram of 1,232. That is the most that fits the smallest MTU
    /// of IPv6 (1,280) with 48 bytes of headers.
    pub const OVERHEAD: usize = 1 + KeyId::BYTES + NONCE_BYTES + TAG_BYTES;
    /// The largest number of keys. A rotation needs two.
    pub const KEYS_MAX: usize = 8;

    /// A keyring with one key.
    #[must_use]
    pub fn new(key: &Key) -> Self {
        let keys = vec![(key.id(), key.cipher())];
        Self(Arc::new(RwLock::new(Ring { keys, plain: Plain::Refused })))
    }

    /// A keyring with several keys. The first one seals.
    ///
    /// # Errors
    ///
    /// [`KeyringError`] if there are no keys, too many, or two with the same id.
    pub fn of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Result<Self, KeyringError> {
        let mut keys = keys.into_iter();
        let ring = Self::new(keys.next().ok_or(KeyringError::Empty)?);
        for key in keys {
            ring.install(key)?;
        }
        Ok(ring)
    }

    /// Sets the treatment of plain packets.
    #[must_use]
    pub fn plain(self, plain: Plain) -> Self {
        self.set_plain(plain);
        self
    }

    /// Changes the treatment of plain packets.
    pub fn set_plain(&self, plain: Plain) {
        self.0.write().plain = plain;
    }

    /// The ids of all keys. The first one seals.
    #[must_use]
    pub fn ids(&self) -> Vec<KeyId> {
        self.0.read().keys.iter().map(|(id, _)| *id).collect()
    }

    /// Whether plain packets are accepted.
    #[must_use]
    pub fn accepts_plain(&self) -> bool {
        self.0.read().plain != Plain::Refused
    }

    /// Whether packets are sent plain.
    #[must_use]
    pub fn sends_plain(&self) -> bool {
        self.0.read().plain == Plain::Sent
    }
}

impl Ring {
    fn position(&self, id: KeyId) -> Result<usize, KeyringError> {
        let at = self.keys.iter().position(|(known, _)| *known == id);
        at.ok_or(KeyringError::Unknown { id })
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyring").field("ids", &self.ids()).finish_non_exhaustive()
    }
}

/// Why a keyring was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// No key was given, but a keyring needs one to seal.
    #[error("a keyring needs at least one key")]
    Empty,
    /// The keyring has [`Keyring::KEYS_MAX`] keys.
    #[error("a keyring holds 8 keys at most: remove those that no node uses")]
    Full,
    /// The key is installed already.
    #[error("key {id} is already installed")]
    Installed {
        /// The id of the key.
        id: KeyId,
    },
    /// The key is not installed.
    #[error("no key {id} is installed: install it first")]
    Unknown {
        /// The id of the key.
        id: KeyId,
    },
    /// This node seals its packets with the key.
    #[error("key {id} is in use: use another one on every node before you remove it")]
    InUse {
        /// The id of the key.
        id: KeyId,
    },
}

fn randomness(bytes: &mut [u8]) -> Result<(), SealError> {
    #[cfg(feature = "simulated")]
    if crate::simulated::SimulatedHost::current().is_some() {
        bytes.fill_with(|| quorate_core::entropy() as u8);
        return Ok(());
    }
    getrandom::fill(bytes).map_err(|_| SealError)
}

const VERSION: u8 = 1;
/// First bytes up to this value are reserved for later versions. A frame begins with a letter.
const VERSION_MAX: u8 = 15;
const HEAD_BYTES: usize = 1 + KeyId::BYTES;
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::encryption::OpenError;

    fn key(of: u8) -> Key {
        let mut bytes = [of; Key::BYTES];
        bytes[0] = !of;
        Key::from_bytes(bytes).unwrap()
    }

    #[test]
    fn the_format_of_sealed_packets_is_unchanged() {
        let ring = Keyring::new(&key(7));
        let sealed = ring.seal_with([9; NONCE_BYTES], b"quorate packet of shop", b"hi").unwrap();
        let hex = hex::encode(&sealed);
        let golden = "01 0a0d202d 090909090909090909090909090909090909090909090909 \
                      7a94 37909b0ee3f6f029ed25ef3632084e9a";
        assert_eq!(hex, golden.replace(' ', ""));
        assert_eq!(sealed.len(), Keyring::OVERHEAD + 2);
        assert_eq!(Keyring::OVERHEAD, 45);
        assert_eq!(ring.open(b"quorate packet of shop", &sealed).unwrap(), b"hi");
    }

    #[test]
    fn t8_a_change_of_any_bit_is_refused_and_so_is_another_purpose() {
        let ring = Keyring::new(&key(1));
        let sealed = ring.seal(b"shop", b"a packet of some length").unwrap();
        for at in 0..sealed.len() {
            for bit in 0..8 {
                let mut changed = sealed.clone();
                changed[at] ^= 1 << bit;
                let why = ring.open(b"shop", &changed).unwrap_err();
                let expected = match at {
                    0 => matches!(why, OpenError::Version { .. }),
                    1..5 => matches!(why, OpenError::UnknownKey { .. }),
                    _ => why == OpenError::Forged,
                };
                assert!(expected, "byte {at}: {why}");
            }
        }
        for cut in 0..sealed.len() {
            let cut = ring.open(b"shop", &sealed[..cut]).unwrap_err();
            assert!(matches!(cut, OpenError::Cut | OpenError::Forged));
        }
        assert_eq!(ring.open(b"other", &sealed), Err(OpenError::Forged));
        assert_eq!(ring.open(b"shop", &[&sealed[..], &[0]].concat()), Err(OpenError::Forged));
    }

    #[test]
    fn the_key_id_is_authenticated() {
        // Both keys are installed, but a packet with an exchanged key id does not open.
        let a = key(1);
        let b = key(2);
        let ring = Keyring::of([&a, &b]).unwrap();
        let mut sealed = ring.seal(b"", b"x").unwrap();
        sealed[1..5].copy_from_slice(&b.id().0);
        assert_eq!(ring.open(b"", &sealed), Err(OpenError::Forged));
    }

    #[test]
    fn no_two_nonces_are_equal() {
        let ring = Keyring::new(&key(1));
        let nonces: std::collections::BTreeSet<_> =
            (0..1_000).map(|_| ring.seal(b"", b"").unwrap()[5..29].to_vec()).collect();
        assert_eq!(nonces.len(), 1_000);
    }

    #[test]
    fn all_nodes_open_each_others_packets_at_each_step_of_a_key_rotation() {
        let old = key(1);
        let new = key(2);
        let nodes = [Keyring::new(&old), Keyring::new(&old), Keyring::new(&old)];
        let all_understand_all = || {
            for from in &nodes {
                let sealed = from.seal(b"shop", b"still there?").unwrap();
                assert!(nodes.iter().all(|to| to.open(b"shop", &sealed).is_ok()));
            }
        };
        let steps: [&dyn Fn(&Keyring); 3] = [
            &|node| assert_eq!(node.install(&new), Ok(new.id())),
            &|node| assert_eq!(node.use_key(new.id()), Ok(())),
            &|node| assert_eq!(node.remove(old.id()), Ok(())),
        ];
        for step in steps {
            for node in &nodes {
                step(node);
                all_understand_all();
            }
        }
        assert!(nodes.iter().all(|node| node.ids() == [new.id()]));
        let late = Keyring::new(&old).seal(b"shop", b"").unwrap();
        assert_eq!(nodes[0].open(b"shop", &late), Err(OpenError::UnknownKey { id: old.id() }));
    }

    #[test]
    fn a_keyring_has_between_1_and_8_keys() {
        let ring = Keyring::new(&key(1));
        let id = key(1).id();
        assert_eq!(ring.remove(id), Err(KeyringError::InUse { id }));
        assert_eq!(ring.install(&key(1)), Err(KeyringError::Installed { id }));
        let unknown = key(99).id();
        assert_eq!(ring.use_key(unknown), Err(KeyringError::Unknown { id: unknown }));
        assert_eq!(ring.remove(unknown), Err(KeyringError::Unknown { id: unknown }));
        for of in 2..=8 {
            ring.install(&key(of)).unwrap();
        }
        assert_eq!(ring.install(&key(9)), Err(KeyringError::Full));
        assert_eq!(Keyring::of([]).unwrap_err(), KeyringError::Empty);
        assert_eq!(ring.ids()[0], id, "installing a key does not use it for sealing");
    }

    #[test]
    fn no_debug_shows_a_key() {
        let a = key(1);
        let b = key(2);
        let text = format!("{:?}", Keyring::of([&a, &b]).unwrap());
        assert_eq!(text, format!("Keyring {{ ids: [{:?}, {:?}], .. }}", a.id(), b.id()));
    }
}
