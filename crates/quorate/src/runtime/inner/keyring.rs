//! Gossip encryption keys: changed while the node runs, and stored in their file.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_config::internal::keyring_of_config;
use quorate_config::{Config, ConfigError, PlainGossip};
use quorate_core::bare;
use quorate_tokio::{Key, KeyError, KeyId, Plain};

use crate::platform;

/// A handle to the keyring of a node: the keys that decrypt gossip, and the one that encrypts it.
///
/// Changes apply to this node only. To rotate the key of a cluster, [`install`](Self::install) the
/// new key on every node, then [`use_key`](Self::use_key) it on every node, then
/// [`remove`](Self::remove) the old one from every node. No gossip is lost meanwhile.
///
/// A method that returns a [`KeyringError`] has changed nothing.
#[derive(Debug, Clone)]
pub struct Keyring {
    ring: quorate_tokio::Keyring,
    stored: Arc<StoredKeys>,
}

/// The keys as needed to write the file.
#[derive(Debug)]
struct StoredKeys {
    file: Option<PathBuf>,
    /// The keys in the ring's order. Locked while the file is written, so that changes are made one
    /// by one.
    keys: Mutex<Vec<Key>>,
}

/// A key of the keyring.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct KeyStatus {
    /// The key's id. Derived from the key, so it is the same on every node; not secret.
    pub id: String,
    /// Whether this node encrypts with it.
    pub in_use: bool,
}

/// Why a keyring could not be created or changed. It is unchanged after any of these errors.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The text is not a valid key or key id.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The keyring does not allow the change.
    #[error(transparent)]
    Ring(#[from] quorate_tokio::KeyringError),
    /// A key in the configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A line of the file is not a valid key.
    #[error("{file}, line {line}: {why}")]
    Line {
        /// The file.
        file: String,
        /// The line number, from 1.
        line: usize,
        /// The problem, without the key.
        why: KeyError,
    },
    /// The file cannot be read or written.
    #[error("the keyring file {file}: {source}")]
    File {
        /// The file.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Other users can read the file.
    #[error(
        "the keyring file {file} can be read by others: allow its owner alone (chmod 600 {file}), and mount \
         a secret with the mode 0440"
    )]
    Readable {
        /// The file.
        file: String,
    },
}

impl Keyring {
    /// The configured keyring; `None` without keys.
    pub(crate) fn of(config: &Config) -> Result<Option<Self>, KeyringError> {
        let file = config.cluster.keyring_file.as_deref().map(platform::anchored);
        let keys = match &file {
            Some(file) => read(file)?,
            None => keyring_of_config(config)?,
        };
        if keys.is_empty() && file.is_none() {
            return Ok(None);
        }
        let ring = quorate_tokio::Keyring::of(&keys)?.plain(plain_mode(config.cluster.plain));
        Ok(Some(Self { ring, stored: Arc::new(StoredKeys { file, keys: Mutex::new(keys) }) }))
    }

    pub(crate) fn ring(&self) -> quorate_tokio::Keyring {
        self.ring.clone()
    }

    /// All keys; the first is in use.
    #[must_use]
    pub fn keys(&self) -> Vec<KeyStatus> {
        let ids = self.ring.ids().into_iter().enumerate();
        ids.map(|(n, id)| KeyStatus { id: id.to_string(), in_use: n == 0 }).collect()
    }

    /// How the node handles unencrypted gossip.
    #[must_use]
    pub fn plain(&self) -> PlainGossip {
        match (self.ring.sends_plain(), self.ring.accepts_plain()) {
            (true, _) => PlainGossip::Sent,
            (false, true) => PlainGossip::Accepted,
            (false, false) => PlainGossip::Refused,
        }
    }

    /// Whether changes survive a restart. They do if the keys are in a file.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.stored.file.is_some()
    }

    /// Adds a key that decrypts gossip; returns its id. Writes the file, so it may block on the
    /// disk.
    pub fn install(&self, key: &str) -> Result<String, KeyringError> {
        let key: Key = key.parse()?;
        let mut keys = self.stored.keys.lock();
        let id = self.ring.install(&key)?;
        keys.push(key);
        self.stored.write(&keys).inspect_err(|_| {
            keys.pop();
            // Undo the installation: the key is not in use.
            let _ = self.ring.remove(id);
        })?;
        tracing::info!(key = %id, "installed a gossip key");
        Ok(id.to_string())
    }

    /// Encrypts with this key from now on. Install the key on every node before.
    pub fn use_key(&self, id: &str) -> Result<(), KeyringError> {
        let id: KeyId = id.parse()?;
        let mut keys = self.stored.keys.lock();
        let before = self.ring.ids();
        self.ring.use_key(id)?;
        sort(&mut keys, &self.ring.ids());
        self.stored.write(&keys).inspect_err(|_| {
            sort(&mut keys, &before);
            // Undo the change: the key was in use before.
            if let Some(id) = before.first() {
                let _ = self.ring.use_key(*id);
            }
        })?;
        tracing::info!(key = %id, "changed the gossip key in use");
        Ok(())
    }

    /// Removes a key. No node may encrypt with it any longer, and the key in use cannot be removed.
    pub fn remove(&self, id: &str) -> Result<(), KeyringError> {
        let id: KeyId = id.parse()?;
        let mut keys = self.stored.keys.lock();
        self.ring.remove(id)?;
        let (gone, mut left): (Vec<Key>, _) = keys.drain(..).partition(|key| key.id() == id);
        let written = self.stored.write(&left);
        if written.is_err() {
            for key in gone {
                // Undo the removal: there was room for the key before.
                let _ = self.ring.install(&key);
                left.push(key);
            }
        }
        *keys = left;
        written?;
        tracing::info!(key = %id, "removed a gossip key");
        Ok(())
    }

    /// Changes how the node handles unencrypted gossip, until the process ends.
    pub fn set_plain(&self, plain: PlainGossip) {
        self.ring.set_plain(plain_mode(plain));
    }
}

const fn plain_mode(plain: PlainGossip) -> Plain {
    match plain {
        PlainGossip::Refused => Plain::Refused,
        PlainGossip::Accepted => Plain::Accepted,
        PlainGossip::Sent => Plain::Sent,
    }
}

/// Puts `keys` in the order of `ids`.
fn sort(keys: &mut [Key], ids: &[KeyId]) {
    keys.sort_by_key(|key| ids.iter().position(|id| *id == key.id()));
}

impl StoredKeys {
    /// Replaces the file atomically.
    fn write(&self, keys: &[Key]) -> Result<(), KeyringError> {
        let Some(file) = &self.file else { return Ok(()) };
        // In the same directory, so that the rename is atomic.
        let mut draft = file.clone().into_os_string();
        draft.push(".new");
        let draft = PathBuf::from(draft);
        let write = || {
            let mut new = private(&draft)?;
            new.write_all(b"# One key a line; the first is in use.\n")?;
            for key in keys {
                new.write_all(key.reveal().as_bytes())?;
                new.write_all(b"\n")?;
            }
            new.sync_all()?;
            fs::rename(&draft, file)?;
            let directory = file.parent().filter(|directory| !directory.as_os_str().is_empty());
            File::open(directory.unwrap_or_else(|| Path::new(".")))?.sync_all()
        };
        write().map_err(|source| {
            // A mounted secret cannot be replaced. The keys must not stay in another file.
            let _ = fs::remove_file(&draft);
            file_error(file, source)
        })
    }
}

/// Creates a file that only its owner can read.
fn private(path: &Path) -> io::Result<File> {
    // A file left by a crash may have other permissions.
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    platform::create_private(path)
}

/// Reads the keys of a file, one per line; lines that start with `#` are comments.
fn read(file: &Path) -> Result<Vec<Key>, KeyringError> {
    let is_private = platform::keep_private(file).map_err(|source| file_error(file, source))?;
    let text = fs::read_to_string(file).map_err(|source| file_error(file, source))?;
    if !is_private {
        return Err(KeyringError::Readable { file: file.display().to_string() });
    }
    let lines = text.lines().enumerate().map(|(n, line)| (n + 1, bare(line)));
    let keys = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    keys.map(|(line, text)| {
        let file = || file.display().to_string();
        text.parse().map_err(|why| KeyringError::Line { file: file(), line, why })
    })
    .collect()
}

fn file_error(file: &Path, source: io::Error) -> KeyringError {
    KeyringError::File { file: file.display().to_string(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const NEW: &str = "101112131415161718191a1b1c1d1e1f000102030405060708090a0b0c0d0e0f";

    fn ring(file: &Path) -> Result<Option<Keyring>, KeyringError> {
        let text = format!("[cluster]\nkeyring_file = '{}'\n", file.display());
        Keyring::of(&Config::builder().file(&text).build().unwrap())
    }

    fn written(directory: &Path, text: &str) -> PathBuf {
        let file = directory.join("keys");
        private(&file).unwrap().write_all(text.as_bytes()).unwrap();
        file
    }

    #[test]
    fn key_changes_survive_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let file = written(directory.path(), &format!("# ours\n\n{OLD}\n"));
        let first = ring(&file).unwrap().unwrap();
        assert!(first.is_persistent());
        let old = first.keys()[0].id.clone();
        let new = first.install(NEW).unwrap();
        first.use_key(&new).unwrap();
        let shown = ring(&file).unwrap().unwrap().keys();
        assert_eq!(shown, first.keys());
        assert_eq!(shown.iter().map(|key| &key.id).collect::<Vec<_>>(), [&new, &old]);
        first.remove(&old).unwrap();
        assert_eq!(ring(&file).unwrap().unwrap().keys().len(), 1);
    }

    #[test]
    fn a_key_change_that_cannot_be_stored_is_undone() {
        let directory = tempfile::tempdir().unwrap();
        let file = written(directory.path(), &format!("{OLD}\n{NEW}\n"));
        let ring = ring(&file).unwrap().unwrap();
        let before = ring.keys();
        // A directory at the draft's path makes every write fail.
        fs::create_dir(file.with_extension("new")).unwrap();
        let other = Key::generate().unwrap();
        assert!(matches!(ring.install(&other.reveal()), Err(KeyringError::File { .. })));
        assert!(matches!(ring.use_key(&before[1].id), Err(KeyringError::File { .. })));
        assert_eq!(ring.keys(), before);
        assert!(matches!(ring.remove(&before[1].id), Err(KeyringError::File { .. })));
        assert_eq!(ring.keys(), before);
    }

    #[test]
    fn a_file_that_others_can_read_or_that_holds_no_key_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let file = written(directory.path(), &format!("{OLD}\nour secret\n"));
        let refused = ring(&file).unwrap_err().to_string();
        assert!(refused.contains("line 2") && !refused.contains("our secret"), "{refused}");
        let file = written(directory.path(), "# none yet\n");
        assert!(matches!(ring(&file), Err(KeyringError::Ring(_))));
        let file = directory.path().join("open");
        fs::write(&file, OLD).unwrap();
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
            assert!(matches!(ring(&file), Err(KeyringError::Readable { .. })));
            fs::set_permissions(&file, fs::Permissions::from_mode(0o660)).unwrap();
            assert!(ring(&file).is_ok(), "Kubernetes changes the mode of files on a volume");
            assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        }
        assert!(matches!(ring(&directory.path().join("none")), Err(KeyringError::File { .. })));
    }

    #[test]
    fn no_error_and_no_option_shows_a_key() {
        let build = |text: &str| Config::builder().file(text).build();
        let config = build(&format!("[cluster]\nkeyring = ['{OLD}']\n")).unwrap();
        let options: Vec<_> = config.options().collect();
        let shown = format!("{config:?} {options:?} {:?}", Keyring::of(&config).unwrap());
        assert!(!shown.contains(OLD), "{shown}");
        assert!(shown.contains("(secret)"), "{shown}");
        for (text, told) in [
            (format!("[cluster]\nkeyring = '{OLD}'\n"), "sequence"),
            (format!("[cluster]\nkeyring = ['{OLD}\n"), "line 2"),
            (format!("[cluster]\nkeyring = ['{OLD}00']\n"), "key 1 of cluster.keyring"),
            (format!("[cluster]\nkeyring = ['{OLD}']\nkeyring_file = 'f'\n"), "both set"),
            ("[cluster]\nplain = 'sent'\n".to_owned(), "keyring_file"),
        ] {
            let refused = build(&text).unwrap_err().to_string();
            assert!(refused.contains(told) && !refused.contains(OLD), "{refused}");
        }
    }
}
