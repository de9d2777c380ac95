//! Drives the [`NodeMachine`](quorate_machine::NodeMachine): starts it, feeds it inputs, carries out its effects, and stops it.

pub(crate) mod builder;
mod disk_id;
mod disk_lease;
mod dns_lookups;
mod effects;
mod event_loop;
mod known_peers;
mod load_progress;
mod long_counts;
mod lost_writes;
mod named_master;
mod peer_discovery;
mod power_loss;
mod snapshots;
pub(crate) mod start;
mod start_error;
mod state_machine;
mod state_work;
mod transport_events;

pub use self::builder::NodeBuilder;
pub use self::disk_lease::DiskLease;
pub use self::load_progress::LoadProgress;
pub use self::start_error::StartError;
