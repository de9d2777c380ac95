//! The snapshot format: how the shared state is encoded and decoded.

use bytes::Bytes;
use quorate_core::internal::detached_state;
use quorate_core::{ClusterTime, Configuration, LogId, RestoreError, Snapshot, mutant};
use quorate_kv::{
    CallImage, Image, ImageParts, KeyDeadlines, LockImage, SessionKeysImage, StateMachineRecord,
    Store,
};
use quorate_wire::{DecodeError, Limit};

use crate::state_machine::NamedStateMachine;

/// The named parts that follow the image of the store, from format 3 on.
///
/// A node refuses a snapshot with a part that it does not know, because later commands may depend on
/// it.
type Parts = Vec<(String, Bytes)>;

/// The part with the locks. It is missing until a lock has been acquired.
const LOCKS: &str = "locks";

/// The part with the calls that hold the tickets of locks. Only in format 4.
const CALLS: &str = "calls";

/// The part with the keys that are deleted with their session. Only in format 4.
const SESSION_KEYS: &str = "session_keys";

/// The part with the deadlines of keys. It is missing until keys with a TTL are activated.
const EXPIRY: &str = "expiry";

/// The part with the state machine of the program: its record in the store, and its encoded state. It is
/// missing until the state machine is activated.
const STATE_MACHINE: &str = "state_machine";

/// The shared state at one moment, not encoded yet. Encoding takes time in proportion to the size
/// of the state.
#[derive(Debug, Clone)]
pub struct StateImage {
    pub(super) last: LogId,
    pub(super) time: ClusterTime,
    pub(super) configuration: Configuration,
    pub(super) image: Box<Image>,
    /// An upper bound for the size of the encoded `image`, in bytes.
    pub(super) image_bytes: usize,
    pub(super) parts: ImageParts,
    pub(super) deadlines: Option<Box<KeyDeadlines>>,
    /// The state machine of this program.
    pub(super) own: Option<NamedStateMachine>,
    /// Where the snapshot goes if it is lazy.
    pub(crate) is_for_journal: bool,
    pub(crate) is_for_followers: bool,
}

/// Why a state was not encoded.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// No node could restore the snapshot.
    #[error("the state in memory does not match its digest: test the memory of this machine")]
    Damaged,
    /// The state is too large, or the program's state machine cannot be saved.
    #[error("{}", .0.0)]
    Unencodable(#[from] RestoreError),
}

impl StateImage {
    /// Encodes the state as a snapshot; `None` if it is too large or damaged, or if the program's state machine cannot
    /// read its own encoding. O(state).
    #[must_use]
    pub fn encode(self) -> Option<Snapshot> {
        try_encode(self).ok()
    }

    /// Runs the checks of a restore, so that a damaged state never replaces a good copy. Writes update the digest
    /// incrementally, so nothing else compares it with the stored values. O(state), without copying the values.
    pub(super) fn verify(&self) -> Result<(), SnapshotError> {
        let image = Image::clone(&self.image);
        let deadlines = self.deadlines.as_deref().cloned();
        match Store::restore(image, self.parts.clone(), deadlines) {
            Err(_) if !mutant!("snapshot-not-verified") => Err(SnapshotError::Damaged),
            _ => Ok(()),
        }
    }

    pub(super) fn encode_verified(self) -> Result<Snapshot, RestoreError> {
        // A growing buffer would take up to three times the memory for a moment.
        let mut state = Vec::with_capacity(self.image_bytes);
        Limit::Record.encode_into(&self.image, &mut state).map_err(|_| too_large())?;
        self.append_parts(&mut state)?;
        let Self { last, time, configuration, .. } = self;
        Ok(Snapshot { last, time, configuration, state: Bytes::from(state) })
    }

    /// The detached snapshot of this state. Its length is an estimate that leaves out the program's state machine.
    pub(crate) fn detached(&self) -> Snapshot {
        let state = detached_state(self.image_bytes as u64, self.parts.format);
        let configuration = self.configuration.clone();
        Snapshot { last: self.last, time: self.time, configuration, state }
    }

    /// Appends what follows the image of the store.
    fn append_parts(&self, state: &mut Vec<u8>) -> Result<(), RestoreError> {
        let own = match &self.own {
            Some(own) if self.parts.state_machine.is_some() => Some(own.encode_checked()?),
            _ => None,
        };
        self.append_parts_with(own, state).ok_or_else(too_large)
    }

    fn append_parts_with(&self, own: Option<Bytes>, state: &mut Vec<u8>) -> Option<()> {
        let ImageParts { format, locks, calls, session_keys, state_machine } = self.parts.clone();
        // A node with a stored log of format 2 or 3 may take a snapshot before it activates format 4.
        if format >= 3 {
            let mut parts = Parts::new();
            if !locks.is_unused() && !mutant!("locks-not-in-snapshot") {
                parts.push((LOCKS.to_owned(), Limit::Record.encode(&locks).ok()?.into()));
            }
            if let Some(part) = state_machine.zip(own) {
                parts.push((STATE_MACHINE.to_owned(), Limit::Record.encode(&part).ok()?.into()));
            }
            if format >= 4 {
                parts.push((CALLS.to_owned(), Limit::Record.encode(&calls).ok()?.into()));
                if !mutant!("session-keys-not-in-snapshot") {
                    let part = Limit::Record.encode(&session_keys).ok()?;
                    parts.push((SESSION_KEYS.to_owned(), part.into()));
                }
            }
            if let Some(deadlines) = &self.deadlines {
                parts.push((EXPIRY.to_owned(), Limit::Record.encode(deadlines).ok()?.into()));
            }
            Limit::Record.encode_into(&parts, state).ok()?;
            state.extend_from_slice(match format {
                3 => &Snapshot::FORMAT_3,
                _ => &Snapshot::FORMAT_4,
            });
        }
        Some(())
    }
}

/// Like [`encode`](StateImage::encode), with the reason for a failure.
pub fn try_encode(state: StateImage) -> Result<Snapshot, SnapshotError> {
    state.verify()?;
    Ok(state.encode_verified()?)
}

pub(super) fn too_large() -> RestoreError {
    RestoreError("the state is too large for a snapshot".to_owned())
}

impl PartialEq for StateImage {
    fn eq(&self, other: &Self) -> bool {
        (self.last, self.image.digest()) == (other.last, other.image.digest())
    }
}

impl Eq for StateImage {}

/// The parts of a snapshot.
pub(super) struct Decoded {
    pub(super) image: Image,
    pub(super) parts: ImageParts,
    pub(super) deadlines: Option<KeyDeadlines>,
    /// The state of the program's state machine, encoded; empty until it is activated.
    pub(super) state: Bytes,
}

/// The parts of `snapshot`, if this release knows all of them.
pub(super) fn decode(snapshot: &Snapshot) -> Result<Decoded, RestoreError> {
    let unreadable = |error: DecodeError| RestoreError(error.to_string());
    let format = snapshot.format();
    let (image, encoded): (Image, Parts) = if format >= 3 {
        let end = snapshot.state.len() - Snapshot::FORMAT_3.len();
        Limit::Record.decode(&snapshot.state[..end]).map_err(unreadable)?
    } else {
        (Limit::Record.decode(&snapshot.state).map_err(unreadable)?, Parts::new())
    };
    let mut locks = LockImage::default();
    let mut calls = CallImage::default();
    let mut session_keys = SessionKeysImage::default();
    let mut deadlines = None;
    let mut state_machine = None;
    for (name, bytes) in encoded {
        match name.as_str() {
            LOCKS => locks = Limit::Record.decode(&bytes).map_err(unreadable)?,
            CALLS => calls = Limit::Record.decode(&bytes).map_err(unreadable)?,
            SESSION_KEYS => session_keys = Limit::Record.decode(&bytes).map_err(unreadable)?,
            EXPIRY => deadlines = Some(Limit::Record.decode(&bytes).map_err(unreadable)?),
            STATE_MACHINE => {
                let part: (StateMachineRecord, Bytes) =
                    Limit::Record.decode(&bytes).map_err(unreadable)?;
                state_machine = Some(part);
            }
            _ => {
                return Err(RestoreError(format!(
                    "it has the part `{name}`, which a newer release wrote: upgrade this node"
                )));
            }
        }
    }
    let (state_machine, state) = state_machine.unzip();
    let parts = ImageParts { format, locks, calls, session_keys, state_machine };
    Ok(Decoded { image, parts, deadlines, state: state.unwrap_or_default() })
}
