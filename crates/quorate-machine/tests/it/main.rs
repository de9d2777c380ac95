//! Tests that drive a [`NodeMachine`](quorate_machine::NodeMachine) by hand.

mod bad_days;
mod cluster;
mod divergence;
mod golden;
mod invariants;
mod large_states;
mod own_state_machine;
mod requests;
mod scenarios;
mod seeded_bugs;
mod slow_apply;
mod slow_disks;
mod stock;
mod streamed_states;
mod sync_policy;
mod test_node;
mod three_nodes;
