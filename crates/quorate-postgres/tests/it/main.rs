//! `quorate-postgres` with a real PostgreSQL. Skipped where it is not installed.

mod database;
mod faults;
mod fence;
mod locks;
mod migration;
mod proxy;
mod released;
mod state;
mod tls;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
