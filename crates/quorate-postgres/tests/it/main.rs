//! `quorate-postgres` with a real PostgreSQL. Skipped where it is not installed.

mod cleanup;
mod connections;
mod cost;
mod credentials;
mod database;
mod expiry;
mod failover;
mod faults;
mod fence;
mod guards;
mod indexes;
mod key_ttl;
mod locks;
mod migration;
mod notifications;
mod privileges;
mod released;
mod schemas;
mod state;
mod task_panics;
mod tls;
mod waiters;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[path = "../../../quorate/tests/it/released_4ef273a5_jobs.rs"]
mod released_4ef273a5_jobs;
#[path = "../../../quorate/tests/it/released_6bb20eb6_state.rs"]
mod released_6bb20eb6_state;
#[path = "../../../quorate/tests/it/released_a754b90f_spread.rs"]
mod released_a754b90f_spread;
#[path = "../../../quorate/tests/it/released_job_status.rs"]
mod released_job_status;
