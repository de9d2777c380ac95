//! File of known peers: lets a restarted node find its cluster even if all seeds are gone.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::NodeId;
use quorate_membership::Membership;
use quorate_tokio::StateDir;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// Node ids with their last address, `host:port`.
pub(super) type Addresses = BTreeMap<NodeId, String>;

#[derive(Debug, Serialize, Deserialize)]
struct KnownFile {
    version: u8,
    known: Addresses,
}

/// Collects the peers that gossip knows, and has them written to the file.
#[derive(Debug)]
pub(super) struct KnownPeers {
    known: watch::Sender<Addresses>,
    /// The version of the peers in the membership at the last update.
    version: u64,
}

impl KnownPeers {
    /// Opens the file in the data directory. Returns the known peers, and the task that writes
    /// changes until [`KnownPeers`] is dropped. Blocks on the disk.
    ///
    /// If the file cannot be used, logs a warning, and the node starts from its seeds.
    pub(super) fn open(data: Option<&Path>) -> (Addresses, Option<(Self, Writer)>) {
        let Some(data) = data else { return (Addresses::new(), None) };
        let mut directory = match StateDir::open(data.join(SUBDIRECTORY)) {
            Ok(directory) => directory,
            Err(error) => {
                tracing::warn!(%error, "known peers will not be remembered");
                return (Addresses::new(), None);
            }
        };
        let read: Result<Option<KnownFile>, _> = directory.read(FILE);
        let known = match read {
            Ok(file) => file.filter(|file| file.version == VERSION).map(|file| file.known),
            Err(error) => {
                tracing::warn!(%error, "cannot read the file of known peers: starting from the \
                    seeds");
                None
            }
        };
        let known = known.unwrap_or_default();
        let (sender, receiver) = watch::channel(known.clone());
        let writer = Writer { directory: Arc::new(Mutex::new(directory)), known: receiver };
        (known, Some((Self { known: sender, version: 0 }, writer)))
    }

    /// Copies the peers of `membership`, if they have changed.
    pub(super) fn update(&mut self, membership: &Membership) {
        let version = membership.known_peers_version();
        if version == self.version {
            return;
        }
        self.version = version;
        let known = membership.known_peers();
        let known = known.map(|(id, address)| (id.clone(), address.to_owned()));
        self.known.send_replace(known.collect());
    }
}

/// Writes changes to the file.
pub(super) struct Writer {
    directory: Arc<Mutex<StateDir>>,
    known: watch::Receiver<Addresses>,
}

impl Writer {
    /// Writes at most every 2 s, and once more when [`KnownPeers`] is dropped.
    pub(super) async fn run(mut self) {
        let mut written = self.known.borrow_and_update().clone();
        loop {
            let ended = self.known.changed().await.is_err();
            let known = self.known.borrow_and_update().clone();
            // An empty list means that the node has just started, or that all peers are gone. Keep
            // the old addresses then.
            if known != written && !known.is_empty() {
                let directory = Arc::clone(&self.directory);
                let file = KnownFile { version: VERSION, known: known.clone() };
                let write = move || directory.lock().write(FILE, &file);
                match quorate_tokio::blocking(write).await {
                    Ok(Ok(())) => written = known,
                    Ok(Err(error)) => tracing::warn!(%error, "could not write the file of known \
                        peers"),
                    Err(error) => tracing::error!(%error, "the task that writes the known peers \
                        failed"),
                }
            }
            if ended {
                return;
            }
            let mut next = self.known.clone();
            let gone = async { while next.changed().await.is_ok() {} };
            tokio::select! {
                biased;
                () = tokio::time::sleep(WRITE_EVERY) => {}
                () = gone => {}
            }
        }
    }
}

/// A subdirectory of the data directory.
const SUBDIRECTORY: &str = "met";
const FILE: &str = "nodes";
/// The version of the file format.
const VERSION: u8 = 1;
const WRITE_EVERY: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn known_peers_survive_a_restart_and_a_damaged_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (known, known_peers) = KnownPeers::open(Some(directory.path()));
        assert!(known.is_empty());
        let (known_peers, writer) = known_peers.unwrap();
        let writer = tokio::spawn(writer.run());
        let mut all = Addresses::new();
        for n in 0..5 {
            all.insert(NodeId::new(&format!("n{n}")).unwrap(), format!("h{n}:1"));
            known_peers.known.send_replace(all.clone());
            tokio::task::yield_now().await;
        }
        // The file must survive the loss of all peers.
        known_peers.known.send_replace(all.clone());
        drop(known_peers);
        writer.await.unwrap();
        let (known, known_peers) = KnownPeers::open(Some(directory.path()));
        assert_eq!(known, all);
        drop(known_peers);
        std::fs::write(directory.path().join(SUBDIRECTORY).join(FILE), b"noise").unwrap();
        let (known, known_peers) = KnownPeers::open(Some(directory.path()));
        assert!(known.is_empty() && known_peers.is_some());
        assert!(KnownPeers::open(None).1.is_none());
    }
}
