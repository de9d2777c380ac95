//! Tests that drive a [`NodeMachine`](quorate_machine::NodeMachine) by hand.

mod bad_days;
mod bootstrap;
mod divergence;
mod follower_reads;
mod format;
mod golden;
mod invariants;
mod large_states;
mod levels;
mod members;
mod own_state_machine;
mod rollback_check;
mod rolled_back;
mod scenarios;
mod seeded_bugs;
mod sessions;
mod slow_apply;
mod slow_disks;
mod stock;
mod sync_policy;
mod test_node;
mod two_nodes;
mod upgrades;
mod witness;
