//! Tests of running nodes.
#![cfg(feature = "tokio")]

mod backup;
mod blocked_apply;
mod common;
mod everyday;
mod failover;
mod faulty_memory;
#[cfg(feature = "health")]
mod health;
mod large_states;
mod locks;
#[cfg(feature = "cron")]
mod memory;
#[cfg(feature = "multi-master")]
mod multi_master;
mod one_node_down;
mod reads;
mod released;
mod released_4ef273a5;
#[cfg(feature = "cron")]
mod released_4ef273a5_jobs;
#[cfg(all(feature = "cron", feature = "multi-master"))]
mod released_6bb20eb6;
#[cfg(all(feature = "cron", feature = "multi-master"))]
mod released_6bb20eb6_state;
#[cfg(all(feature = "cron", feature = "multi-master"))]
mod released_a754b90f;
#[cfg(all(feature = "cron", feature = "multi-master"))]
mod released_a754b90f_spread;
mod released_ephemeral;
mod released_job_status;
mod running;
mod scopes;
mod separate_fates;
mod state_machine_calls;
mod stress;
mod unusual_commands;
mod upgrades;
mod watches;

#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
#[path = "../../../quorate-machine/tests/it/stock.rs"]
mod stock;
#[allow(dead_code, reason = "shared with the tests of `quorate-machine`, which use all of it")]
#[path = "../../../quorate-machine/tests/it/test_node.rs"]
mod test_node;
