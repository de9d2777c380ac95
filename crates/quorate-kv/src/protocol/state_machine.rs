//! The state machine of the user's program: commands for it are in the same log as those of the store.
//!
//! The store does not have its state. It records the name of the state machine, passes commands on, and stores the
//! responses for retries like all others.

use bytes::Bytes;
use quorate_core::Applied;
use serde::{Deserialize, Serialize};

use crate::digest::Digest;

/// A command for the state machine of the program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateMachineOp {
    /// Begins the state machine, so that all replicas have the same first state. Has no effect if the
    /// cluster has a state machine already.
    Begin {
        /// The name of the state machine.
        name: String,
        /// Its first state, encoded.
        state: Bytes,
    },
    /// Applies a command.
    Apply {
        /// The name of the state machine.
        name: String,
        /// The command, encoded.
        command: Bytes,
    },
}

impl StateMachineOp {
    /// The name of the state machine.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Begin { name, .. } | Self::Apply { name, .. } => name,
        }
    }

    /// The encoded state or command.
    pub(crate) const fn content(&self) -> &Bytes {
        match self {
            Self::Begin { state: content, .. } | Self::Apply { command: content, .. } => content,
        }
    }

    pub(crate) fn digest(&self, digest: Digest) -> Digest {
        let digest = match self {
            Self::Begin { .. } => digest.word(1),
            Self::Apply { .. } => digest.word(2),
        };
        digest.bytes(self.name().as_bytes()).bytes(self.content())
    }
}

/// Runs the state machine of the program: begins it, or applies a command and returns the response.
pub type RunStateMachine<'a> = &'a mut dyn FnMut(Applied, &StateMachineOp) -> Bytes;

/// The state machine of a cluster, without its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateMachineRecord {
    name: String,
    /// A digest of the first state, and of all commands and responses.
    history: u64,
}

impl StateMachineRecord {
    /// The state machine that `op` begins.
    pub(crate) fn begun_by(op: &StateMachineOp) -> Self {
        let history = op.digest(Digest::new("state machine")).finish();
        Self { name: op.name().to_owned(), history }
    }

    /// The name of the state machine.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds a command and its response.
    pub(crate) fn applied(&mut self, op: &StateMachineOp, answer: &[u8]) {
        let digest = Digest::new("state machine").word(self.history);
        self.history = op.digest(digest).bytes(answer).finish();
    }

    pub(crate) fn digest(&self, digest: Digest) -> Digest {
        digest.bytes(self.name.as_bytes()).word(self.history)
    }
}
