//! Opens the data directory that an ephemeral node of release `5b78d025` wrote, with its jobs and its
//! state machine; `tests/released` describes how it was made.

use std::path::Path;

use quorate::errors::StartError;
use quorate::jobs::Outcome;
use quorate::parts::Registry;
use quorate::state::{Applied, Revision};
use quorate::status::ClusterId;
use quorate::{FencingToken, Node, StateMachine};
use quorate_kv::SessionId;
use quorate_lock::MemoryLocks;
use serde::{Deserialize, Serialize};

use crate::common::{PATIENCE, local};
use crate::released::{check_lock, check_session, directory};
use crate::released_job_status::{HOUR, after_third_run, history};

const RELEASE: &str = "5b78d025";

/// The state machine in the directory, as a build with the version `V` has it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Shop<const V: u32> {
    sum: u64,
    fee: u64,
    upgrades: Vec<u32>,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Pay(u64),
    Refund(u64),
}

impl<const V: u32> StateMachine for Shop<V> {
    const VERSION: u32 = V;
    type Command = Order;
    type Reply = u64;

    fn upgrade(&mut self, to: u32) {
        self.fee += 1;
        self.upgrades.push(to);
    }

    fn required_version(order: &Order) -> u32 {
        if matches!(order, Order::Refund(_)) { 3 } else { 1 }
    }

    fn apply(&mut self, _: Applied, order: Order) -> u64 {
        match order {
            Order::Pay(amount) => self.sum += amount - self.fee,
            Order::Refund(amount) => self.sum -= amount,
        }
        self.sum
    }
}

/// Starts the node with an empty registry, which would allow it to create a new cluster.
async fn start<const V: u32>(directory: &Path) -> Result<Node<Shop<V>>, StartError> {
    let config = local("pod-c")
        .cluster_name("kept")
        .data_dir(directory)
        .ephemeral()
        // No other node will come to take over.
        .flag("cluster.leave_timeout", "1s")
        .flag("storage.segment_bytes", "65536")
        .enable_state()
        .build()
        .expect("a whole configuration");
    Node::builder(config)
        .peers(Registry::new(MemoryLocks::default(), "kept"))
        .state_machine("shop", Shop::default())
        .start()
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_keeps_its_identity_keys_sessions_and_tokens() {
    let copy = directory(RELEASE);
    let node = start::<3>(copy.path()).await.expect("it starts");
    let state = node.state().within(PATIENCE);
    let first = state.get("first").await.unwrap().expect("it is in the snapshot");
    assert_eq!(first.value, "from pod-a");
    assert_eq!(first.mod_revision, Revision(1_798_371_621_919_029));
    let last = state.get("last").await.unwrap().expect("it is in the log");
    assert_eq!(last.value, "from pod-c");
    assert_eq!(last.mod_revision, Revision(1_798_371_621_919_063));
    assert_eq!(node.status().cluster, Some(ClusterId(0x38f5_956d_ae0a_7fca_ee06_aea5_7384_dfc7)));

    let session = SessionId(1_798_371_621_919_044);
    check_session(&state, session, Revision(1_798_371_621_919_032)).await;
    check_lock(&state, FencingToken(1_798_371_621_919_046)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_machine_keeps_its_version_and_can_be_upgraded() {
    let copy = directory(RELEASE);
    let refused = start::<2>(copy.path()).await.expect_err("its build is too old");
    let refused = format!("{refused:?}");
    assert!(refused.contains("`shop` is at version 3, but this program supports 2"), "{refused}");

    let node = start::<4>(copy.path()).await.expect("it starts");
    let shop = node.machine().within(PATIENCE);
    assert_eq!(
        shop.read(Shop::clone).await.unwrap(),
        Shop { sum: 247, fee: 2, upgrades: vec![2, 3] }
    );
    assert_eq!(shop.apply(Order::Refund(47)).await, Ok(200));
    assert_eq!(shop.finalize_upgrade().await, Ok(4));
    assert_eq!(shop.apply(Order::Pay(100)).await, Ok(297));
    node.shutdown().await;

    let node = start::<4>(copy.path()).await.expect("it starts again");
    let stored = node.machine().within(PATIENCE).read(Shop::clone).await;
    assert_eq!(stored.unwrap(), Shop { sum: 297, fee: 3, upgrades: vec![2, 3, 4] });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_job_keeps_its_history_and_adds_to_it() {
    let copy = directory(RELEASE);
    let node = start::<3>(copy.path()).await.expect("it starts");
    let state = node.state().within(PATIENCE);
    let jobs = state.jobs().list().await.unwrap();
    let [payroll, report] = &jobs[..] else { panic!("{jobs:?}") };
    assert_eq!([&payroll.name, &report.name], ["payroll", "report"]);
    assert!(report.is_paused);
    assert_eq!(report.next_ms, Some(1_798_375_223_695));
    let stored =
        [(1_798_371_622_693, Outcome::GaveUp, 2), (1_798_371_622_671, Outcome::Succeeded, 1)];
    assert_eq!(history(report), stored);
    assert_eq!(report.history[0].error.as_deref(), Some("the printer is offline"));
    assert_eq!(report.history[0].node, "pod-b");

    state.jobs().run_now("report").await.unwrap();
    tokio::spawn(state.job("report").takeover(HOUR).every(HOUR).try_run(|_| async { Ok(()) }));
    let report = after_third_run(&state, "report").await;
    assert_eq!(report.history[0].outcome, Outcome::Succeeded);
    assert_eq!(history(&report)[1..], stored);
}

#[cfg(feature = "cron")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_run_continues_after_its_finished_step() {
    const DUE: u64 = 1_798_371_624_061;
    let copy = directory(RELEASE);
    let node = start::<3>(copy.path()).await.expect("it starts");
    let state = node.state().within(PATIENCE);
    let job = state.job("payroll").takeover(HOUR).attempts(1).cron("0 6 1 * *", "Europe/Berlin");
    tokio::spawn(job.try_run(|run| async move {
        if run.key("pay") != format!("payroll/{DUE}/pay") {
            // Depending on today's date, another run is due. It must not add to the history.
            std::future::pending::<()>().await;
        }
        let file: u32 = run.step("export", || async { Err("the step ran again") }).await?;
        assert_eq!(file, 42);
        Ok(())
    }));
    let payroll = after_third_run(&state, "payroll").await;
    let expected = [
        (DUE, Outcome::Succeeded, 2),
        (DUE, Outcome::Interrupted, 1),
        (1_798_371_624_031, Outcome::Cancelled, 1),
    ];
    assert_eq!(history(&payroll), expected, "{payroll:?}");
}
