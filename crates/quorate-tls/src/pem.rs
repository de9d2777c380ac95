//! Reads certificates and private keys from PEM files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::TlsError;
use crate::error_hints;
use crate::provider;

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

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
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
