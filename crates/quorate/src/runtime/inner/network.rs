//! [`Network`]: the transport of a node, with its keys and certificates.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_core::BootEpoch;
use quorate_tls::{PeerTls, ServerTls, Validity};
use quorate_tokio::{Transport, TransportStats};

use super::keyring::Keyring;

/// How this node talks to others.
pub(crate) struct Network {
    transport: Transport,
    boot: AtomicU64,
    /// The number of messages and packets that could not be decoded.
    undecodable: AtomicU64,
    keyring: Option<Keyring>,
    cluster_tls: Option<PeerTls>,
    /// Set by the crate `quorate-api`.
    api_tls: OnceLock<ServerTls>,
}

impl Network {
    pub(crate) const fn new(
        transport: Transport,
        boot: BootEpoch,
        keyring: Option<Keyring>,
        cluster_tls: Option<PeerTls>,
    ) -> Self {
        let boot = AtomicU64::new(boot.0);
        let undecodable = AtomicU64::new(0);
        Self { transport, boot, undecodable, keyring, cluster_tls, api_tls: OnceLock::new() }
    }

    pub(crate) const fn transport(&self) -> &Transport {
        &self.transport
    }

    pub(crate) fn keyring(&self) -> Option<Keyring> {
        self.keyring.clone()
    }

    pub(crate) fn boot(&self) -> u64 {
        self.boot.load(Ordering::Relaxed)
    }

    pub(crate) fn set_boot(&self, boot: BootEpoch) {
        self.transport.set_boot(boot);
        self.boot.store(boot.0, Ordering::Relaxed);
    }

    pub(crate) fn count_undecodable(&self) {
        self.undecodable.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> TransportStats {
        let mut stats = self.transport.stats();
        stats.rejected_frames.insert("undecodable", self.undecodable.load(Ordering::Relaxed));
        stats
    }

    /// The certificates in use with their validity, by the options that name their files.
    pub(crate) fn certificates(&self) -> impl Iterator<Item = (&'static str, Option<Validity>)> {
        let cluster = self.cluster_tls.iter().map(|tls| ("cluster.tls_cert", tls.validity()));
        cluster.chain(self.api_tls.get().map(|tls| ("api.tls_cert", tls.validity())))
    }

    pub(crate) fn has_unusable_cluster_tls(&self) -> bool {
        self.cluster_tls.as_ref().is_some_and(PeerTls::has_unusable_files)
    }

    pub(crate) fn has_unusable_api_tls(&self) -> bool {
        self.api_tls.get().is_some_and(ServerTls::has_unusable_files)
    }

    pub(crate) fn set_api_certificate(&self, tls: ServerTls) {
        self.api_tls.get_or_init(|| tls);
    }
}
