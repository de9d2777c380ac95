//! A typed state machine as the byte-level one of `quorate-core`, with its active version.
//!
//! The command that finalizes an upgrade is a version prefix alone. From version 2 on, the encoded state starts with that
//! prefix too. Its first byte is reserved in `MessagePack`, so older code rejects both.

use std::ops::Deref;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Once};

use bytes::Bytes;
use quorate_core::{Applied, RestoreError};

use crate::deep_stack::with_enough_stack;
use crate::dropped_fields::{has_same_hash, lost_field};
use crate::state_machine::{DecodedCommand, StateMachine, decode, decode_command, encode};
use crate::supervision::Supervision;
use crate::watched_decoding::{Skipped, skipped_fields};
use crate::watched_encoding::{DEPTH_MAX, Encoded, SOME_NIL, encode_watched};

const VERSION_MARK: u8 = 0xc1;

/// The command that activates `version`.
#[must_use]
pub fn finalization(version: u32) -> Bytes {
    std::iter::once(VERSION_MARK).chain(version.to_be_bytes()).collect()
}

/// The version prefix of a state or command, if it has one, and the rest.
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
    /// Set by `Raft`. A node of the crate `quorate` checks the data itself.
    supervision: Option<Arc<AssertUnwindSafe<Supervision>>>,
}

impl<S: StateMachine> EncodedStateMachine<S> {
    /// The state machine with this state, at version 1.
    pub const fn new(state: S) -> Self {
        Self { state, version: 1, supervision: None }
    }

    #[cfg(feature = "tokio")]
    pub(crate) fn supervised(state: S, supervision: Supervision) -> Self {
        Self { supervision: Some(Arc::new(AssertUnwindSafe(supervision))), ..Self::new(state) }
    }

    /// Encodes `command`.
    ///
    /// # Panics
    ///
    /// If the type has no encoding.
    pub fn command(command: &S::Command) -> Vec<u8> {
        encode(command).expect("the command has an encoding").into()
    }

    /// Encodes the state with its version.
    fn encode_state(this: &Self) -> Result<Bytes, RestoreError> {
        Ok(Self::encode_state_into(this, Vec::new(), usize::MAX)?.bytes.into())
    }

    fn encode_state_into(
        this: &Self,
        mut buffer: Vec<u8>,
        depth_max: usize,
    ) -> Result<Encoded, RestoreError> {
        if this.version > 1 {
            buffer.extend(finalization(this.version));
        }
        encode_watched(&this.state, buffer, depth_max)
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

    fn check_loss(
        &self,
        stored: &[u8],
        recode: impl FnOnce() -> Result<Bytes, RestoreError>,
    ) -> Result<(), RestoreError> {
        let Some(supervision) = &self.supervision else { return Ok(()) };
        supervision.check_loss(std::any::type_name::<S>(), stored, &recode()?)
    }

    fn try_apply(&mut self, at: Applied, command: &[u8]) -> Result<Bytes, RestoreError> {
        let (Some(to), []) = split_version(command) else {
            let DecodedCommand { command: decoded, recoded } = decode_command(command)?;
            if let Some(recoded) = recoded {
                self.check_loss(command, || Ok(recoded))?;
            }
            return Ok(apply_decoded(self, at, decoded));
        };
        while self.version < Self::supported(to)? {
            self.version += 1;
            self.state.upgrade(self.version);
        }
        encode(&self.version)
    }
}

/// The active version.
pub const fn active_version<S: StateMachine>(this: &EncodedStateMachine<S>) -> u32 {
    this.version
}

/// Encodes a state that was decoded from `stored`. Knowing the size saves the
/// memory of a buffer that grows by doubling.
pub fn recode_state<S: StateMachine>(
    this: &EncodedStateMachine<S>,
    stored: &[u8],
) -> Result<Bytes, RestoreError> {
    Ok(EncodedStateMachine::encode_state_into(this, Vec::with_capacity(stored.len()), usize::MAX)?
        .bytes
        .into())
}

/// Encodes the state, and makes sure that it can be decoded again.
pub fn encode_state_and_read_back<S: StateMachine>(
    this: &EncodedStateMachine<S>,
) -> Result<Bytes, RestoreError> {
    let state =
        Bytes::from(EncodedStateMachine::encode_state_into(this, Vec::new(), DEPTH_MAX)?.exact()?);
    let recoded = recode_state(&decode_state::<S>(&state)?, &state)?;
    if state == recoded || has_same_hash(&state, &recoded) {
        return Ok(state);
    }
    let Skipped { on_purpose, misspelled } =
        with_enough_stack(split_version(&state).1, skipped_fields::<S>)?;
    if let Some(field) = misspelled.or_else(|| lost_field(&state, &recoded, &on_purpose)) {
        return Err(RestoreError(format!(
            "it loses the field `{field}` when it is decoded again; if that is intended, use `#[serde(skip)]`"
        )));
    }
    // What this build skips on purpose, such as a cache, is left out, so that it doesn't look like data of a newer one.
    Ok(if lost_field(&state, &recoded, &[]).is_some() { recoded } else { state })
}

/// Decodes a state with its version.
pub fn decode_state<S: StateMachine>(bytes: &[u8]) -> Result<EncodedStateMachine<S>, RestoreError> {
    let (version, state) = split_version(bytes);
    let version = EncodedStateMachine::<S>::supported(version.unwrap_or(1))?;
    Ok(EncodedStateMachine { state: with_enough_stack(state, decode)?, version, supervision: None })
}

/// Applies a command, and encodes its reply.
pub fn apply_decoded<S: StateMachine>(
    this: &mut EncodedStateMachine<S>,
    at: Applied,
    command: S::Command,
) -> Bytes {
    let reply = this.state.apply(at, command);
    // A reply that cannot be encoded becomes an empty one, which the caller reports as unreadable.
    let Ok(reply) = encode_watched(&reply, Vec::new(), usize::MAX) else { return Bytes::new() };
    // Replicas compare their replies, so this one must be sent as other releases send it.
    if reply.has_some_nil {
        static REPORTED: Once = Once::new();
        REPORTED.call_once(|| {
            let name = std::any::type_name::<S>();
            tracing::error!("a reply of `{name}` doesn't reach its caller intact: {SOME_NIL}");
        });
    }
    reply.bytes.into()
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
        let name = std::any::type_name::<S>();
        let reporter = self.supervision.is_some().then(|| PanicReporter { name, at });
        let reply = self.try_apply(at, command).unwrap_or_else(|error| {
            panic!("this program cannot read a command of a newer version: upgrade it ({error})")
        });
        std::mem::forget(reporter);
        reply
    }

    /// # Panics
    ///
    /// If the state has no encoding.
    fn snapshot(&self) -> Bytes {
        Self::encode_state(self).expect("the state has an encoding")
    }

    fn try_snapshot(&self) -> Option<Bytes> {
        let report = |error: &RestoreError| {
            tracing::error!(
                error = error.0,
                "the state machine cannot be saved and read back, so the log keeps growing: deploy a build that fixes its \
                 serde attributes"
            );
        };
        encode_state_and_read_back(self).inspect_err(report).ok()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let restored = decode_state(snapshot)?;
        self.check_loss(snapshot, || recode_state(&restored, snapshot))?;
        self.state = restored.state;
        self.version = restored.version;
        Ok(())
    }

    fn digest(&self) -> u64 {
        self.state.digest()
    }
}

/// Logs the state machine and the log entry when it is dropped, which only happens during a panic.
struct PanicReporter {
    name: &'static str,
    at: Applied,
}

impl Drop for PanicReporter {
    fn drop(&mut self) {
        let name = self.name;
        let index = self.at.id.index.0;
        tracing::error!(
            "the state machine `{name}` panicked at log index {index}: deploy a build that fixes this"
        );
    }
}
