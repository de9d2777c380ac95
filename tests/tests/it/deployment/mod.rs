//! The topologies, manifests and monitoring files that operators copy.

pub(crate) mod arbiter;
pub(crate) mod configurations;
pub(crate) mod containers;
pub(crate) mod ephemeral;
pub(crate) mod monitoring;
pub(crate) mod platforms;
