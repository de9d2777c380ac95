//! The old names of renamed items, so that programs written for them keep compiling.

use crate::client_handshake::ClientAdmission;
use crate::client_token::ClientToken;
use crate::frame::{ClusterTag, FrameHeader};
use crate::frame_decoder::FrameDecoder;

/// Renamed to [`FrameHeader`].
#[deprecated(note = "renamed to `FrameHeader`")]
pub type Head = FrameHeader;

/// Renamed to [`ClientAdmission`].
#[deprecated(note = "renamed to `ClientAdmission`")]
pub type ClientDoor<'a> = ClientAdmission<'a>;

/// Renamed to [`ClientToken`].
#[deprecated(note = "renamed to `ClientToken`")]
pub type Token = ClientToken;

#[doc(hidden)]
impl ClusterTag {
    /// Renamed to [`ClusterTag::accepts`].
    #[deprecated(note = "renamed to `accepts`")]
    #[must_use]
    pub const fn hears(self, other: Self) -> bool {
        self.accepts(other)
    }
}

#[doc(hidden)]
impl FrameDecoder {
    /// Renamed to [`FrameDecoder::buffered`].
    #[deprecated(note = "renamed to `buffered`")]
    #[must_use]
    pub fn held(&self) -> usize {
        self.buffered()
    }
}
