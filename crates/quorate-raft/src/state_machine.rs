//! The trait for a state machine of your own, and its encoding.

use bytes::Bytes;
use quorate_core::{Applied, RestoreError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::deep_stack::with_enough_stack;
use crate::dropped_fields::lost_field;
use crate::watched_decoding::decode_watched;
use crate::watched_encoding::{DEPTH_MAX, encode_watched};

/// A state machine that all nodes of a cluster replicate: start it with `Raft::start`, or beside a
/// key-value store with `NodeBuilder::state_machine` of the crate `quorate`.
///
/// All replicas apply the same commands in the same order, and must reach the same state. So
/// [`apply`](Self::apply) may use only its arguments: no clock, no random numbers, and no iteration over
/// a `HashMap` (use a `BTreeMap`). It must not panic, because it would do so on every node; return errors
/// as a part of the reply.
///
/// A snapshot is encoded from a clone while later commands run, so a clone must be independent. Change the contents of an
/// `Arc` with `Arc::make_mut`, never through a `Mutex`, an `RwLock` or an atomic: the snapshot would include those
/// commands, and a restart would apply them twice.
///
/// State, commands and replies are stored as `MessagePack`, with the names of their fields and variants. As in JSON,
/// `Some(())` and `Some(None)` can't be told from `None`, so avoid them. A later version
/// of the program can add variants, and fields with `#[serde(default)]`. To change what `apply` does, raise
/// [`VERSION`](Self::VERSION). [`state-machine.md`](REPOSITORY/blob/HEAD/docs/guides/state-machine.md) describes
/// rolling upgrades.
///
/// # Example
///
/// ```
/// use quorate_core::Applied;
/// use quorate_raft::StateMachine;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Serialize, Deserialize)]
/// struct Stock { left: u32 }
///
/// #[derive(Serialize, Deserialize)]
/// struct Sell { amount: u32 }
///
/// impl StateMachine for Stock {
///     type Command = Sell;
///     type Reply = bool;
///     fn apply(&mut self, _: Applied, Sell { amount }: Sell) -> bool {
///         let rest = self.left.checked_sub(amount);
///         self.left = rest.unwrap_or(self.left);
///         rest.is_some()
///     }
/// }
/// ```
pub trait StateMachine: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// A command. Keep it cheap to decode, because a leader does that in the loop that sends its heartbeats.
    type Command: Serialize + DeserializeOwned + Send;
    /// The answer to a command.
    type Reply: Serialize + DeserializeOwned + Send;

    /// The highest version that this program supports. Raising it changes nothing until you call `finalize_upgrade`.
    /// After that, programs with a lower version can no longer run in the cluster.
    const VERSION: u32 = 1;

    /// Migrates the state to version `to`, or turns on a new rule. It runs once per version, in order, and at the same log
    /// index on all replicas. The initial state is at version 1.
    fn upgrade(&mut self, to: u32) {
        let _ = to;
    }

    /// The version that must be active before `command` is accepted.
    fn required_version(command: &Self::Command) -> u32 {
        let _ = command;
        1
    }

    /// Applies a committed command and returns the answer for its caller.
    fn apply(&mut self, at: Applied, command: Self::Command) -> Self::Reply;

    /// A digest of the state, which must be equal on all replicas. They compare it every few seconds. A node
    /// of the crate `quorate` also compares all commands and replies. If it differs from a majority, it
    /// copies the state of the others. `Raft` alone ends with `End::Diverged`.
    ///
    /// The default compares no state. The digest runs in the loop of the node, so update the
    /// digest of a large state with each change instead of computing it here.
    ///
    /// During a rolling upgrade, both builds must compute the same digest until [`upgrade`](Self::upgrade) has run.
    fn digest(&self) -> u64 {
        0
    }
}

/// Encodes a state, a command or a reply, with the names of its fields. Fails if serde cannot encode the value.
pub fn encode(value: &impl Serialize) -> Result<Bytes, RestoreError> {
    let encoded = rmp_serde::to_vec_named(value);
    encoded.map(Bytes::from).map_err(|error| RestoreError(error.to_string()))
}

/// Encodes a command, and makes sure that it can be decoded again without losing a field other than `drop_fields`. Serde
/// allows types for which that fails, and such a command would stop every node that finds it in the log. A field that the
/// type reads and then discards, as in a `from` conversion, does not count as lost.
///
/// # Errors
///
/// [`RestoreError`] with serde's message, or with the name of the field.
pub fn encode_command<S: StateMachine>(
    command: &S::Command,
    drop_fields: &[String],
) -> Result<Bytes, RestoreError> {
    encode_and_read_back::<S>(command, drop_fields).map(|(encoded, _)| encoded)
}

/// As [`encode_command`], but also returns the command as the replicas will decode it.
pub fn encode_and_read_back<S: StateMachine>(
    command: &S::Command,
    drop_fields: &[String],
) -> Result<(Bytes, S::Command), RestoreError> {
    let encoded = Bytes::from(encode_watched(command, Vec::new(), DEPTH_MAX)?.exact()?);
    let DecodedCommand { command, recoded } = decode_command::<S::Command>(&encoded)
        .map_err(|error| RestoreError(format!("it could not be decoded again: {}", error.0)))?;
    match recoded.and_then(|recoded| lost_field(&encoded, &recoded, drop_fields)) {
        Some(field) => Err(RestoreError(format!(
            "it loses the field `{field}` when it is decoded again: check its serde attributes"
        ))),
        None => Ok((encoded, command)),
    }
}

/// A command as this program reads it.
#[derive(Debug)]
pub struct DecodedCommand<C> {
    /// The command.
    pub command: C,
    /// Its encoding, to compare with the original; `None` if this program knows all of the original's fields.
    pub recoded: Option<Bytes>,
}

/// Decodes a command. Fails if `bytes` is not a `C`.
pub fn decode_command<C: Serialize + DeserializeOwned + Send>(
    bytes: &[u8],
) -> Result<DecodedCommand<C>, RestoreError> {
    let decoded = with_enough_stack(bytes, decode_watched::<C>)?;
    let recoded = decoded.may_lack_fields.then(|| encode(&decoded.value)).transpose()?;
    Ok(DecodedCommand { command: decoded.value, recoded })
}

/// Decodes what [`encode`] has encoded. Fails if `bytes` is not a `T`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, RestoreError> {
    rmp_serde::from_slice(bytes).map_err(|error| RestoreError(error.to_string()))
}
