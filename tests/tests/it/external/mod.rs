//! Tests that need more than Rust and a basic Linux system: servers of other projects, a browser,
//! systemd, or an earlier release. `cargo xtask extended` runs them.

mod backends;
mod certificates;
mod container;
mod dashboard;
mod dead_service;
mod firewalls;
mod health;
mod jobs;
mod machines;
mod moves;
mod older;
mod programs;
mod promtool;
mod setup;
mod slow_stores;
mod store_options;
mod stores;
mod systemd;
mod walkthroughs;
mod wall_clocks;
mod watch;
mod work_contract;

#[path = "../../../../crates/quorate-core/tests/support/clocks.rs"]
mod clocks;
