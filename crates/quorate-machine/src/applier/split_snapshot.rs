//! [`SplitSnapshot`]: a snapshot whose keys and values are not encoded, and how it is read from a stream.

use std::io::Read;
use std::panic::{RefUnwindSafe, UnwindSafe};

use quorate_core::internal::{limit, state_bytes_of};
use quorate_core::{RestoreError, Snapshot};
use quorate_kv::internal::{ImageItems, ImageStart, replace_items};
use quorate_wire::{DecodeError, Limit, decode_first};
use serde::de::DeserializeOwned;

use super::snapshot_format::{SnapshotError, StateImage, too_large};

/// A snapshot that takes no more memory than the state itself. Cloning is cheap.
#[derive(Debug, Clone)]
pub struct SplitSnapshot {
    /// The keys are either all in `items`, or all encoded in `rest`.
    pub(super) items: ImageItems,
    /// The snapshot without `items`: sessions, locks and the program's state machine.
    pub(super) rest: Snapshot,
}

impl SplitSnapshot {
    /// Reads the state that the detached snapshot `of` describes from `input`, and nothing after it.
    ///
    /// # Errors
    ///
    /// `input` has failed, or doesn't hold a state.
    pub fn read(of: &Snapshot, input: impl Read) -> Result<Self, RestoreError> {
        let mut window = Window { input: input.take(state_bytes_of(of)), bytes: Vec::new(), at: 0 };
        let (start, count): (ImageStart, u64) = window.decode()?;
        let mut items = ImageItems::default();
        for _ in 0..count {
            items.push(window.decode()?)?;
        }
        while window.read_more()? {}
        let mut state = Limit::Record.encode(&(start, 0_u64)).map_err(|_| too_large())?;
        state.extend_from_slice(&window.bytes);
        Ok(Self { items, rest: Snapshot { state: state.into(), ..of.clone() } })
    }

    /// The snapshot without some or all of its keys. Its metadata and its format are those of the whole.
    #[must_use]
    pub const fn metadata(&self) -> &Snapshot {
        &self.rest
    }
}

// Nothing in it ever changes.
impl UnwindSafe for SplitSnapshot {}
impl RefUnwindSafe for SplitSnapshot {}

impl From<Snapshot> for SplitSnapshot {
    fn from(snapshot: Snapshot) -> Self {
        Self { items: ImageItems::default(), rest: snapshot }
    }
}

/// Encodes all but the keys and values.
///
/// # Errors
///
/// As [`try_encode`](crate::internal::try_encode).
pub fn split_snapshot(mut state: StateImage) -> Result<SplitSnapshot, SnapshotError> {
    state.verify()?;
    let items = replace_items(&mut state.image, ImageItems::default());
    state.image_bytes = 0;
    Ok(SplitSnapshot { items, rest: state.encode_verified()? })
}

/// Decodes one value after the other from a stream, and holds little more than the next one in memory.
struct Window<R> {
    input: R,
    bytes: Vec<u8>,
    /// How many of `bytes` are decoded.
    at: usize,
}

impl<R: Read> Window<R> {
    fn decode<T: DeserializeOwned>(&mut self) -> Result<T, RestoreError> {
        loop {
            let error = match decode_first(&self.bytes[self.at..]) {
                Ok((value, rest)) => {
                    self.at = self.bytes.len() - rest.len();
                    return Ok(value);
                }
                Err(error) => error,
            };
            let is_cut = matches!(error, DecodeError::Truncated | DecodeError::Overclaimed { .. });
            if !is_cut || !self.read_more()? {
                return Err(RestoreError(error.to_string()));
            }
        }
    }

    /// Drops the decoded bytes and reads further ones. Returns `false` at the end of the input.
    fn read_more(&mut self) -> Result<bool, RestoreError> {
        self.bytes.drain(..self.at);
        self.at = 0;
        if self.bytes.len() > Limit::Record.bytes() {
            return Err(too_large());
        }
        let mut next = self.input.by_ref().take(limit("small-snapshots", 256 << 10, 7));
        match next.read_to_end(&mut self.bytes) {
            Ok(count) => Ok(count > 0),
            Err(error) => Err(RestoreError(error.to_string())),
        }
    }
}
