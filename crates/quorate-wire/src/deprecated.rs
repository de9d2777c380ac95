//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use crate::client_handshake::ClientAdmission;
use crate::client_token::ClientToken;
use crate::frame::{ClusterTag, FrameHeader};
use crate::frame_decoder::FrameDecoder;

renamed!(type Head = FrameHeader);
renamed!(type ClientDoor<'a> = ClientAdmission);
renamed!(type Token = ClientToken);

impl ClusterTag {
    renamed!(#[must_use] const fn hears(self, other: Self) -> bool = accepts);
}

impl FrameDecoder {
    renamed!(#[must_use] fn held(&self) -> usize = buffered);
}
