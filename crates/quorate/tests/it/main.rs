//! Tests of the facade. Most of them drive a [`NodeMachine`](quorate::NodeMachine) by hand.
#[cfg(feature = "tokio")]
mod backup;
mod bad_days;
mod bootstrap;
mod divergence;
#[cfg(feature = "tokio")]
mod failover;
mod follower_reads;
mod format;
mod golden;
#[cfg(feature = "health")]
mod health;
mod invariants;
mod large_states;
mod levels;
mod locks;
mod members;
#[cfg(feature = "tokio")]
mod offline;
#[cfg(feature = "tokio")]
mod one_node_down;
mod own_state_machine;
#[cfg(feature = "tokio")]
mod released;
mod rollback_check;
mod rolled_back;
#[cfg(feature = "tokio")]
mod running;
mod scenarios;
mod sessions;
mod slow_disks;
#[cfg(feature = "tokio")]
mod state_machine_calls;
mod sync_policy;
mod test_node;
mod two_nodes;
mod watches;
mod witness;
