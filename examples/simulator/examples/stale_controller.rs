//! One of three controllers is elected. It keeps working after it has lost its lock, alongside its successor.
//! `cargo run -p simulator-examples --example stale_controller` finds this bug, then checks the fix.
//!
//! The fix is `Lock::run`, which cancels the work when the lock is lost. Only an action that was already in flight
//! can still arrive late.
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

use quorate::Config;
use quorate_sim::service;
use quorate_sim::service::{Me, Outside, Simulation};

#[derive(Debug, Default)]
pub(crate) struct Machine {
    /// The token of the newest controller.
    newest: u64,
    /// How many actions of earlier controllers arrived since.
    late: u32,
}

impl Machine {
    fn act(&mut self, token: u64) {
        if token > self.newest {
            self.newest = token;
            self.late = 0;
        }
        self.late += u32::from(token < self.newest);
    }
}

async fn controller(me: Me<Machine>, is_fixed: bool) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let state = node.state().within(Duration::from_secs(60));
    let lock = state.lock("controller", Duration::from_secs(3)).await?;
    let act = |token| act(me.outside(), token);
    if is_fixed {
        lock.run(|lock| act(lock.token().0)).await;
    } else {
        act(lock.token().0).await;
    }
    anyhow::bail!("no longer the leader") // starts again
}

async fn act(machine: Outside<Machine>, token: u64) {
    loop {
        machine.call(move |machine| machine.act(token)).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

pub(crate) fn simulation(is_fixed: bool) -> Simulation<Machine> {
    service(3, Machine::default, move |me| controller(me, is_fixed))
        .always("an earlier controller stops", |machine| machine.late <= 1)
}

#[allow(dead_code, reason = "tests use `simulation`")]
fn main() {
    println!("{}\n", simulation(false).seeds(0..1_000));
    println!("with the fix: {}", simulation(true).seeds(0..100));
}
