//! A service checks under a lock whether a salary has been paid, is paused, and then pays. Meanwhile its lock has
//! expired and another instance has paid, too.
//! `cargo run -p simulator-examples --example late_payment` finds this bug, then checks the fix.
//!
//! The fix is a fencing token: the bank rejects any call whose token is lower than one it has already seen.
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
use quorate_sim::service::{Me, Simulation};

#[derive(Debug, Default)]
pub(crate) struct Bank {
    payments: u32,
    /// The highest token so far.
    token: u64,
}

impl Bank {
    /// Returns whether a call with this token is accepted.
    fn admits(&mut self, token: u64) -> bool {
        self.token = self.token.max(token);
        token == self.token
    }
}

async fn payroll(me: Me<Bank>, is_fixed: bool) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let bank = me.outside();
    let state = node.state().within(Duration::from_secs(60));
    let lock = state.lock("salaries", Duration::from_secs(3)).await?;
    let token = if is_fixed { lock.token().0 } else { 0 };
    let is_due = move |bank: &mut Bank| bank.admits(token) && bank.payments == 0;
    if bank.call(is_due).await {
        tokio::time::sleep(Duration::from_secs(1)).await; // prepares the payment
        bank.call(move |bank| bank.payments += u32::from(bank.admits(token))).await;
    }
    lock.release().await?;
    Ok(())
}

pub(crate) fn simulation(is_fixed: bool) -> Simulation<Bank> {
    service(3, Bank::default, move |me| payroll(me, is_fixed))
        .always("one salary", |bank| bank.payments <= 1)
}

#[allow(dead_code, reason = "tests use `simulation`")]
fn main() {
    println!("{}\n", simulation(false).seeds(0..1_000));
    println!("with the fix: {}", simulation(true).seeds(0..100));
}
