//! What clients see while the primary moves: with the example `rolling_update`, and behind a load balancer.

use std::time::Duration;

use quorate_tests::balanced::{BalancedService, Outage, SERVE_WEB, Setup};
use quorate_tests::{OrderService, SERVE_ORDERS, say};

#[path = "support/harness.rs"]
mod harness;

#[path = "../../examples/examples/rolling_update.rs"]
mod service;

#[path = "support/web_service.rs"]
mod web_service;

const CLIENTS: usize = 4;

fn main() {
    if std::env::args().any(|argument| argument == SERVE_ORDERS) {
        service::main().expect("the service stops in order");
    } else if std::env::args().any(|argument| argument == SERVE_WEB) {
        web_service::main().expect("the service stops in order");
    } else {
        harness::run_tests!(
            clients_see_no_error_while_both_machines_are_updated,
            haproxy_follows_an_embedded_service,
            haproxy_follows_a_service_beside_quorated,
            haproxy_follows_a_supervised_command
        );
    }
}

fn clients_see_no_error_while_both_machines_are_updated() {
    let program = std::env::current_exe().expect("this program has a path");
    // Long timeouts, so that a slow machine does not move the role.
    let mut service = OrderService::start(program, "wan").expect("the service starts");
    let orders = service.order(CLIENTS);
    let first = service.wait_ready().expect("there is a primary");

    update(&mut service, 1 - first);
    assert_eq!(service.switch_over().expect("the role moves"), 1 - first);
    update(&mut service, first);
    assert_eq!(service.switch_over().expect("the role returns"), first);

    assert!(orders.dropped() <= 2 * CLIENTS, "{} in two exits", orders.dropped());
    let longest = orders.longest_wait();
    let (taken, errors) = orders.finish();
    say(&format!("{taken} orders taken; the longest wait was {longest:?}"));
    assert!(errors.is_empty(), "{errors:#?}");
    assert!(taken > 0);
}

/// Stops the process as an operator does, and starts it again.
fn update(service: &mut OrderService, process: usize) {
    let old = service.process(process);
    old.signal("TERM").expect("it runs");
    let status = old.wait_exit(Duration::from_secs(60)).expect("the process exits");
    assert!(status.success(), "{}", old.log());
    service.start_process(process).expect("the process starts");
    service.wait_ready().expect("the process is ready again");
}

fn haproxy_follows_an_embedded_service() {
    update_and_harm(Setup::Embedded);
}

fn haproxy_follows_a_service_beside_quorated() {
    update_and_harm(Setup::Beside);
}

fn haproxy_follows_a_supervised_command() {
    update_and_harm(Setup::Command);
}

/// The short form of `cargo xtask bench failover`. The lease is long, so that a slow machine does not move the role.
fn update_and_harm(setup: Setup) {
    let Some(mut service) = BalancedService::start(setup, "failure_threshold = 10") else { return };
    let (requests, errors) = service.update(CLIENTS);
    assert!(errors.is_empty(), "of {requests} requests: {errors:#?}");
    for outage in [Outage::MachineDies, Outage::ServiceDies, Outage::ServiceHangs] {
        let time = service.suffer(outage, CLIENTS, Duration::from_secs(1), Duration::ZERO);
        say(&format!("{setup:?}, {outage:?}: the other machine served after {time:?}"));
    }
}
