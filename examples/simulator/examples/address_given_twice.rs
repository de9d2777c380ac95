//! Operators allocate addresses: each reads the next free address and assigns it while holding a lock. If one is
//! paused in between, its lock expires and another operator allocates the same address.
//! `cargo run -p simulator-examples --example address_given_twice` finds this bug, then checks the fix.
//!
//! The fix needs no lock: the first operator to `create` the key of an address owns it.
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

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{Config, ErrorKind, State};
use quorate_sim::service;
use quorate_sim::service::{Me, Simulation};

/// The machines, and how often each address was given out.
type Given = BTreeMap<u32, u32>;

async fn operator(me: Me<Given>, is_fixed: bool) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let state = node.state().within(Duration::from_secs(30));
    loop {
        let address = if is_fixed { reserve(&state).await? } else { next(&state).await? };
        me.outside().call(move |given| *given.entry(address).or_default() += 1).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn next(state: &State) -> anyhow::Result<u32> {
    let lease = state.lock("addresses", Duration::from_secs(2)).await?;
    let counters = state.collection::<u32>("counter/");
    let last = counters.get("last").await?.unwrap_or(0);
    counters.set("last", &(last + 1)).await?; // the lock may have expired
    lease.release().await?;
    Ok(last + 1)
}

async fn reserve(state: &State) -> anyhow::Result<u32> {
    let taken = state.collection::<bool>("address/");
    for address in 1_u32.. {
        match taken.create(&address.to_string(), &true).await {
            Ok(()) => return Ok(address),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error.into()),
        }
    }
    anyhow::bail!("all addresses are taken")
}

pub(crate) fn simulation(is_fixed: bool) -> Simulation<Given> {
    service(3, Given::new, move |me| operator(me, is_fixed))
        .always("one machine for each address", |given| given.values().all(|times| *times == 1))
}

#[allow(dead_code, reason = "tests use `simulation`")]
fn main() {
    println!("{}\n", simulation(false).seeds(0..1_000));
    println!("with the fix: {}", simulation(true).seeds(0..100));
}
