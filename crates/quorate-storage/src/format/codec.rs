//! Encodes and decodes records with `quorate-wire`.

use quorate_wire::{EncodeError, Limit};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::WriteError;

/// Appends the encoded `value` to `buffer`. On an error `buffer` is unchanged.
pub(crate) fn encode_into<T: Serialize>(value: &T, buffer: &mut Vec<u8>) -> Result<(), WriteError> {
    Limit::Record.encode_into(value, buffer).map_err(|error| match error {
        EncodeError::TooLarge { limit } => WriteError::TooLarge { bytes_max: limit },
        _ => WriteError::Unencodable,
    })
}

/// Decodes `bytes`; `None` unless they are exactly one value.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    Limit::Record.decode(bytes).ok()
}
