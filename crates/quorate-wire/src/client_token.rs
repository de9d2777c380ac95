//! The access token of clients, and its constant-time comparison.

use std::fmt;
use std::hint::black_box;

use quorate_core::bare;
use serde::{Deserialize, Serialize};

/// The access token of clients. `Debug` does not show it. The time of a comparison doesn't depend on how many
/// bytes match.
///
/// White space and quotes around a token are ignored, because a file or a variable may add them on one side only.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientToken(String);

impl ClientToken {
    /// The smallest secure length in bytes.
    pub const BYTES_MIN: usize = 16;
    /// The largest length in bytes, so that the token fits into the handshake.
    pub const BYTES_MAX: usize = 256;

    /// A token with this text.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl PartialEq for ClientToken {
    fn eq(&self, other: &Self) -> bool {
        // Compares all bytes. With an early exit, the time would reveal the number of correct leading bytes.
        let ours = bare(&self.0);
        let theirs = bare(&other.0);
        let bytes = ours.bytes().zip(theirs.bytes());
        let differ = bytes.fold(0, |differ, (ours, theirs)| black_box(differ | (ours ^ theirs)));
        ours.len() == theirs.len() && differ == 0
    }
}

impl Eq for ClientToken {}

impl fmt::Debug for ClientToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}
