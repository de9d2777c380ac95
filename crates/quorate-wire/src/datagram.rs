//! The header of a UDP datagram: a magic byte and a checksum.
//!
//! ```text
//!  0 magic "Q"   1 crc   5 content
//! ```
//! The CRC32C, little-endian, covers the magic byte and the content. The header is short because
//! gossip sends many small datagrams. The content itself has the cluster and the version.

use serde::Serialize;

use crate::codec::EncodeError;
use crate::frame::FrameError;
use crate::size_limits::Limit;

/// The length of the header of a datagram.
pub const DATAGRAM_HEADER_BYTES: usize = 5;

const MAGIC: u8 = b'Q';

/// Appends a datagram with `content` to `out`. It fails as [`Limit::encode_into`] does for [`Limit::Datagram`]. After
/// an error, `out` is unchanged.
pub fn encode_datagram<T>(content: &T, out: &mut Vec<u8>) -> Result<(), EncodeError>
where
    T: Serialize + ?Sized,
{
    let start = open(out);
    let encoded = Limit::Datagram.encode_into(content, out);
    match encoded {
        Ok(()) => close(start, out),
        Err(_) => out.truncate(start),
    }
    encoded
}

/// Appends a datagram with already encoded content.
///
/// # Errors
///
/// [`EncodeError::TooLarge`] beyond [`Limit::Datagram`]; then `out` is unchanged.
pub fn encode_datagram_raw(content: &[u8], out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let limit = Limit::Datagram.bytes();
    if content.len() > limit {
        return Err(EncodeError::TooLarge { limit });
    }
    let start = open(out);
    out.extend_from_slice(content);
    close(start, out);
    Ok(())
}

fn open(out: &mut Vec<u8>) -> usize {
    let start = out.len();
    out.extend_from_slice(&[MAGIC, 0, 0, 0, 0]);
    start
}

fn close(start: usize, out: &mut [u8]) {
    let crc = checksum(&out[start + DATAGRAM_HEADER_BYTES..]);
    out[start + 1..start + DATAGRAM_HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
}

/// Checks a datagram and returns its content.
///
/// # Errors
///
/// [`FrameError`]; count it and drop the datagram.
pub fn decode_datagram(bytes: &[u8]) -> Result<&[u8], FrameError> {
    let Some((&[magic, ref crc @ ..], content)) =
        bytes.split_first_chunk::<DATAGRAM_HEADER_BYTES>()
    else {
        return Err(FrameError::WrongLength);
    };
    if magic != MAGIC {
        return Err(FrameError::BadMagic);
    }
    let limit = Limit::Datagram.bytes();
    if content.len() > limit {
        return Err(FrameError::TooLong { length: content.len(), limit });
    }
    if *crc != checksum(content).to_le_bytes() {
        return Err(FrameError::BadChecksum);
    }
    Ok(content)
}

fn checksum(content: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[MAGIC]), content)
}
