//! Settings from PEM files, which are read again while they are in use.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::TlsError;
use crate::validity::Validity;
use crate::{certificate_dates, error_hints, provider};

/// The content of a file.
pub(crate) struct Pem {
    file: PathBuf,
    bytes: Vec<u8>,
}

impl Pem {
    pub(crate) fn read(file: &Path) -> Result<Self, TlsError> {
        let bytes =
            fs::read(file).map_err(|source| TlsError::File { file: file.to_owned(), source })?;
        Ok(Self { file: file.to_owned(), bytes: plain(&bytes) })
    }

    pub(crate) fn file(&self) -> &Path {
        &self.file
    }

    fn has_no(&self, wanted: &'static str) -> TlsError {
        let file = self.file.clone();
        match error_hints::of_content(&self.bytes, wanted) {
            Some(why) => TlsError::Certificate { file, why: why.to_owned() },
            None => TlsError::Content { file, wanted },
        }
    }

    /// A certificate, and the intermediate ones up to its CA.
    pub(crate) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| self.has_no("certificate"))
    }

    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let key = PrivateKeyDer::from_pem_slice(&self.bytes);
        let key = key.map_err(|_| self.has_no("private key"))?;
        match provider().key_provider.load_private_key(key.clone_key()) {
            Ok(_) => Ok(key),
            Err(_) => Err(TlsError::Certificate {
                file: self.file.clone(),
                why: error_hints::KEYS.to_owned(),
            }),
        }
    }

    /// The certificates as trusted CAs.
    pub(crate) fn authorities(&self) -> Result<Arc<RootCertStore>, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.chain()? {
            roots.add(certificate).map_err(|why| TlsError::certificate(&self.file, &why))?;
        }
        Ok(Arc::new(roots))
    }
}

/// The text without the byte-order mark and the indentation that editors and YAML files add.
fn plain(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    if text.starts_with(&DER) {
        return text.to_vec();
    }
    text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect::<Vec<_>>().join(&b'\n')
}

/// The first byte of a certificate or key in the binary format DER.
pub(crate) const DER: [u8; 1] = [0x30];

/// Makes a value from the content of its files.
pub(crate) type Build<T> = fn(&[Pem]) -> Result<T, TlsError>;

/// A value from files, kept up to date by [`follow`](Self::follow).
pub(crate) struct FromFiles<T> {
    build: Build<T>,
    current: RwLock<(Vec<Pem>, T)>,
}

impl<T: Clone> FromFiles<T> {
    pub(crate) fn load(files: &[&Path], build: Build<T>) -> Result<Self, TlsError> {
        let read: Vec<Pem> = files.iter().map(|file| Pem::read(file)).collect::<Result<_, _>>()?;
        let value = build(&read)?;
        Ok(Self { build, current: RwLock::new((read, value)) })
    }

    pub(crate) fn get(&self) -> T {
        self.current.read().1.clone()
    }

    /// The time in which the certificate of the file with this index is valid.
    pub(crate) fn validity_of(&self, index: usize) -> Option<Validity> {
        let chain = self.current.read().0.get(index)?.chain().ok()?;
        certificate_dates::of_chain(&chain)
    }

    /// Reads the files again. Returns `true` if they have changed. After an error the value is as
    /// before.
    ///
    /// It compares the content: a mounted secret changes by a new target of a symbolic link, and the
    /// time of a file may stay the same.
    pub(crate) fn reload(&self) -> Result<bool, TlsError> {
        let files: Vec<PathBuf> =
            self.current.read().0.iter().map(|pem| pem.file.clone()).collect();
        let read: Vec<Pem> = files.iter().map(|file| Pem::read(file)).collect::<Result<_, _>>()?;
        let is_same = read.iter().zip(&self.current.read().0).all(|(a, b)| a.bytes == b.bytes);
        if !is_same {
            let value = (self.build)(&read)?;
            *self.current.write() = (read, value);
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
            // An error means that the runtime ends.
            let Ok(reloaded) = tokio::task::spawn_blocking(move || this.reload()).await else {
                return;
            };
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
        f.debug_list().entries(self.current.read().0.iter().map(|pem| &pem.file)).finish()
    }
}

/// How often the files are read. New files must be in use soon, and reading some kilobytes costs
/// little.
const READ_EVERY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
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
