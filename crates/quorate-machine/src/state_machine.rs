//! The state machine of the program, which a node replicates beside the key-value store.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::{Applied, RestoreError};
use quorate_dist_state::{Limits, OtherStateMachine, StateMachineOp};
use quorate_raft::{StateMachine, decode, encode};

/// A [`StateMachine`] with its name, for [`NodeMachine::with_state_machine`](crate::NodeMachine) and the
/// offline tools.
#[derive(Clone)]
pub struct NamedStateMachine {
    name: Arc<str>,
    /// Shared with the images of the state. A command copies the state while an image is in use.
    state: Arc<dyn Erased>,
}

impl NamedStateMachine {
    /// The longest name, in bytes.
    pub const NAME_MAX: usize = 64;

    /// The state machine `name`. The state counts only until a cluster has begun the state machine: then
    /// the state in the cluster does.
    pub fn new(name: impl AsRef<str>, state: impl StateMachine) -> Self {
        Self { name: name.as_ref().into(), state: Arc::new(state) }
    }

    /// Checks the name and the first state.
    ///
    /// # Errors
    ///
    /// The text of the error.
    #[doc(hidden)]
    pub fn check_start(&self) -> Result<(), String> {
        if self.name.is_empty() || self.name.len() > Self::NAME_MAX {
            return Err(format!(
                "the name of a state machine has 1 to {} bytes, not {}",
                Self::NAME_MAX,
                self.name.len()
            ));
        }
        let state = self.encode().map_err(|error| {
            format!("the initial state of `{}` cannot be encoded: {error}", self.name)
        })?;
        let max = Limits::default().value_bytes_max;
        if state.len() as u64 > max {
            return Err(format!(
                "the initial state of `{}` has {} bytes, and the limit is {max}: begin with a small one \
                 and fill it with commands",
                self.name,
                state.len()
            ));
        }
        Ok(())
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

    /// Checks that this program can read `op`.
    pub(crate) fn check(&self, op: &StateMachineOp) -> Result<(), RestoreError> {
        let checked = match op {
            StateMachineOp::Begin { state, .. } => self.state.decode(state).map(drop),
            StateMachineOp::Apply { command, .. } => self.state.check(command),
        };
        checked.map_err(|error| self.is_older(&error))
    }

    fn is_older(&self, error: &RestoreError) -> RestoreError {
        RestoreError(format!(
            "this program cannot read the data of its state machine `{}`: start the version that wrote it, or \
             a newer one ({})",
            self.name, error.0
        ))
    }

    /// Runs a command that [`check`](Self::check) accepts.
    pub(crate) fn run(&mut self, at: Applied, op: &StateMachineOp) -> Bytes {
        match op {
            StateMachineOp::Begin { state, .. } => {
                self.state = self.state.decode(state).expect("the state was checked before");
                Bytes::new()
            }
            StateMachineOp::Apply { command, .. } => {
                if Arc::get_mut(&mut self.state).is_none() {
                    self.state = self.state.copy();
                }
                let state = Arc::get_mut(&mut self.state).expect("a new copy is not shared");
                state.apply(at, command)
            }
        }
    }

    /// Encodes the state. O(state).
    pub(crate) fn encode(&self) -> Result<Bytes, RestoreError> {
        self.state.encode()
    }

    /// The state machine with another state, which [`encode`](Self::encode) has encoded.
    pub(crate) fn restored(&self, state: &[u8]) -> Result<Self, RestoreError> {
        let state = self.state.decode(state).map_err(|error| self.is_older(&error))?;
        Ok(Self { name: Arc::clone(&self.name), state })
    }

    pub(crate) fn digest(&self) -> u64 {
        self.state.digest()
    }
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
    fn check(&self, command: &[u8]) -> Result<(), RestoreError>;
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes;
    fn encode(&self) -> Result<Bytes, RestoreError>;
    fn decode(&self, state: &[u8]) -> Result<Arc<dyn Erased>, RestoreError>;
    fn digest(&self) -> u64;
}

impl<S: StateMachine> Erased for S {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn copy(&self) -> Arc<dyn Erased> {
        Arc::new(self.clone())
    }

    fn check(&self, command: &[u8]) -> Result<(), RestoreError> {
        decode::<S::Command>(command).map(drop)
    }

    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes {
        let command = decode(command).expect("the command was checked before");
        let reply = StateMachine::apply(self, at, command);
        // The caller cannot read an empty answer, and reports that.
        encode(&reply).unwrap_or_default()
    }

    fn encode(&self) -> Result<Bytes, RestoreError> {
        encode(self)
    }

    fn decode(&self, state: &[u8]) -> Result<Arc<dyn Erased>, RestoreError> {
        Ok(Arc::new(decode::<S>(state)?))
    }

    fn digest(&self) -> u64 {
        StateMachine::digest(self)
    }
}
