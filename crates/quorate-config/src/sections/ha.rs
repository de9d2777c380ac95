//! The section `[ha]`: presets and strategies, which set several other options at once.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Presets and strategies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HaConfig {
    /// A preset for a number of nodes. Each other setting overrides it.
    pub preset: Option<Preset>,
    /// Whether one node is the primary, or all nodes take writes.
    pub strategy: Option<Strategy>,
}

/// A preset for a number of nodes. Each enables the shared state and failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Preset {
    /// Two nodes with data. Automatic failover also needs a witness or an arbiter.
    SimpleFailover,
    /// Three nodes; one of them may fail.
    FullHa,
    /// Five nodes in several sites, with the timing `wan`; two of them may fail.
    Distributed,
}

impl Preset {
    /// All presets.
    pub const ALL: [Self; 3] = [Self::SimpleFailover, Self::FullHa, Self::Distributed];

    /// The name in a configuration file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::SimpleFailover => "simple_failover",
            Self::FullHa => "full_ha",
            Self::Distributed => "distributed",
        }
    }

    /// How many nodes the preset is made for.
    #[must_use]
    pub const fn nodes(self) -> u32 {
        match self {
            Self::SimpleFailover => 2,
            Self::FullHa => 3,
            Self::Distributed => 5,
        }
    }

    /// How many nodes create the cluster together. Of five nodes, two may start later.
    pub(crate) const fn min_nodes(self) -> u32 {
        match self {
            Self::SimpleFailover => 2,
            Self::FullHa | Self::Distributed => 3,
        }
    }
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Whether one node is the primary, or all nodes take writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Strategy {
    /// One node is the primary, and another one replaces it: failover with master-slave replication.
    ActivePassive,
    /// Each data node takes writes of multi-master data, and none is the primary.
    ActiveActive,
}
