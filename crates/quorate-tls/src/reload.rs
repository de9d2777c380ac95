//! Reloads certificates and keys when their files change.

use std::fmt;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::RwLock;

use crate::certificate_dates;
use crate::error::TlsError;
use crate::pem::Pem;
use crate::validity::Validity;

/// Builds a value from the contents of its files.
pub(crate) type Build<T> = fn(&[Pem]) -> Result<T, TlsError>;

/// A value from files, kept up to date by [`follow`](Self::follow).
pub(crate) struct FromFiles<T> {
    build: Build<T>,
    current: RwLock<Loaded<T>>,
    has_unusable_files: AtomicBool,
}

/// A value, and the files that it was built from.
struct Loaded<T> {
    files: Vec<Pem>,
    value: T,
}

impl<T: Clone> FromFiles<T> {
    pub(crate) fn load(files: &[&Path], build: Build<T>) -> Result<Self, TlsError> {
        // The program may change its working directory before the next reload.
        let read = |file: &&Path| Pem::read(path::absolute(file).as_deref().unwrap_or(file));
        let read: Vec<Pem> = files.iter().map(read).collect::<Result<_, _>>()?;
        let value = build(&read)?;
        let current = RwLock::new(Loaded { files: read, value });
        Ok(Self { build, current, has_unusable_files: AtomicBool::new(false) })
    }

    /// Builds the values that replace the first one with `build`, which may be stricter.
    pub(crate) fn reloading_with(self, build: Build<T>) -> Self {
        Self { build, ..self }
    }

    pub(crate) fn get(&self) -> T {
        self.current.read().value.clone()
    }

    /// Whether the latest reload of [`follow`](Self::follow) has failed.
    pub(crate) fn has_unusable_files(&self) -> bool {
        self.has_unusable_files.load(Ordering::Relaxed)
    }

    /// The validity period of the certificate in the file with this index.
    pub(crate) fn validity_of(&self, index: usize) -> Option<Validity> {
        let chain = self.current.read().files.get(index)?.chain().ok()?;
        certificate_dates::of_chain(&chain)
    }

    /// Reads the files again. Returns `true` if they have changed. After an error the value is
    /// unchanged.
    ///
    /// This compares the contents, because a mounted secret is updated by replacing a symbolic link, and a
    /// file's modification time may stay the same.
    pub(crate) fn reload(&self) -> Result<bool, TlsError> {
        let files: Vec<PathBuf> =
            self.current.read().files.iter().map(|pem| pem.file().to_owned()).collect();
        let read: Vec<Pem> = files.iter().map(|file| Pem::read(file)).collect::<Result<_, _>>()?;
        let is_same =
            read.iter().zip(&self.current.read().files).all(|(a, b)| a.bytes() == b.bytes());
        if !is_same {
            let value = (self.build)(&read)?;
            *self.current.write() = Loaded { files: read, value };
        }
        Ok(!is_same)
    }
}

impl<T: Clone + Send + Sync + 'static> FromFiles<T> {
    /// Keeps the value up to date until the future is dropped.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut logged = String::new();
        loop {
            tokio::time::sleep(READ_EVERY).await;
            let this = Arc::clone(&self);
            // An error means that the runtime is shutting down.
            let Ok(reloaded) = tokio::task::spawn_blocking(move || this.reload()).await else {
                return;
            };
            self.has_unusable_files.store(reloaded.is_err(), Ordering::Relaxed);
            match reloaded {
                Ok(true) => tracing::info!("new certificates are in use for new connections"),
                Ok(false) => {}
                Err(error) if error.to_string() == logged => continue,
                Err(error) => {
                    logged = error.to_string();
                    tracing::error!(%error, "cannot use the new certificates; the old ones stay");
                    continue;
                }
            }
            logged.clear();
        }
    }
}

/// Never shows the content, which may be a private key.
impl<T> fmt::Debug for FromFiles<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.current.read().files.iter().map(Pem::file)).finish()
    }
}

/// How often the files are read. New files must be in use soon, and reading some kilobytes costs
/// little.
const READ_EVERY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use quorate_tests::Authority;

    use super::*;

    #[test]
    fn c2_changed_files_count_and_broken_ones_change_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let first = directory.path().join("1");
        let second = directory.path().join("2");
        let authority = Authority::create();
        for version in [&first, &second] {
            fs::create_dir(version).unwrap();
            authority.issue(version);
        }
        // Kubernetes mounts a secret as files behind one symbolic link, and replaces the link.
        let current = directory.path().join("current");
        symlink(&first, &current).unwrap();
        let file = current.join("node.pem");
        let read = FromFiles::load(&[&file], |files| files[0].chain()).unwrap();
        let before = read.get();
        assert!(!read.reload().unwrap(), "nothing has changed");
        let next = directory.path().join("next");
        symlink(&second, &next).unwrap();
        fs::rename(&next, &current).unwrap();
        assert!(read.reload().unwrap());
        let after = read.get();
        assert_ne!(before, after);
        fs::write(second.join("node.pem"), "-----BEGIN").unwrap();
        assert!(read.reload().unwrap_err().to_string().contains("node.pem"));
        fs::remove_file(second.join("node.pem")).unwrap();
        assert!(matches!(read.reload(), Err(TlsError::File { .. })));
        assert_eq!(read.get(), after);
        authority.issue(&second);
        assert!(read.reload().unwrap(), "a later correction counts");
    }
}
