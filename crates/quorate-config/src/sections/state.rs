//! The sections `[state]` and `[state_machine]`: the shared state and the program's own state machine.

use serde::{Deserialize, Serialize};

/// The shared state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StateConfig {
    /// Enable the shared state, and with it the cluster.
    pub enabled: bool,
}

/// The program's own state machine. See [`state-machine.md`](REPOSITORY/blob/HEAD/docs/guides/state-machine.md).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct StateMachineConfig {
    /// The names of stored fields that this program may drop. It refuses data with any other field that it doesn't know.
    pub drop_fields: Vec<String>,
}
