//! The state machine of the program, which a node replicates beside the key-value store.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, Instant, LogId, RawStateMachine, RestoreError};
use quorate_kv::{Limits, OtherStateMachine, StateMachineOp};
use quorate_raft::internal::{
    DecodedCommand, Supervision, active_version, apply_decoded, decode_command, decode_state,
    encode_state_and_read_back, finalization, recode_state, split_version, with_enough_stack,
};
use quorate_raft::{EncodedStateMachine, StateMachine, decode, encode};

use crate::proposed_commands::{AnyCommand, ProposedCommands};

/// A [`StateMachine`] with its name, for [`NodeMachine::with_state_machine`](crate::NodeMachine) and the
/// offline tools.
#[derive(Clone)]
pub struct NamedStateMachine {
    name: Arc<str>,
    /// Shared with the images of the state. A command copies the state while an image is in use.
    state: Arc<dyn Erased>,
    /// The initial state, which stands in for `state` while commands run on another thread.
    first: Arc<dyn Erased>,
    /// The active version of `state`.
    version: u32,
    supervision: Arc<Supervision>,
    proposed: Arc<ProposedCommands>,
}

/// An operation that this program has read, and can run.
pub(crate) enum Prepared {
    Begin(NamedStateMachine),
    /// Activates this version.
    Upgrade(u32),
    Command(AnyCommand),
}

impl NamedStateMachine {
    /// The longest name, in bytes.
    pub const NAME_MAX: usize = 64;

    /// The state machine `name`. `state` is only the initial state: once a cluster has activated the state
    /// machine, the cluster's state takes its place.
    pub fn new(name: impl AsRef<str>, state: impl StateMachine) -> Self {
        let state: Arc<dyn Erased> = Arc::new(EncodedStateMachine::new(state));
        let name = name.as_ref().into();
        let first = Arc::clone(&state);
        Self {
            name,
            state,
            first,
            version: 1,
            supervision: Arc::default(),
            proposed: Arc::default(),
        }
    }

    /// [`StateMachine::VERSION`].
    #[must_use]
    pub fn supported_version(&self) -> u32 {
        self.state.supported_version()
    }

    /// The name of the Rust type.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        self.state.type_name()
    }

    pub(crate) const fn active_version(&self) -> u32 {
        self.version
    }

    /// The driver's clock, if it has provided one.
    pub(crate) fn now(&self) -> Option<Instant> {
        self.supervision.timer.as_ref().map(|timer| timer.now())
    }

    /// Moves the state out, so that a command need not copy it.
    pub(crate) fn take(&mut self) -> Self {
        let stand_in = Self { state: Arc::clone(&self.first), ..self.clone() };
        std::mem::replace(self, stand_in)
    }

    fn call<T>(&self, function: &str, code: impl FnOnce() -> T) -> T {
        self.supervision.call(&self.name, function, None, code)
    }

    /// The name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The state, as the type that implements [`StateMachine`].
    pub(crate) fn state(&self) -> &dyn Any {
        self.state.as_any()
    }

    /// Checks that this program can read `op` without losing data.
    pub(crate) fn check(&self, op: &StateMachineOp) -> Result<(), RestoreError> {
        match op {
            StateMachineOp::Apply { command, .. } if self.proposed.contains(command) => Ok(()),
            _ => self.prepare(op).map(drop),
        }
    }

    /// Reads `op` for [`run`](Self::run). Fails if this program cannot, or would lose data.
    pub(crate) fn prepare(&self, op: &StateMachineOp) -> Result<Prepared, RestoreError> {
        let encoded = match op {
            StateMachineOp::Begin { state, .. } => {
                return self.restored(state).map(Prepared::Begin);
            }
            StateMachineOp::Apply { command, .. } => command,
        };
        if let (Some(version), []) = split_version(encoded) {
            self.check_version(version)?;
            return Ok(Prepared::Upgrade(version));
        }
        if let Some(command) = self.proposed.take(encoded) {
            return Ok(Prepared::Command(command));
        }
        let decoded = self.call("deserialize", || self.state.decode_command(encoded));
        let DecodedCommand { command, recoded } = decoded.map_err(|error| self.is_older(&error))?;
        if let Some(recoded) = recoded {
            self.supervision.check_loss(&self.name, encoded, &recoded)?;
        }
        Ok(Prepared::Command(command))
    }

    fn check_version(&self, version: u32) -> Result<(), RestoreError> {
        let name = &self.name;
        let supported = self.supported_version();
        if version <= supported {
            return Ok(());
        }
        Err(RestoreError(format!(
            "`{name}` is at version {version}, but this program supports {supported}: deploy version {version} or later"
        )))
    }

    fn is_older(&self, error: &RestoreError) -> RestoreError {
        RestoreError(format!(
            "this program cannot read the data of its state machine `{}`: start the version that wrote it, or \
             a newer one ({})",
            self.name, error.0
        ))
    }

    /// Runs an operation, and returns its encoded reply.
    pub(crate) fn run(&mut self, at: Applied, op: Prepared) -> Bytes {
        match op {
            Prepared::Begin(begun) => {
                *self = begun;
                Bytes::new()
            }
            Prepared::Upgrade(to) => self.change("upgrade", at, |state| state.upgrade(at, to)),
            Prepared::Command(command) => {
                self.change("apply", at, |state| state.apply(at, command))
            }
        }
    }

    /// Runs `code`, which calls `function` of the state machine.
    fn change(
        &mut self,
        function: &str,
        at: Applied,
        code: impl FnOnce(&mut dyn Erased) -> Bytes,
    ) -> Bytes {
        let Self { name, state, supervision, .. } = self;
        let index = Some(at.id.index);
        if Arc::get_mut(state).is_none() {
            *state = supervision.call(name, "clone", index, || state.copy());
        }
        let state = Arc::get_mut(state).expect("a new copy is not shared");
        let reply = supervision.call(name, function, index, || code(state));
        self.version = state.active_version();
        reply
    }

    /// The encoded initial state of a cluster that starts at `version`.
    pub(crate) fn initial_state(&self, version: u32) -> Result<Bytes, RestoreError> {
        let mut initial = self.clone();
        initial
            .run(Applied { id: LogId::ZERO, time: ClusterTime::ZERO }, Prepared::Upgrade(version));
        initial.encode_checked()
    }

    /// Encodes the state, and makes sure that it can be decoded again. O(state).
    pub(crate) fn encode_checked(&self) -> Result<Bytes, RestoreError> {
        self.call("serialize", || self.state.encode_checked()).map_err(|error| {
            RestoreError(format!(
                "the state machine `{}` cannot be saved and read back ({}): deploy a build that fixes its serde attributes",
                self.name, error.0
            ))
        })
    }

    /// The state machine with another state, which [`encode_checked`](Self::encode_checked) has encoded.
    pub(crate) fn restored(&self, stored: &[u8]) -> Result<Self, RestoreError> {
        let version = split_version(stored).0.unwrap_or(1);
        self.check_version(version)?;
        let state = self.call("deserialize", || self.state.decode(stored));
        let restored =
            Self { state: state.map_err(|error| self.is_older(&error))?, version, ..self.clone() };
        let recoded = self.call("serialize", || restored.state.recode_state(stored))?;
        self.supervision.check_loss(&self.name, stored, &recoded)?;
        Ok(restored)
    }

    pub(crate) fn digest(&self, at: LogId) -> u64 {
        self.supervision.call(&self.name, "digest", Some(at.index), || self.state.digest())
    }
}

/// The same state machine under `supervision`.
#[must_use]
pub fn supervised(named: NamedStateMachine, supervision: Supervision) -> NamedStateMachine {
    NamedStateMachine { supervision: Arc::new(supervision), proposed: Arc::default(), ..named }
}

/// Decodes a command and encodes it again.
pub fn recode_command(named: &NamedStateMachine, command: &[u8]) -> Result<Bytes, RestoreError> {
    named.call("deserialize", || named.state.recode(command))
}

/// Keeps a `command` that was read back from `encoded` without loss, until the result is dropped. Meanwhile, this
/// node need not decode the same bytes again.
pub fn keep_decoded(
    named: &NamedStateMachine,
    encoded: Bytes,
    command: AnyCommand,
) -> impl Send + use<'_> {
    named.proposed.keep(encoded, command)
}

/// Whether this program has dropped a field of the stored data, with only a warning.
#[must_use]
pub fn has_dropped_field(named: &NamedStateMachine) -> bool {
    named.supervision.has_warned.load(Ordering::Relaxed)
}

/// Checks the name and the first state.
pub fn check_start(named: &NamedStateMachine) -> Result<(), String> {
    if named.name.is_empty() || named.name.len() > NamedStateMachine::NAME_MAX {
        return Err(format!(
            "the name of a state machine has 1 to {} bytes, not {}",
            NamedStateMachine::NAME_MAX,
            named.name.len()
        ));
    }
    let state = named.initial_state(named.supported_version());
    let state = state.map_err(|error| format!("in its initial state, {}", error.0))?;
    let max = Limits::default().value_bytes_max;
    if state.len() as u64 > max {
        return Err(format!(
            "the initial state of `{}` has {} bytes, and the limit is {max}: begin with a small one \
             and fill it with commands",
            named.name,
            state.len()
        ));
    }
    Ok(())
}

impl fmt::Debug for NamedStateMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NamedStateMachine").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Returns the state machine of this program if it has the name `theirs`.
pub(crate) fn named<'a>(
    ours: Option<&'a NamedStateMachine>,
    theirs: &str,
) -> Result<&'a NamedStateMachine, OtherStateMachine> {
    ours.filter(|ours| ours.name() == theirs).ok_or_else(|| OtherStateMachine {
        theirs: theirs.to_owned(),
        ours: ours.map(|ours| ours.name().to_owned()),
    })
}

/// Why the state, or a command for it, cannot be read.
#[derive(Debug, Clone)]
pub struct Unreadable {
    /// What is wrong.
    pub error: RestoreError,
    /// The state machine that this program does not have, if that is the reason.
    pub state_machine: Option<OtherStateMachine>,
}

impl From<RestoreError> for Unreadable {
    fn from(error: RestoreError) -> Self {
        Self { error, state_machine: None }
    }
}

impl From<OtherStateMachine> for Unreadable {
    fn from(other: OtherStateMachine) -> Self {
        Self { error: RestoreError(other.to_string()), state_machine: Some(other) }
    }
}

/// A [`StateMachine`] of any type.
trait Erased: Send + Sync {
    fn as_any(&self) -> &dyn Any;
    fn copy(&self) -> Arc<dyn Erased>;
    fn type_name(&self) -> &'static str;
    fn supported_version(&self) -> u32;
    fn active_version(&self) -> u32;
    fn recode(&self, command: &[u8]) -> Result<Bytes, RestoreError>;
    fn decode_command(&self, command: &[u8]) -> Result<DecodedCommand<AnyCommand>, RestoreError>;
    fn apply(&mut self, at: Applied, command: AnyCommand) -> Bytes;
    fn upgrade(&mut self, at: Applied, version: u32) -> Bytes;
    fn recode_state(&self, stored: &[u8]) -> Result<Bytes, RestoreError>;
    fn encode_checked(&self) -> Result<Bytes, RestoreError>;
    fn decode(&self, state: &[u8]) -> Result<Arc<dyn Erased>, RestoreError>;
    fn digest(&self) -> u64;
}

impl<S: StateMachine> Erased for EncodedStateMachine<S> {
    fn as_any(&self) -> &dyn Any {
        &**self
    }

    fn copy(&self) -> Arc<dyn Erased> {
        Arc::new(self.clone())
    }

    fn type_name(&self) -> &'static str {
        std::any::type_name::<S>()
    }

    fn supported_version(&self) -> u32 {
        S::VERSION.max(1)
    }

    fn active_version(&self) -> u32 {
        active_version(self)
    }

    fn recode(&self, command: &[u8]) -> Result<Bytes, RestoreError> {
        encode(&with_enough_stack(command, decode::<S::Command>)?)
    }

    fn decode_command(&self, command: &[u8]) -> Result<DecodedCommand<AnyCommand>, RestoreError> {
        let DecodedCommand { command, recoded } = decode_command::<S::Command>(command)?;
        Ok(DecodedCommand { command: Box::new(command), recoded })
    }

    fn apply(&mut self, at: Applied, command: AnyCommand) -> Bytes {
        let command = command.downcast().expect("a node has only one type of state machine");
        apply_decoded(self, at, *command)
    }

    fn upgrade(&mut self, at: Applied, version: u32) -> Bytes {
        RawStateMachine::apply(self, at, &finalization(version))
    }

    fn recode_state(&self, stored: &[u8]) -> Result<Bytes, RestoreError> {
        recode_state(self, stored)
    }

    fn encode_checked(&self) -> Result<Bytes, RestoreError> {
        encode_state_and_read_back(self)
    }

    fn decode(&self, state: &[u8]) -> Result<Arc<dyn Erased>, RestoreError> {
        Ok(Arc::new(decode_state::<S>(state)?))
    }

    fn digest(&self) -> u64 {
        RawStateMachine::digest(self)
    }
}
