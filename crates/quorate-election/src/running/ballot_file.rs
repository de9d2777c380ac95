//! Stores the ballot (term and vote) of a node in its data directory.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::{Ballot, BootEpoch, NodeId, Token};
use quorate_tokio::{StateDir, StateFileError, WithPermit, boot_by_clock};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use super::elector::ElectorInput;
use super::{ElectionStartError, End};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct BallotFile {
    version: u8,
    node: NodeId,
    /// How often the node was started on this data directory.
    pub(super) boot: BootEpoch,
    pub(super) ballot: Ballot,
}

/// Opens and locks the data directory of `me`, and counts the start in it. Blocks on the disk.
pub(super) fn open(path: &Path, me: NodeId) -> Result<(StateDir, BallotFile), ElectionStartError> {
    let mut data_dir = StateDir::open(path)?;
    let known: Option<BallotFile> = data_dir.read(BALLOT).map_err(|error| match error {
        StateFileError::Disk(error) => ElectionStartError::Disk(error),
        error => ElectionStartError::Damaged { why: error.to_string() },
    })?;
    let (boot, ballot) = match known {
        None => (BootEpoch::ZERO, Ballot::default()),
        Some(known) if known.version != VERSION => {
            let why = format!("it has format {}, which this release does not read", known.version);
            return Err(ElectionStartError::Damaged { why });
        }
        Some(known) if known.node != me => {
            return Err(ElectionStartError::OtherNode { ours: me, theirs: known.node });
        }
        Some(known) => (known.boot.next(), known.ballot),
    };
    let content =
        BallotFile { version: VERSION, node: me, boot: boot.max(boot_by_clock()), ballot };
    data_dir.write(BALLOT, &content)?;
    Ok((data_dir, content))
}

/// Writes the newest ballot until the election ends. Each ballot replaces all earlier ones.
pub(super) async fn keep(
    data_dir: StateDir,
    mut content: BallotFile,
    mut ballots: watch::Receiver<(Token, Ballot)>,
    written: mpsc::Sender<WithPermit<ElectorInput>>,
    failed: mpsc::Sender<End>,
) {
    let data_dir = Arc::new(Mutex::new(data_dir));
    while ballots.changed().await.is_ok() {
        let (token, ballot) = ballots.borrow_and_update().clone();
        content.ballot = ballot.clone();
        let to = Arc::clone(&data_dir);
        let file = content.clone();
        let write = move || {
            let mut data_dir = to.lock().unwrap_or_else(PoisonError::into_inner);
            data_dir.write(BALLOT, &file)
        };
        let error = match tokio::task::spawn_blocking(write).await {
            Ok(Ok(())) => {
                // An error means that the election has ended.
                let _ = written.send(ElectorInput::Persisted(token, ballot).into()).await;
                continue;
            }
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        // It is unknown whether the file holds the old ballot or the new one.
        let _ = failed.try_send(End::Disk(error));
        return;
    }
}

const BALLOT: &str = "ballot";
/// The format version of the ballot file.
const VERSION: u8 = 1;
