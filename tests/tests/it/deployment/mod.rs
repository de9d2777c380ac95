//! The topologies, manifests and monitoring files that operators copy.

pub(crate) mod arbiter;
pub(crate) mod configurations;
pub(crate) mod containers;
pub(crate) mod ephemeral;
pub(crate) mod monitoring;
#[cfg(target_os = "linux")]
mod new_nodes;
pub(crate) mod platforms;
