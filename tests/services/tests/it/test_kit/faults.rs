//! The faults that the manual promises really happen.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::Config;
use quorate::config::ReplicationMode;
use quorate::state::ConsistencyLevel;
use quorate_core::{choose_mutant, since_1970};
use quorate_sim::service::Me;
use quorate_sim::{FaultKind, Hunt, service};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
struct Counter {
    acknowledged: u64,
    is_lost: bool,
    has_counted: bool,
}

/// Every process counts up, and checks that it sees all that was acknowledged before.
fn count(processes: u8, durability: &'static str, seeds: u64) -> Hunt<()> {
    let process = move |me: Me<Counter>| async move {
        let config = Config::builder().enable_state().flag("replication.durability", durability);
        let node = me.node(config.build()?).await?;
        let counters = node.state().collection::<u64>("");
        loop {
            let before = me.outside().call(|counter| counter.acknowledged).await;
            if let Ok(count) = counters.update_or_default("count", |count| *count += 1).await {
                me.outside().tell(move |counter| {
                    counter.has_counted = true;
                    counter.is_lost |= count <= before;
                    counter.acknowledged = counter.acknowledged.max(count);
                });
            }
            sleep(PAUSE).await;
        }
        #[expect(unreachable_code, reason = "it names the type of the errors")]
        anyhow::Ok(())
    };
    service(processes, Counter::default, process)
        .always("no write is lost", |counter| !counter.is_lost)
        .after_faults(|counter| counter.has_counted = false)
        .finally("it counts again", |counter| counter.has_counted)
        .minimise_runs(0)
        .seeds(0..seeds)
}

#[test]
fn power_failures_lose_and_tear_writes_and_only_a_sync_protects_them() {
    let synced = count(1, "fsync", 60);
    let struck = |kind| synced.tally.faults.of(kind) > 0;
    assert!(
        synced.found.is_none() && struck(FaultKind::Unsynced) && struck(FaultKind::Torn),
        "{synced}"
    );
    choose_mutant(Some("ack-before-fsync"));
    let unsynced = count(1, "fsync", 100);
    choose_mutant(None);
    assert!(unsynced.found.is_some(), "{unsynced}");
}

/// The nodes notice that they have lost writes, and stop serving until an operator recovers the cluster.
#[test]
fn a_service_that_trusts_memory_fails() {
    let hunt = count(3, "memory", 100);
    let found = hunt.found.as_ref().expect("a majority loses power");
    assert_eq!(found.small.violation.invariant, "it counts again", "{hunt}");
    let lost_power = |node: &&str| {
        let line = format!("{node} logs: the machine lost power while");
        found.trace.iter().any(|event| event.to_string().contains(&line))
    };
    assert!(["n0", "n1", "n2"].into_iter().filter(lost_power).count() >= 2, "{hunt}");
    assert!(count(3, "fsync", hunt.runs).found.is_none());
}

#[test]
fn wall_clocks_start_wrong_and_go_back() {
    let simulation = || {
        service(1, <(u64, bool)>::default, |me| async move {
            loop {
                let now = since_1970().as_secs();
                me.outside().tell(move |(last, went_back)| {
                    *went_back |= now < std::mem::replace(last, now);
                });
                sleep(PAUSE).await;
            }
        })
        .always("time moves on", |(_, went_back)| !went_back)
    };
    let wrong = simulation().seeds(0..100).to_string();
    assert!(wrong.contains("the wall clock of n0 is now off by"), "{wrong}");
    assert!(simulation().with_correct_clocks().seeds(0..100).found.is_none());
}

#[test]
fn multi_master_data_converges_and_health_checks_are_deterministic() {
    let process = |me: Me<BTreeMap<usize, i64>>| async move {
        let config = Config::builder()
            .enable_state()
            .replication(ReplicationMode::MultiMaster, ConsistencyLevel::Eventual);
        let node = me.node(config.build()?).await?;
        let outside = me.outside();
        node.health().add(quorate::health::Check::from_fn(
            "database",
            quorate::health::ComponentType::Database,
            move || {
                let called = outside.call(|_| ());
                async {
                    called.await;
                    Ok::<_, String>(())
                }
            },
        ));
        let merged = node.merged().expect("it is enabled");
        let index = me.index();
        // A new master accepts writes only once it has reached another one.
        while merged.add("starts", 1).await.is_err() {
            sleep(PAUSE).await;
        }
        loop {
            let starts = merged.count("starts");
            me.outside().tell(move |counts| _ = counts.insert(index, starts));
            sleep(5 * PAUSE).await;
        }
        #[expect(unreachable_code, reason = "it names the type of the errors")]
        anyhow::Ok(())
    };
    let hunt = || {
        let agree = |counts: &BTreeMap<usize, i64>| {
            counts.len() == 3 && counts.values().all(|count| *count == counts[&0] && *count >= 3)
        };
        service(3, BTreeMap::new, process)
            .all_processes_return()
            .finally("all agree", agree)
            .seeds(0..6)
    };
    let first = hunt();
    assert!(first.found.is_none(), "{first}");
    assert_eq!(first, hunt());
}

#[test]
fn a_process_reaches_its_own_port_and_no_other() {
    let hunt = service(1, bool::default, |me| async move {
        let listener = me.listen(80)?;
        assert!(
            me.listen(80).is_err()
                && me.connect(0, 81).await.is_err()
                && me.connect(1, 80).await.is_err()
        );
        me.connect(0, 80).await?.write_all(b"hello").await?;
        let mut text = String::new();
        listener.accept().await.0.read_to_string(&mut text).await?;
        me.outside().call(move |is_greeted| *is_greeted = text == "hello").await;
        anyhow::Ok(())
    });
    let hunt = hunt.finally("it is greeted", |is_greeted| *is_greeted).seeds(0..5);
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn a_graceful_restart_sends_the_process_a_signal() {
    let hunt = service(1, bool::default, |me| async move {
        me.terminated().await;
        me.outside().tell(|is_signalled| *is_signalled = true);
    });
    let found = hunt.always("no signal", |is_signalled| !is_signalled).seeds(0..50).found;
    let small = found.expect("some seed restarts the process").small;
    assert_eq!(small.violation.invariant, "no signal");
    let faults = small.plan.faults;
    assert_eq!(faults.iter().map(|it| it.fault.kind()).collect::<Vec<_>>(), [FaultKind::Restart]);
}

/// tokio wakes the receivers of a `watch` channel in a random order.
#[test]
fn tasks_that_wait_for_the_same_connection_or_stop_continue_in_a_repeatable_order() {
    let process = |me: Me<Vec<u8>>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let client = quorate_client::Client::connect(me.seeds()).await?;
        for task in 0..8 {
            let client = client.clone();
            let stopping = node.stopping();
            let outside = me.outside();
            tokio::spawn(async move {
                let read = async {
                    loop {
                        let _ = client.get("key").await;
                        outside.tell(move |order| order.push(task));
                        sleep(5 * PAUSE).await;
                    }
                };
                tokio::select! { biased; () = stopping => {}, () = read => {} }
                outside.tell(move |order| order.push(task));
            });
        }
        anyhow::Ok(node.state().runner().run_until_signal().await?)
    };
    let orders = || {
        let (sender, orders) = std::sync::mpsc::channel();
        let record = move |order: &Vec<u8>| sender.send(order.clone()).map_err(|it| it.to_string());
        let hunt = service(3, Vec::new, process).at_end("it is recorded", record).seeds(0..8);
        assert!(hunt.found.is_none(), "{hunt}");
        orders.try_iter().collect::<Vec<_>>()
    };
    assert!(orders() == orders());
}
