//! The traits through which quorate coordinates with other systems: lock services and the lease of a lock holder,
//! external nomination of the leader, and peer discovery.

pub(crate) mod guard_status;
pub(crate) mod job_problem;
pub(crate) mod lock_lease;
pub(crate) mod lock_service;
pub(crate) mod master_source;
pub(crate) mod peer_source;
