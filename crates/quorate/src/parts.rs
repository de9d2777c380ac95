//! The traits through which you can swap a part of a node, their adapters, and their conformance suites.
//! [`swapping.md`](REPOSITORY/blob/HEAD/docs/guides/swapping.md) shows how to use them.

pub use quorate_core::{
    BootClock, BoxFuture, Clock, ClusterRecord, Disk, DiskFile, DiskId, DnsPeers, FixedMaster,
    LockService, MasterNomination, MasterSource, NamedMaster, PeerSource, StoreFuture,
};
pub use quorate_dist_state::{
    ChangeSource, Lifecycle, Link, LinkWrapper, MemoryStore, TakeLock, TakenLock, check_link,
};
#[cfg(feature = "health")]
pub use quorate_health::{Checker, check_checker};
pub use quorate_kv::{
    Command, Found, KeyScan, Listed, LockInfo, Query, QueuedLock, ReadLevel, WriteResponse,
};
pub use quorate_lock::{
    LockMaster, MemoryLocks, Registry, check_lock_service, check_lock_service_pair,
    check_master_source, check_peer_source,
};
pub use quorate_storage::check_disk;
