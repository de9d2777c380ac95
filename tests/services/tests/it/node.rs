//! Services with a node of quorate in each process.

use std::time::Duration;

use quorate::state::Applied;
use quorate::{Config, StateMachine};
use quorate_sim::service;
use quorate_sim::service::{Me, Simulation};
use quorate_testnet::seeds;
use serde::{Deserialize, Serialize};

#[path = "../../../../examples/simulator/examples/address_given_twice.rs"]
mod address_given_twice;
#[path = "../../../../examples/simulator/examples/job_run_twice.rs"]
mod job_run_twice;
#[path = "../../../../examples/simulator/examples/late_payment.rs"]
mod late_payment;
#[path = "../../../../examples/simulator/examples/stale_controller.rs"]
mod stale_controller;

fn assert_bug_is_found<S: std::fmt::Debug + 'static>(simulation: impl Fn(bool) -> Simulation<S>) {
    let found = simulation(false).minimise_runs(10).seeds(0..1_000);
    assert!(found.found.is_some(), "{found}");
    println!("{found}");
}

fn assert_fix_holds<S: std::fmt::Debug + 'static>(simulation: impl Fn(bool) -> Simulation<S>) {
    let held = simulation(true).seeds(seeds(25));
    assert!(held.found.is_none(), "{held}");
}

#[test]
#[ignore = "slow"]
fn an_address_that_was_given_twice_is_found() {
    assert_bug_is_found(address_given_twice::simulation);
}

#[test]
fn the_fix_of_address_given_twice_holds() {
    assert_fix_holds(address_given_twice::simulation);
}

#[test]
fn a_job_that_ran_twice_is_found() {
    assert_bug_is_found(job_run_twice::simulation);
}

#[test]
fn the_fix_of_job_run_twice_holds() {
    assert_fix_holds(job_run_twice::simulation);
}

#[test]
#[ignore = "slow"]
fn a_payment_after_the_end_of_its_lock_is_found() {
    assert_bug_is_found(late_payment::simulation);
}

#[test]
fn the_fix_of_late_payment_holds() {
    assert_fix_holds(late_payment::simulation);
}

#[test]
fn a_controller_that_goes_on_is_found() {
    assert_bug_is_found(stale_controller::simulation);
}

#[test]
fn the_fix_of_stale_controller_holds() {
    assert_fix_holds(stale_controller::simulation);
}

async fn write(me: Me<u32>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let state = node.state().within(Duration::from_secs(20));
    state.set(format!("key-{}", me.index()), "value").await?;
    me.outside().call(|written| *written += 1).await;
    node.stopped().await;
    Ok(())
}

#[test]
fn nodes_form_a_cluster_and_write() {
    let hunt = || {
        service(3, u32::default, write)
            .finally("a majority has written", |written| *written >= 2)
            .seeds(seeds(40))
    };
    let first = hunt();
    assert!(first.found.is_none(), "{first}");
    assert_eq!(first, hunt(), "equal seeds give equal runs");
}

/// A state machine of the service: each command takes one item out of the stock.
#[derive(Clone, Serialize, Deserialize)]
struct Stock(u32);

impl StateMachine for Stock {
    type Command = ();
    type Reply = bool;

    fn apply(&mut self, _: Applied, (): ()) -> bool {
        let is_sold = self.0 > 0;
        self.0 = self.0.saturating_sub(1);
        is_sold
    }
}

async fn sell(me: Me<u32>) -> anyhow::Result<()> {
    let builder = me.builder(Config::builder().enable_state().build()?);
    let node = builder.state_machine("stock", Stock(50)).start().await?;
    let stock = node.machine().within(Duration::from_secs(20));
    while stock.apply(()).await? {
        me.outside().call(|sold| *sold += 1).await;
    }
    node.stopped().await;
    Ok(())
}

#[test]
fn a_state_machine_of_the_service_sells_each_item_once() {
    let hunt = service(3, u32::default, sell)
        .always("no more is sold than there was", |sold| *sold <= 50)
        .finally("much is sold", |sold| *sold > 30)
        .seeds(seeds(40));
    assert!(hunt.found.is_none(), "{hunt}");
}
