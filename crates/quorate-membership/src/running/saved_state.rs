//! The state in the data directory: the node's ID, its boot epoch, and the peers it knew.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use quorate_core::{BootEpoch, NodeId};
use quorate_tokio::{StateDir, StateFileError, boot_by_clock, entropy};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::error::MembershipStartError;

/// The known peers with their addresses, reachable or not.
pub(super) type Peers = BTreeMap<NodeId, String>;

/// The contents of a data directory.
#[derive(Debug)]
pub(super) struct SavedState {
    pub(super) id: NodeId,
    pub(super) boot: BootEpoch,
    pub(super) peers: Peers,
    /// The damaged files, which were ignored.
    pub(super) damaged: Vec<&'static str>,
    /// `None` without a data directory.
    pub(super) directory: Option<StateDir>,
}

#[derive(Serialize, Deserialize)]
struct NodeFile {
    version: u8,
    id: NodeId,
    boot: BootEpoch,
}

#[derive(Serialize, Deserialize)]
struct PeersFile {
    version: u8,
    peers: Peers,
}

impl SavedState {
    /// The state of a node without a data directory.
    pub(super) fn none(id: Option<NodeId>) -> Self {
        let id = id.unwrap_or_else(random_id);
        Self {
            id,
            boot: boot_by_clock(),
            peers: Peers::new(),
            damaged: Vec::new(),
            directory: None,
        }
    }

    /// Opens and locks the data directory, and counts the start. Blocks on the disk.
    pub(super) fn open(path: &Path, id: Option<NodeId>) -> Result<Self, MembershipStartError> {
        let mut directory = StateDir::open(path)?;
        let mut damaged = Vec::new();
        let known: Option<NodeFile> = read(&mut directory, NODE, &mut damaged)?;
        let peers: Option<PeersFile> = read(&mut directory, PEERS, &mut damaged)?;
        let known = known.filter(|file| file.version == VERSION);
        let peers = peers.filter(|file| file.version == VERSION);
        let id = match (id, &known) {
            (Some(ours), Some(known)) if ours != known.id => {
                return Err(MembershipStartError::OtherNode { ours, theirs: known.id.clone() });
            }
            (Some(id), _) => id,
            (None, Some(known)) => known.id.clone(),
            (None, None) => random_id(),
        };
        // The epoch must exceed all earlier ones. The counter covers the starts in this directory,
        // even if the clock was set back. The clock covers starts without a directory or with a
        // damaged file.
        let counted = known.map_or(BootEpoch::ZERO, |known| known.boot.next());
        let boot = counted.max(boot_by_clock());
        directory.write(NODE, &NodeFile { version: VERSION, id: id.clone(), boot })?;
        let peers = peers.map_or_else(Peers::new, |file| file.peers);
        Ok(Self { id, boot, peers, damaged, directory: Some(directory) })
    }
}

fn read<T: serde::de::DeserializeOwned>(
    directory: &mut StateDir,
    name: &'static str,
    damaged: &mut Vec<&'static str>,
) -> Result<Option<T>, MembershipStartError> {
    match directory.read(name) {
        Ok(found) => Ok(found),
        Err(StateFileError::Disk(error)) => Err(error.into()),
        Err(error) => {
            tracing::warn!(file = name, %error, "ignored a damaged file in the data directory");
            damaged.push(name);
            Ok(None)
        }
    }
}

/// Saves the peers after a change, at most every [`WRITE_EVERY`], and a last time when the sender
/// is dropped.
pub(super) async fn save_peers(directory: StateDir, mut peers: watch::Receiver<Peers>) {
    let directory = std::sync::Arc::new(Mutex::new(directory));
    let mut written = peers.borrow_and_update().clone();
    loop {
        let ended = peers.changed().await.is_err();
        let known = peers.borrow_and_update().clone();
        if known != written {
            let to = directory.clone();
            let file = PeersFile { version: VERSION, peers: known.clone() };
            let write = move || {
                let mut directory = to.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
                directory.write(PEERS, &file)
            };
            match tokio::task::spawn_blocking(write).await {
                Ok(Ok(())) => written = known,
                Ok(Err(error)) => {
                    tracing::warn!(%error, "the known peers could not be saved");
                }
                Err(error) => tracing::error!(%error, "the task that saves the known peers failed"),
            }
        }
        if ended {
            return;
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(WRITE_EVERY) => {}
            () = closed(&peers) => {}
        }
    }
}

/// Returns when the sender is dropped.
async fn closed(peers: &watch::Receiver<Peers>) {
    let mut peers = peers.clone();
    while peers.changed().await.is_ok() {}
}

/// A random ID for a node without a configured one.
fn random_id() -> NodeId {
    let text = format!("node-{:012x}", entropy() & 0xffff_ffff_ffff);
    NodeId::new(&text).expect("letters, a dash and digits are a valid id")
}

/// The file with the node's ID and boot epoch.
const NODE: &str = "node";
const PEERS: &str = "peers";
/// The version of both files.
const VERSION: u8 = 1;
const WRITE_EVERY: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    #[test]
    fn each_start_has_a_higher_boot_epoch_with_or_without_a_data_directory() {
        let directory = tempfile::tempdir().unwrap();
        let mut last = SavedState::none(None).boot;
        for turn in 0..20 {
            let saved_state = if turn % 3 == 0 {
                SavedState::none(None)
            } else {
                SavedState::open(directory.path(), None).unwrap()
            };
            assert!(saved_state.boot > last, "{turn}");
            last = saved_state.boot;
        }
        assert!(last.0 < 1 << 32, "the encoding stays short");
    }

    #[test]
    fn a_data_directory_belongs_to_one_node() {
        let directory = tempfile::tempdir().unwrap();
        let random_id = SavedState::open(directory.path(), None).unwrap().id;
        assert_eq!(SavedState::open(directory.path(), None).unwrap().id, random_id);
        assert_eq!(
            SavedState::open(directory.path(), Some(random_id.clone())).unwrap().id,
            random_id
        );
        let other = SavedState::open(directory.path(), Some(id("other")));
        assert!(
            matches!(other, Err(MembershipStartError::OtherNode { theirs, .. }) if theirs == random_id)
        );
    }

    #[test]
    fn a_damaged_file_is_reported_and_the_next_boot_epoch_is_higher() {
        let directory = tempfile::tempdir().unwrap();
        let first = SavedState::open(directory.path(), Some(id("a"))).unwrap();
        let mut files = first.directory.unwrap();
        let peers = Peers::from([(id("b"), "b:1".to_owned())]);
        files.write(PEERS, &PeersFile { version: VERSION, peers: peers.clone() }).unwrap();
        drop(files);
        let second = SavedState::open(directory.path(), None).unwrap();
        assert_eq!((second.peers, second.damaged.len()), (peers.clone(), 0));
        drop(second.directory);
        std::fs::write(directory.path().join(NODE), b"noise").unwrap();
        let third = SavedState::open(directory.path(), Some(id("a"))).unwrap();
        assert_eq!((third.damaged, third.peers), (vec![NODE], peers));
        assert!(third.boot > second.boot);
        drop(third.directory);
        std::fs::write(directory.path().join(PEERS), b"").unwrap();
        let fourth = SavedState::open(directory.path(), Some(id("a"))).unwrap();
        assert_eq!((fourth.damaged, fourth.peers), (vec![PEERS], Peers::new()));
    }

    #[tokio::test]
    async fn peers_are_saved_when_the_node_ends() {
        let directory = tempfile::tempdir().unwrap();
        let saved_state = SavedState::open(directory.path(), Some(id("a"))).unwrap();
        let (known, peers) = watch::channel(saved_state.peers);
        let peer_saver = tokio::spawn(save_peers(saved_state.directory.unwrap(), peers));
        let all: Peers = (0..5).map(|n| (id(&format!("n{n}")), format!("h{n}:1"))).collect();
        for (name, address) in &all {
            known.send_modify(|peers| drop(peers.insert(name.clone(), address.clone())));
            tokio::task::yield_now().await;
        }
        drop(known);
        peer_saver.await.unwrap();
        assert_eq!(SavedState::open(directory.path(), None).unwrap().peers, all);
    }
}
