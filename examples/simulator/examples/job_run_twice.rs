//! A common scheduler bug: three instances write a report at the same time of day, each under a lock. The second
//! gets the lock after the first has finished, and writes the report again.
//! `cargo run -p simulator-examples --example job_run_twice` finds this bug, then checks the fix.
//!
//! The fix records the day in the shared state before the work starts, which only one instance can do.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! quorate-sim = { git = "REPOSITORY", features = ["service"] }
//! tokio = { version = "1", features = ["time"] }
//! ```

use std::time::Duration;

use quorate::{Config, State};
use quorate_sim::service;
use quorate_sim::service::{Me, Outside, Simulation};

type Reports = u32;

async fn instance(me: Me<Reports>, is_fixed: bool) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    tokio::time::sleep(Duration::from_secs(5)).await; // it is six o'clock
    let state = node.state().within(Duration::from_secs(30));
    if is_fixed { fixed(state, me.outside()).await } else { write(state, me.outside()).await }
}

async fn write(state: State, reports: Outside<Reports>) -> anyhow::Result<()> {
    state.exclusively("report", |_| reports.call(|reports| *reports += 1)).await?;
    Ok(())
}

async fn fixed(state: State, reports: Outside<Reports>) -> anyhow::Result<()> {
    // If the outcome is unknown, the report may be missing, but there are never two.
    let days = state.collection::<bool>("report/");
    if days.create("2026-01-01", &true).await.is_ok() {
        reports.call(|reports| *reports += 1).await;
    }
    Ok(())
}

pub(crate) fn simulation(is_fixed: bool) -> Simulation<Reports> {
    service(3, Reports::default, move |me| instance(me, is_fixed))
        .always("one report a day", |reports| *reports <= 1)
}

#[allow(dead_code, reason = "tests use `simulation`")]
fn main() {
    println!("{}\n", simulation(false).seeds(0..1_000));
    println!("with the fix: {}", simulation(true).seeds(0..100));
}
