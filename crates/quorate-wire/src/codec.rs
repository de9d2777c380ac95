//! Encodes values to bytes and decodes them, with a size limit per channel (bincode format).

use bincode::config::{Configuration, standard};
use bincode::enc::write::{SizeWriter, Writer};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::deserializer::Body;
use crate::size_limits::Limit;

/// The bincode configuration: little-endian, variable-length integers.
///
/// bincode's own `with_limit` is not used, for two reasons. It counts 8 bytes for each `u64`, even
/// if the encoding has one byte, so a receiver could always refuse a value that the sender could
/// encode. And it allocates any claimed length below the limit before it checks that the bytes
/// exist. Instead, this crate limits the input and checks each claimed length against the remaining
/// bytes (see `deserializer`).
pub(crate) const CONFIG: Configuration = standard();

impl Limit {
    /// Appends the encoding of `value` to `out`. After an error, `out` is unchanged.
    ///
    /// # Errors
    ///
    /// [`EncodeError::TooLarge`] beyond the limit; [`EncodeError::Unsupported`] for a type that
    /// bincode cannot encode.
    pub fn encode_into<T>(self, value: &T, out: &mut Vec<u8>) -> Result<(), EncodeError>
    where
        T: Serialize + ?Sized,
    {
        let start = out.len();
        let end = start.saturating_add(self.bytes());
        let writer = Bounded { out: &mut *out, end };
        let Err(error) = bincode::serde::encode_into_writer(value, writer, CONFIG) else {
            return Ok(());
        };
        out.truncate(start);
        Err(match error {
            bincode::error::EncodeError::UnexpectedEnd => {
                EncodeError::TooLarge { limit: self.bytes() }
            }
            other => EncodeError::Unsupported { reason: other.to_string() },
        })
    }

    /// Like [`encode_into`](Self::encode_into), but returns a new buffer.
    pub fn encode<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, EncodeError> {
        let mut out = Vec::new();
        self.encode_into(value, &mut out)?;
        Ok(out)
    }

    /// Decodes a value from all of `bytes`, which may be untrusted.
    ///
    /// This never panics, and accepts at most 128 levels of nesting. A buffer is never larger than
    /// the remaining input, so memory is proportional to the length of the input. A sequence of
    /// elements without an encoding (`Vec<()>`) is refused.
    ///
    /// # Errors
    ///
    /// [`DecodeError`] if `bytes` is too long or is not exactly one `T`.
    pub fn decode<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, DecodeError> {
        if bytes.len() > self.bytes() {
            return Err(DecodeError::TooLong { length: bytes.len(), limit: self.bytes() });
        }
        match decode_first(bytes)? {
            (value, []) => Ok(value),
            (_, rest) => Err(DecodeError::Trailing { extra: rest.len() }),
        }
    }
}

/// [`Limit::encode`] within the largest limit, [`Limit::Record`].
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, EncodeError> {
    Limit::Record.encode(value)
}

/// [`Limit::encode_into`] within the largest limit, [`Limit::Record`].
pub fn encode_into<T>(value: &T, out: &mut Vec<u8>) -> Result<(), EncodeError>
where
    T: Serialize + ?Sized,
{
    Limit::Record.encode_into(value, out)
}

/// The length that the encoding of `value` would have, without a limit. It doesn't read byte strings.
pub fn encoded_len<T: Serialize + ?Sized>(value: &T) -> Result<usize, EncodeError> {
    let mut size = SizeWriter::default();
    match bincode::serde::encode_into_writer(value, &mut size, CONFIG) {
        Ok(()) => Ok(size.bytes_written),
        Err(error) => Err(EncodeError::Unsupported { reason: error.to_string() }),
    }
}

/// [`Limit::decode`] within the largest limit, [`Limit::Record`]. Memory is proportional to the
/// length of `bytes`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Limit::Record.decode(bytes)
}

/// Decodes the value at the beginning of `bytes`, as [`Limit::decode`] without a limit. Returns the rest of
/// `bytes`, too.
///
/// # Errors
///
/// [`DecodeError`] if `bytes` does not begin with a `T`.
pub fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    let mut body = Body::new(bytes);
    let value = T::deserialize(&mut body)?;
    Ok((value, &bytes[bytes.len() - body.left()..]))
}

/// Why a value was not encoded. The buffer is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The encoded value is larger than the limit of its channel.
    #[error("the value is larger than {limit} bytes: send it in smaller chunks")]
    TooLarge {
        /// The channel's limit in bytes.
        limit: usize,
    },
    /// bincode cannot encode the type, or the type's own encoder failed.
    #[error("a value of this type has no encoding: {reason}")]
    Unsupported {
        /// The reason from the encoder.
        reason: String,
    },
}

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input is longer than the limit of its channel.
    #[error("{length} bytes are more than the limit of {limit}: the sender must split them")]
    TooLong {
        /// The length of the input.
        length: usize,
        /// The channel's limit.
        limit: usize,
    },
    /// The bytes end inside the value.
    #[error(
        "the bytes end inside the value: they were truncated, or the sender uses another version"
    )]
    Truncated,
    /// A length inside the value is larger than the number of remaining bytes.
    #[error("the value claims a length of {claimed}, but only {left} bytes are left")]
    Overclaimed {
        /// The claimed length.
        claimed: u64,
        /// The number of remaining bytes.
        left: usize,
    },
    /// There are more bytes after the value.
    #[error("{extra} bytes follow the value: the sender uses another version")]
    Trailing {
        /// The number of bytes after the value.
        extra: usize,
    },
    /// The value has more levels of nesting than any message.
    #[error("nested deeper than {limit} levels")]
    TooDeep {
        /// The largest number of levels.
        limit: usize,
    },
    /// The bytes are not a value of the expected type.
    #[error("not a value of the expected type: {reason}")]
    Malformed {
        /// The reason, shortened.
        reason: String,
    },
}

/// Appends to a buffer, up to the length `end`.
struct Bounded<'a> {
    out: &'a mut Vec<u8>,
    end: usize,
}

impl Writer for Bounded<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        if bytes.len() > self.end - self.out.len() {
            return Err(bincode::error::EncodeError::UnexpectedEnd);
        }
        self.out.extend_from_slice(bytes);
        Ok(())
    }
}
