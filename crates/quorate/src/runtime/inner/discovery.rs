//! [`Discovery`]: how a node finds its cluster, and what it has found so far.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use quorate_core::{ClusterId, DiskId, PeerSource};
use quorate_machine::internal::Survey;
use quorate_tokio::Resolver;

/// The state that peer discovery, `init`, a recovery and the health summary share.
pub(crate) struct Discovery {
    source: Option<Box<dyn PeerSource>>,
    /// Where other nodes reach this one.
    address: String,
    disk: DiskId,
    /// All lookups share it, so that a dead name server blocks only a bounded number of threads.
    resolver: Resolver,
    /// The addresses that the source has returned last.
    contacts: Mutex<Vec<SocketAddr>>,
    /// Whether a poll of the source has succeeded, and decided whether this node creates a cluster.
    has_polled: AtomicBool,
    /// The newest survey, while an ephemeral node has no leader.
    survey: Mutex<Option<Arc<Survey>>>,
    /// Why a new registry doesn't let this node create a cluster yet.
    obstacle: Mutex<Option<String>>,
    /// A cluster that must no longer replace the registry's record, until the node's loop passes that on to the disk.
    settled_record: Mutex<Option<ClusterId>>,
    creating: tokio::sync::Mutex<()>,
    /// The number of [`CreationIntent`]s that have not been withdrawn.
    intents: AtomicUsize,
}

/// Tells the surveys of other nodes that this one is about to create a cluster. Dropping it withdraws the intent.
#[must_use]
pub(crate) struct CreationIntent<'a>(&'a AtomicUsize);

impl CreationIntent<'_> {
    /// Makes the intent permanent, because the creation can no longer be stopped.
    pub(crate) const fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for CreationIntent<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Discovery {
    pub(crate) fn new(
        source: Option<Box<dyn PeerSource>>,
        address: String,
        disk: DiskId,
        resolver: Resolver,
    ) -> Self {
        Self {
            source,
            address,
            disk,
            resolver,
            contacts: Mutex::default(),
            has_polled: AtomicBool::new(false),
            survey: Mutex::default(),
            obstacle: Mutex::default(),
            settled_record: Mutex::default(),
            creating: tokio::sync::Mutex::default(),
            intents: AtomicUsize::new(0),
        }
    }

    pub(crate) fn source(&self) -> Option<&dyn PeerSource> {
        self.source.as_deref()
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) const fn disk(&self) -> DiskId {
        self.disk
    }

    pub(crate) const fn resolver(&self) -> &Resolver {
        &self.resolver
    }

    pub(crate) fn contacts(&self) -> Vec<SocketAddr> {
        self.contacts.lock().clone()
    }

    pub(crate) fn set_contacts(&self, contacts: Vec<SocketAddr>) {
        *self.contacts.lock() = contacts;
    }

    pub(crate) fn set_polled(&self) {
        self.has_polled.store(true, Ordering::SeqCst);
    }

    /// Whether this node has a source, and has yet to learn from it whom to ask.
    pub(crate) fn awaits_source(&self) -> bool {
        self.source.is_some() && !self.has_polled.load(Ordering::SeqCst)
    }

    pub(crate) fn survey(&self) -> Option<Arc<Survey>> {
        self.survey.lock().clone()
    }

    pub(crate) fn set_survey(&self, survey: Option<Survey>) {
        *self.survey.lock() = survey.map(Arc::new);
    }

    pub(crate) fn obstacle(&self) -> Option<String> {
        self.obstacle.lock().clone()
    }

    pub(crate) fn set_obstacle(&self, obstacle: Option<String>) {
        *self.obstacle.lock() = obstacle;
    }

    pub(crate) fn settle_record(&self, cluster: ClusterId) {
        *self.settled_record.lock() = Some(cluster);
    }

    pub(crate) fn take_settled_record(&self) -> Option<ClusterId> {
        self.settled_record.lock().take()
    }

    /// Lets one caller at a time create a cluster. Otherwise the registry could name one cluster while this node
    /// creates another.
    pub(crate) async fn lock_creation(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.creating.lock().await
    }

    pub(crate) fn announce_creation(&self) -> CreationIntent<'_> {
        self.intents.fetch_add(1, Ordering::SeqCst);
        CreationIntent(&self.intents)
    }

    pub(crate) fn is_creator(&self) -> bool {
        self.intents.load(Ordering::SeqCst) > 0
    }
}
