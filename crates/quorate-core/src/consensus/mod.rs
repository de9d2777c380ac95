//! The building blocks of Raft that the election and the replication share: cluster configurations and joint
//! consensus, quorums, vote counting, witnesses, read leases, and the replicated state machine.

pub(crate) mod configuration;
pub(crate) mod consistency_level;
pub(crate) mod disk_loss;
pub(crate) mod log_view;
pub(crate) mod membership_change;
pub(crate) mod quorum;
pub(crate) mod read_lease;
pub(crate) mod replica_progress;
pub(crate) mod state_machine;
pub(crate) mod vote_count;
pub(crate) mod witness;
