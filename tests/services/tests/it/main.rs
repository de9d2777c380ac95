//! Simulates services for tokio, with and without bugs.
#![allow(clippy::print_stdout, reason = "the examples print, and a failed test shows its runs")]

// The example `shop` imports `quorate_kubernetes::KubernetesLocks`; see the module `shop`.
extern crate self as quorate_kubernetes;

mod abandoned_requests;
mod cancellation;
mod deployments;
mod drain;
mod examples;
mod expiry;
mod failed_stop;
mod failing_checks;
mod failover;
mod init;
mod jobs;
mod jobs_for;
mod lagging_node;
mod lock_countdown;
mod locks;
mod memory_limit;
mod merged;
mod node;
mod outside_failover;
mod own_links;
mod primary_lease;
mod recipes;
mod reconfigure;
mod returning_master;
mod runner;
mod service_work;
mod shop;
mod sources;
mod state;
mod support;
mod test_kit;
mod verdict;
mod wrapped_links;
mod zones;

#[path = "../../../../crates/quorate-core/tests/support/faulty_store.rs"]
mod faulty_store;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use quorate_sim::service::Outside;
use quorate_sim::{FaultKind, Found, Plan, service};
use shop::KubernetesLocks;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

/// Pays salaries. It can tell whether a payment was made before.
#[derive(Debug, Default)]
struct Bank {
    payments: Vec<&'static str>,
}

impl Bank {
    fn pay(&mut self, month: &'static str) {
        self.payments.push(month);
    }

    fn pay_once(&mut self, month: &'static str) {
        if !self.payments.contains(&month) {
            self.pay(month);
        }
    }
}

/// The text of a violation, without the state that follows it.
fn broken(found: &Found<()>) -> &str {
    &found.small.violation.invariant
}

fn faults(found: &Found<()>) -> Vec<FaultKind> {
    found.small.plan.faults.iter().map(|planned| planned.fault.kind()).collect()
}

#[test]
fn a_payment_without_a_record_is_made_again_after_a_restart() {
    let hunt = service(1, Bank::default, |me| async move {
        me.outside().call(|bank| bank.pay("march")).await;
    })
    .always("one salary a month", |bank| bank.payments.len() <= 1)
    .seeds(0..1_000);
    let found = hunt.found.as_ref().expect("some seed crashes the process after the payment");
    assert_eq!(broken(found), "one salary a month");
    // The process is stopped, and starts again.
    assert_eq!(faults(found), [FaultKind::Restart]);
    let text = hunt.to_string();
    for part in ["one salary a month", "n0 starts, life 2", "tests/it/main.rs", "march"] {
        assert!(text.contains(part), "`{part}` is missing: {text}");
    }
}

#[test]
fn a_stored_plan_repeats_its_failure_until_the_service_is_mended() {
    let payroll = |pay: fn(&mut Bank, &'static str)| {
        service(1, Bank::default, move |me| async move {
            me.outside().call(move |bank| pay(bank, "march")).await;
        })
        .always("one salary a month", |bank| bank.payments.len() <= 1)
    };
    let found = payroll(Bank::pay).seeds(0..1_000).found.expect("some seed restarts the process");
    let text = found.small.plan.to_toml().expect("a plan is TOML");
    let stored = || Plan::from_toml(&text).expect("the plan is whole");
    let again = payroll(Bank::pay).plan(stored()).found.expect("the plan fails again");
    assert_eq!(broken(&again), "one salary a month");
    assert!(payroll(Bank::pay_once).plan(stored()).found.is_none());
}

#[test]
fn a_plan_that_passes_has_a_timeline() {
    let plan = Plan::from_toml(
        r#"seed = 1
        nodes = 1
        calm_at = "3s"
        faults = [{ at = "1s", fault = "pause", target = "n0", lasting = "200ms" }]"#,
    );
    let pay = |me: service::Me<Bank>| async move {
        me.outside().call(|bank| bank.pay_once("march")).await;
    };
    let page = service(1, Bank::default, pay).timeline(&plan.expect("a plan"));
    assert!(page.contains("paused for 200 ms") && page.contains("march"), "{page}");
}

#[test]
fn a_crash_between_a_payment_and_its_record_is_found() {
    let hunt = service(1, Bank::default, |me| async move {
        let bank = me.outside();
        if !bank.call(|bank| bank.payments.contains(&"recorded")).await {
            bank.call(|bank| bank.pay("march")).await;
            bank.call(|bank| bank.pay("recorded")).await;
        }
    })
    .always("one salary a month", |bank| bank.payments.len() <= 2)
    .seeds(0..1_000);
    let found = hunt.found.expect("some seed crashes the process between the calls");
    assert_eq!(faults(&found), [FaultKind::CrashAtPoint]);
}

#[test]
fn a_payment_with_a_record_at_the_bank_is_made_once() {
    let hunt = service(3, Bank::default, |me| async move {
        me.outside().call(|bank| bank.pay_once("march")).await;
    })
    .always("one salary a month", |bank| bank.payments.len() <= 1)
    .finally("everybody is paid", |bank| bank.payments == ["march"])
    .seeds(0..300);
    assert!(hunt.found.is_none(), "{hunt}");
    assert_eq!(hunt.runs, 300);
    for kind in [FaultKind::Crash, FaultKind::Pause, FaultKind::Delay] {
        assert!(hunt.tally.faults.of(kind) > 0, "no {}", kind.name());
    }
}

/// Gives out a lock for two seconds at a time, and accepts writes.
#[derive(Debug, Default)]
struct Store {
    /// The number of the last owner, and the end of its lock.
    token: u64,
    until: Option<Instant>,
    last_writer: u64,
    late_writes: u32,
}

const LEASE: Duration = Duration::from_secs(2);

impl Store {
    fn lock(&mut self) -> Option<u64> {
        let now = Instant::now();
        if self.until.is_some_and(|until| now < until) {
            return None;
        }
        self.until = Some(now + LEASE);
        self.token += 1;
        Some(self.token)
    }

    fn write(&mut self, token: u64) {
        self.late_writes += u32::from(token < self.last_writer);
        self.last_writer = self.last_writer.max(token);
    }

    fn write_fenced(&mut self, token: u64) {
        if token >= self.last_writer {
            self.write(token);
        }
    }
}

/// Writes every 200 ms while it holds the lock, by its own clock.
async fn writer(store: Outside<Store>, write: fn(&mut Store, u64)) {
    loop {
        let asked_at = Instant::now();
        if let Some(token) = store.call(Store::lock).await {
            while asked_at.elapsed() < LEASE {
                store.call(move |store| write(store, token)).await;
                sleep(Duration::from_millis(200)).await;
            }
        }
        sleep(Duration::from_millis(300)).await;
    }
}

#[test]
#[ignore = "slow"]
fn a_write_that_arrives_after_its_lock_ended_needs_a_fence() {
    let hunt = |write: fn(&mut Store, u64)| {
        service(3, Store::default, move |me| writer(me.outside(), write))
            .always("only the last owner writes", |store| store.late_writes == 0)
            .finally("somebody writes", |store| store.last_writer > 0)
            .seeds(0..200)
    };
    let found = hunt(Store::write).found.expect("some write is late");
    assert_eq!(broken(&found), "only the last owner writes");
    let fenced = hunt(Store::write_fenced);
    assert!(fenced.found.is_none(), "{fenced}");
}

#[test]
fn a_condition_that_never_becomes_true_is_reported() {
    // Only the first process works, and no other process replaces it after a permanent crash.
    let hunt = service(3, Bank::default, |me| async move {
        while me.index() == 0 {
            me.outside().call(|bank| bank.pay_once("march")).await;
            sleep(Duration::from_secs(40)).await;
            me.outside().call(|bank| bank.pay_once("april")).await;
        }
    });
    let hunt = hunt.finally("april is paid", |bank| bank.payments.contains(&"april")).seeds(0..50);
    let violation = hunt.found.expect("the first process is down permanently").small.violation;
    assert_eq!(violation.invariant, "april is paid");
    assert!(violation.message.contains(r#"["march"]"#), "{violation}");
}

#[test]
fn a_seed_always_makes_the_same_run() {
    let hunt = || {
        service(3, Bank::default, |me| async move {
            for _ in 0..20 {
                me.outside().call(|bank| bank.pay("march")).await;
                sleep(Duration::from_millis(700)).await;
            }
        })
        .always("less than 50 salaries", |bank| bank.payments.len() < 50)
        .seeds(0..100)
    };
    let first = hunt();
    assert!(first.found.is_some(), "{first}");
    assert_eq!(first, hunt());
}

#[test]
fn a_call_takes_effect_although_nobody_waits_for_its_answer() {
    let hunt = service(1, Bank::default, |me| async move {
        tokio::select! {
            biased;
            () = me.outside().call(|bank| bank.pay_once("march")) => panic!("no answer is so fast"),
            () = yield_now() => {}
        }
    })
    .finally("everybody is paid", |bank| bank.payments == ["march"])
    .seeds(0..20);
    assert!(hunt.found.is_none(), "{hunt}");
}

/// Counts the starts of a process, and the calls that arrive after a later start.
#[derive(Debug, Default)]
struct Visits {
    starts: u32,
    late: u32,
}

#[test]
fn a_call_takes_effect_although_its_process_has_crashed() {
    let hunt = service(1, Visits::default, |me| async move {
        let outside = me.outside();
        let start = outside.call(|visits| {
            visits.starts += 1;
            visits.starts
        });
        let start = start.await;
        loop {
            outside.call(move |visits| visits.late += u32::from(start < visits.starts)).await;
            sleep(Duration::from_millis(100)).await;
        }
    });
    let hunt = hunt.always("no call is late", |visits| visits.late == 0).seeds(0..1_000);
    let found = hunt.found.expect("some process crashes while its call is on its way");
    assert_eq!(broken(&found), "no call is late");
}

#[test]
fn a_timeout_passes_while_a_call_is_on_its_way() {
    let hunt = service(1, Bank::default, |me| async move {
        let limit = Duration::from_millis(50);
        while timeout(limit, me.outside().call(|bank| bank.pay("march"))).await.is_ok() {
            sleep(Duration::from_millis(500)).await;
        }
        me.outside().call(|bank| bank.pay("late")).await;
    });
    let hunt = hunt.always("no timeout", |bank| !bank.payments.contains(&"late")).seeds(0..1_000);
    let found = hunt.found.expect("some answer takes longer");
    assert_eq!(faults(&found).len(), 1);
}

#[test]
fn a_service_that_returns_an_error_starts_again() {
    let hunt = service(1, Bank::default, |me| async move {
        let payments = me.outside().call(|bank| {
            bank.pay("march");
            bank.payments.len()
        });
        if payments.await < 3 { Err("try again") } else { Ok(()) }
    })
    .finally("three attempts", |bank| bank.payments.len() >= 3)
    .seeds(0..20);
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn a_panic_is_reported_with_its_message() {
    let hunt = service(2, Bank::default, |me| async move {
        let payments = me.outside().call(|bank| {
            bank.pay("march");
            bank.payments.len()
        });
        assert!(payments.await < 3, "too many payments");
    });
    let found = hunt.seeds(0..200).found.expect("some process starts again");
    assert_eq!(found.small.violation.to_string(), "panic: too many payments");
}

#[test]
fn a_loop_that_never_waits_is_reported() {
    // The simulator cannot stop the loop, which would take a core from all later tests.
    static IS_REPORTED: AtomicBool = AtomicBool::new(false);
    let hunt = service(2, Bank::default, move |me| async move {
        while me.index() == 1 && !IS_REPORTED.load(Ordering::Relaxed) {}
    });
    let found = hunt.seeds(7..9).found;
    IS_REPORTED.store(true, Ordering::Relaxed);
    let found = found.expect("the second process never waits");
    assert_eq!(found.whole.seed, 7);
    let text = found.small.violation.to_string();
    assert!(text.starts_with("endless loop: n1 runs without ever waiting"), "{text}");
}

#[test]
fn a_service_that_depends_on_chance_is_reported() {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let hunt = service(1, Bank::default, |me| async move {
        sleep(Duration::from_millis(RUNS.fetch_add(1, Ordering::Relaxed))).await;
        me.outside().call(|bank| bank.pay("march")).await;
    });
    let hunt = hunt.always("nobody is paid", |bank| bank.payments.is_empty()).seeds(0..1);
    let text = hunt.found.expect("the first run pays").small.violation.to_string();
    assert!(text.contains("runs differently each time"), "{text}");
    assert!(text.contains("HashMap"), "{text}");
}

#[test]
fn a_service_that_starts_a_thread_is_reported() {
    let hunt = service(1, Bank::default, |_| async {
        tokio::task::spawn_blocking(|| {}).await.expect("the thread does not panic");
    });
    let found = hunt.seeds(0..1_000).found.expect("a thread starts");
    assert_eq!(broken(&found), "no threads");
}

#[test]
fn a_failure_is_minimised_with_the_runs_that_the_test_allows() {
    let runs = |limit| {
        let pay = |me: service::Me<Bank>| async move {
            me.outside().call(|bank| bank.pay("march")).await;
        };
        let hunt =
            service(1, Bank::default, pay).always("one salary", |bank| bank.payments.len() <= 1);
        hunt.minimise_runs(limit)
            .seeds(0..1_000)
            .found
            .expect("some seed restarts the process")
            .small
            .runs
    };
    assert!(runs(0) <= 1 && runs(1_000) > 3, "{} and {}", runs(0), runs(1_000));
}
