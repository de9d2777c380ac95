//! A typed state machine as the byte-level one of `quorate-core`, with its active version.
//!
//! The command that finalizes an upgrade is a version prefix alone. From version 2 on, the encoded state starts with that
//! prefix too. Its first byte is reserved in `MessagePack`, so older code rejects both.

use std::ops::Deref;

use bytes::Bytes;
use quorate_core::{Applied, RestoreError};

use crate::{StateMachine, decode, encode};

const VERSION_MARK: u8 = 0xc1;

/// The command that activates `version`.
#[doc(hidden)]
#[must_use]
pub fn finalization(version: u32) -> Bytes {
    std::iter::once(VERSION_MARK).chain(version.to_be_bytes()).collect()
}

/// The version prefix of a state or command, if it has one, and the rest.
#[doc(hidden)]
#[must_use]
pub const fn split_version(bytes: &[u8]) -> (Option<u32>, &[u8]) {
    match bytes {
        [VERSION_MARK, a, b, c, d, rest @ ..] => (Some(u32::from_be_bytes([*a, *b, *c, *d])), rest),
        _ => (None, bytes),
    }
}

/// A [`StateMachine`] with encoded commands and replies, as the log holds them.
#[derive(Debug, Clone)]
pub struct EncodedStateMachine<S> {
    state: S,
    version: u32,
}

impl<S: StateMachine> EncodedStateMachine<S> {
    /// The state machine with this state, at version 1.
    pub const fn new(state: S) -> Self {
        Self { state, version: 1 }
    }

    /// Encodes `command`.
    ///
    /// # Panics
    ///
    /// If the type has no encoding.
    pub fn command(command: &S::Command) -> Vec<u8> {
        encode(command).expect("the command has an encoding").into()
    }

    /// The active version.
    #[doc(hidden)]
    pub const fn active_version(this: &Self) -> u32 {
        this.version
    }

    /// Encodes the state with its version.
    #[doc(hidden)]
    pub fn encode_state(this: &Self) -> Result<Bytes, RestoreError> {
        let state = encode(&this.state)?;
        Ok(if this.version > 1 {
            [finalization(this.version), state].concat().into()
        } else {
            state
        })
    }

    /// Decodes a state with its version.
    #[doc(hidden)]
    pub fn decode_state(bytes: &[u8]) -> Result<Self, RestoreError> {
        let (version, state) = split_version(bytes);
        let version = Self::supported(version.unwrap_or(1))?;
        Ok(Self { state: decode(state)?, version })
    }

    fn supported(version: u32) -> Result<u32, RestoreError> {
        if version <= S::VERSION.max(1) {
            return Ok(version);
        }
        Err(RestoreError(format!(
            "the state machine is at version {version}, but this program supports {}: deploy version {version} or later",
            S::VERSION
        )))
    }

    fn try_apply(&mut self, at: Applied, command: &[u8]) -> Result<Bytes, RestoreError> {
        // The caller cannot read an empty answer, and reports that.
        let (Some(to), []) = split_version(command) else {
            return Ok(encode(&self.state.apply(at, decode(command)?)).unwrap_or_default());
        };
        while self.version < Self::supported(to)? {
            self.version += 1;
            self.state.upgrade(self.version);
        }
        encode(&self.version)
    }
}

impl<S> Deref for EncodedStateMachine<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

impl<S: StateMachine> quorate_core::RawStateMachine for EncodedStateMachine<S> {
    /// # Panics
    ///
    /// If a newer version of the program wrote `command`, because skipping it would let the states
    /// differ.
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes {
        self.try_apply(at, command).unwrap_or_else(|error| {
            panic!("this program cannot read a command of a newer version: upgrade it ({error})")
        })
    }

    /// # Panics
    ///
    /// If the state has no encoding.
    fn snapshot(&self) -> Bytes {
        Self::encode_state(self).expect("the state has an encoding")
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        *self = Self::decode_state(snapshot)?;
        Ok(())
    }

    fn digest(&self) -> u64 {
        self.state.digest()
    }
}
