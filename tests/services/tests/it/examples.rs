//! The examples of quorate, as they are, under faults.

use std::future::pending;
use std::time::Duration;

use quorate::jobs::JobState;
use quorate::{Config, Node};
use quorate_sim::service::Me;
use quorate_sim::{Hunt, service};
use quorate_testnet::seeds;
use tokio::time::sleep;

#[path = "../../../../examples/examples/nightly_job.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod nightly_job;
#[path = "../../../../examples/examples/primary.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod primary;
#[path = "../../../../examples/examples/rolling_update.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod rolling_update;
#[path = "../../../../examples/examples/tenants.rs"]
#[allow(dead_code, reason = "the test replaces `main`")]
mod tenants;

/// Whether the example has written its key, as a node sees it.
async fn wait_for(key: &str, node: Node, me: Me<bool>) {
    let state = node.state();
    while !matches!(state.get(key.to_owned()).await, Ok(Some(_))) {
        sleep(Duration::from_millis(200)).await;
    }
    me.outside().call(|is_written| *is_written = true).await;
}

/// Runs an example, and waits until it has written its key.
fn writes<R>(key: &'static str, run: impl Fn(Node) -> R + Clone + Send + 'static) -> Hunt<()>
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let process = move |me: Me<bool>| {
        let run = run.clone();
        async move {
            let node = me.node(Config::builder().enable_failover().build()?).await?;
            tokio::spawn(wait_for(key, node.clone(), me));
            run(node).await
        }
    };
    service(3, bool::default, process)
        .finally("it works", |is_written| *is_written)
        .seeds(seeds(40))
}

#[test]
fn the_job_runs() {
    let hunt = writes("report/written", nightly_job::run);
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn one_process_becomes_primary() {
    let hunt = writes("primary/works", primary::run);
    assert!(hunt.found.is_none(), "{hunt}");
}

#[tokio::test(start_paused = true)]
async fn tenants_come_and_go_on_two_instances() {
    let store = quorate::parts::MemoryStore::new();
    let [first, second, operator] = [(); 3].map(|()| store.connect());
    let tenants = operator.collection::<bool>("tenant/");
    let held = async || {
        sleep(Duration::from_secs(3)).await;
        let jobs = operator.jobs().list().await.unwrap();
        assert!(jobs.iter().all(|job| job.state == JobState::Running), "{jobs:?}");
        Vec::from_iter(jobs.into_iter().map(|job| job.name))
    };
    let leaving = tokio::spawn(tenants::runner(&first).run_until(pending::<()>()));
    tokio::spawn(tenants::runner(&second).run_until(pending::<()>()));
    for tenant in ["ada", "bob", "cy"] {
        tenants.set(tenant, &true).await.unwrap();
    }
    assert_eq!(held().await, ["tenant/ada", "tenant/bob", "tenant/cy"]);
    tenants.delete("bob").await.unwrap();
    assert_eq!(held().await, ["tenant/ada", "tenant/cy"]);

    let tokens = operator.collection::<u64>("token/");
    let before = tokens.list().await.unwrap();
    first.lifecycle().begin_stop();
    leaving.await.unwrap().unwrap();
    assert_eq!(held().await, ["tenant/ada", "tenant/cy"]);
    let after = tokens.list().await.unwrap();
    assert_eq!(after.iter().filter(|(tenant, token)| before[*tenant] != **token).count(), 1);
}

/// The orders that clients know to be taken, and those that the primary has lost.
#[derive(Debug, Default)]
struct Orders {
    taken: u32,
    lost: u32,
}

/// Each process is a client, too. It gives orders at its own desk, and looks for those that were taken.
async fn order(me: Me<Orders>, node: Node, desk: rolling_update::Desk) {
    for number in 0..u32::MAX {
        let order = format!("{}-{}-{number}", me.index(), me.seed());
        if rolling_update::take(&desk, &order).await == "taken\n" {
            let found = node.state().get(format!("order/{order}")).await;
            let is_lost = matches!(found, Ok(None));
            let count = move |orders: &mut Orders| {
                orders.taken += 1;
                orders.lost += u32::from(is_lost);
            };
            me.outside().call(count).await;
        }
        sleep(Duration::from_millis(300)).await;
    }
}

#[test]
fn no_taken_order_is_lost() {
    let process = |me: Me<Orders>| async move {
        let node = me.node(Config::builder().enable_failover().build()?).await?;
        let desk = rolling_update::Desk::default();
        tokio::spawn(order(me, node.clone(), desk.clone()));
        rolling_update::run(node, desk).await
    };
    let hunt = service(3, Orders::default, process)
        .always("no taken order is lost", |orders| orders.lost == 0)
        .finally("orders are taken", |orders| orders.taken > 0)
        .seeds(seeds(40));
    assert!(hunt.found.is_none(), "{hunt}");
}
