//! Routes for application data: keys, transactions, watches, sessions, locks, jobs, multi-master data, and backups
//! of the shared state.

pub(crate) mod backup;
mod execute;
pub(crate) mod jobs;
pub(crate) mod kv;
pub(crate) mod locks;
pub(crate) mod many_keys;
pub(crate) mod multi_master;
mod read_levels;
mod response_bodies;
pub(crate) mod sessions;
pub(crate) mod ttl;
pub(crate) mod txn;
pub(crate) mod watch;
