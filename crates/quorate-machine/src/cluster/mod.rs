//! The node's part in its cluster: gossip and connections, the bootstrap, membership changes, leadership transfer, and
//! the activation of features that every member must support.
//!
//! These parts read the [replica](crate::replica) and propose entries to it. They don't track open requests,
//! but some decide the answer to one, such as a request to transfer leadership.

mod apply_lag_comparison;
pub(crate) mod autopilot;
pub(crate) mod bootstrapping;
pub(crate) mod format_activation;
pub(crate) mod gossip_tags;
pub(crate) mod leadership_transfer;
pub(crate) mod members;
pub(crate) mod peers;
pub(crate) mod placement;
pub(crate) mod state_cap;
pub(crate) mod state_machine_activation;
pub(crate) mod state_machine_compatibility;
pub(crate) mod vote_transfer;
pub(crate) mod voter_changes;
mod voter_set;
