//! Running nodes with sockets, a disk and a clock.

use std::future::Future as _;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate::Node;
use quorate::config::Timing;
use quorate::errors::{StartError, StopReason};
use quorate::internal::{DiskLease, with_api_address, with_disk_lease, with_initial_members};
use quorate::status::{HealthDigest, NodeState};
use quorate_core::{Clock as _, ClusterId, Configuration, MasterNomination, NamedMaster, NodeId};
use quorate_storage::{Fault, SimDisk};
use quorate_tokio::BootClock;
use tokio::runtime::Runtime;
use tokio::sync::broadcast::error::RecvError;

use crate::common::{
    PATIENCE, alone, local, started, started_in_memory, until, with_lasting_leader,
};
use crate::loopback::own_address;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_during_a_stop_are_answered() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    for round in 0..20 {
        let node = started(local("a").data_dir(directory.path()).enable_state()).await;
        let state = node.state().within(PATIENCE);
        state.set("k", "v").await.expect("a cluster of one takes a write");
        let asking: Vec<_> = (0..64)
            .map(|_| {
                let state = node.state();
                tokio::spawn(async move {
                    // Keep writing before, during and after the stop.
                    loop {
                        match state.set("k", "v").await {
                            Ok(_) => tokio::task::yield_now().await,
                            Err(error) => return error,
                        }
                    }
                })
            })
            .collect();
        node.stop();
        for asked in asking {
            let error = tokio::time::timeout(PATIENCE, asked)
                .await
                .unwrap_or_else(|_| panic!("round {round}: a request was never answered"))
                .expect("no panic");
            assert!(error.failure().is_some() || error.unknown_outcome().is_some(), "{error}");
        }
        let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await;
        assert_eq!(stopped.expect("it stops"), StopReason::Asked);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn x22_a_node_sends_nothing_after_its_disk_lease() {
    let clock = BootClock::new();
    let disk_lease = DiskLease::of("its key");
    disk_lease.set_end(clock.now() + PATIENCE * 10);
    let node =
        with_disk_lease(Node::builder(alone()).disk(SimDisk::new().attach()), disk_lease.clone());
    let node = node.start().await.expect("it starts");
    node.state().within(PATIENCE).set("k", "v").await.expect("a cluster of one takes a write");
    disk_lease.set_end(clock.now());
    assert!(node.state().set("k", "v").await.is_err());
    let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await.expect("it stops");
    assert!(matches!(&stopped, StopReason::Storage(why) if why.contains("its key")), "{stopped}");
    assert_eq!(node.cluster().leader_node(), None, "another node may lead by now");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_restarts_on_its_port_while_old_handles_exist() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let at = own_address();
    let mut held = Vec::new();
    for life in 1..=3_u64 {
        let node = started(local("a").data_dir(directory.path()).bind(at).enable_state()).await;
        let state = node.state().within(PATIENCE);
        let cluster = node.cluster();
        state.set("k", "v").await.expect("a cluster of one takes a write");
        assert_eq!(state.seen().0, life);
        node.shutdown().await;
        assert_eq!(cluster.leader_node(), None);
        held.push((state, cluster));
    }
}

fn runtime() -> Runtime {
    Runtime::new().expect("a runtime")
}

#[test]
fn nobody_waits_for_a_node_whose_runtime_has_ended() {
    let its_own = runtime();
    let node = its_own.block_on(started_in_memory(alone()));
    let mut events = node.events();
    its_own
        .block_on(node.state().within(PATIENCE).set("k", "v"))
        .expect("a cluster of one takes a write");
    drop(its_own);
    runtime().block_on(async {
        let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await;
        assert_eq!(stopped.expect("it is known"), StopReason::RuntimeEnded);
        let ended = async { while !matches!(events.recv().await, Err(RecvError::Closed)) {} };
        tokio::time::timeout(PATIENCE, ended).await.expect("the events end");
        assert!(node.state().set("k", "v").await.is_err());
        assert_eq!(node.cluster().leader_node(), None);
    });
}

#[test]
fn a_node_can_be_asked_from_outside_of_any_runtime() {
    let its_own = runtime();
    let node = its_own.block_on(started_in_memory(alone()));
    let mut asked = pin!(async { node.state().within(PATIENCE).set("k", "v").await });
    // A minimal executor without a runtime.
    let mut context = Context::from_waker(Waker::noop());
    let answer = loop {
        if let Poll::Ready(answer) = asked.as_mut().poll(&mut context) {
            break answer;
        }
        std::thread::yield_now();
    };
    answer.expect("a cluster of one takes a write");
}

#[tokio::test]
async fn a_configuration_changed_after_build_is_checked_at_start() {
    let disk = || SimDisk::new().attach();
    let mut config = alone();
    config.election.heartbeat = Some(Duration::from_secs(100));
    let refused = Node::builder(config).disk(disk()).start().await;
    assert!(matches!(refused, Err(StartError::Config(_))), "{refused:?}");
    let refused =
        with_api_address(Node::builder(alone()), "x".repeat(300)).disk(disk()).start().await;
    assert!(matches!(refused, Err(StartError::Tags(_))), "{refused:?}");
}

#[tokio::test]
async fn a_disk_failure_during_a_stop_is_reported() {
    let disk = SimDisk::new();
    let node = Node::builder(alone()).disk(disk.attach()).start().await.expect("it starts");
    node.state().within(PATIENCE).set("k", "v").await.expect("a cluster of one takes a write");
    disk.inject(Fault::SyncFails);
    node.stop();
    let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await.expect("it stops");
    assert!(matches!(stopped, StopReason::Storage(_)), "{stopped}");
}

#[tokio::test]
async fn sigterm_stops_a_node_that_runs_until_a_signal() {
    let node = started_in_memory(alone()).await;
    let mut running = pin!(node.state().runner().run_until_signal());
    // From the first poll on, the signal no longer ends this process.
    let first = running.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(first.is_pending());
    let own_id = std::process::id().to_string();
    let sent = std::process::Command::new("kill").args(["-TERM", &own_id]).status();
    assert!(sent.expect("`kill` runs").success());
    let ended = tokio::time::timeout(PATIENCE, running).await;
    ended.expect("it stops").expect("without an error");
}

#[tokio::test]
async fn a_node_whose_disk_fails_does_not_wait_for_a_signal() {
    let disk = SimDisk::new();
    let node = Node::builder(alone()).disk(disk.attach()).start().await.expect("it starts");
    node.state().within(PATIENCE).set("k", "v").await.expect("a cluster of one takes a write");
    disk.inject(Fault::SyncFails);
    assert!(node.state().set("k", "v").await.is_err());
    let ended = tokio::time::timeout(PATIENCE, node.state().runner().run_until_signal()).await;
    let error = ended.expect("it stops").expect_err("its disk has failed");
    assert!(error.to_string().contains("the journal failed"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_degraded_leader_transfers_its_leadership() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut nodes: Vec<Node> = Vec::new();
    for id in ["a", "b", "c"] {
        let config = local(id)
            .data_dir(directory.path().join(id))
            .flag("cluster.stabilisation", "100ms")
            // Otherwise the first leader would take leadership back at once.
            .flag("election.stabilisation", "300ms")
            .flag("election.priority", if id == "a" { "200" } else { "100" })
            .enable_state();
        let config = match nodes.first() {
            Some(first) => config
                .flag("cluster.seeds", &first.address().to_string())
                .flag("cluster.min_nodes", "1"),
            None => config,
        };
        nodes.push(started(config).await);
    }
    let cluster = nodes[0].cluster();
    let leads =
        |id: &str| cluster.leader_node().is_some_and(|leader| leader.node_id.as_str() == id);
    let is_whole = || cluster.info().voters == 3 && cluster.info().is_healthy;
    until("a leads three voters", || leads("a") && is_whole()).await;
    cluster.report_health(HealthDigest::Degraded).await;
    until("another leads", || cluster.leader_node().is_some() && !leads("a")).await;
    let state = |node: &Node| node.status().nodes().get(nodes[0].id()).copied();
    until("all see it", || nodes.iter().all(|node| state(node) == Some(NodeState::Degraded))).await;
    assert!(!cluster.info().is_healthy);
    // After a stall, the summary may report an election first.
    let is_named = async {
        while cluster.verdict().await.title != "Health checks are failing on a" {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, is_named).await.expect("the summary names the degraded node");
    cluster.report_health(HealthDigest::Healthy).await;
    until("it leads again", || leads("a") && cluster.info().is_healthy).await;
    for node in &nodes {
        node.stop();
        node.stopped().await;
    }
    assert_eq!(cluster.verdict().await.title, "a has stopped");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leaders_current_address_is_shown() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    // Each start has another address; the log names the first.
    for ip in ["127.0.0.1:0", "127.0.0.2:0"] {
        let node = started(
            local("a")
                .data_dir(directory.path())
                .bind(ip.parse().expect("an address"))
                .enable_state(),
        )
        .await;
        let state = node.state().within(PATIENCE);
        state.set("k", "v").await.expect("a cluster of one takes a write");
        let leader = node.cluster().leader_node().expect("it leads itself");
        assert_eq!(leader.address, node.address().to_string());
        node.stop();
        tokio::time::timeout(PATIENCE, node.stopped()).await.expect("it stops");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2_a_node_with_a_new_lease_timing_waits_for_old_leases() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let config = || local("a").data_dir(directory.path()).timing(Timing::Wan).enable_state();
    let lasted = Duration::from_millis(1_200);
    for (lease, at_least) in [("1200ms", Duration::ZERO), ("0s", lasted)] {
        let from = BootClock::new().now();
        let node = started(config().flag("election.lease", lease)).await;
        assert!(
            BootClock::new().now().since(from) >= at_least,
            "it joined while an old lease may be held"
        );
        node.stop();
        node.stopped().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_to_the_named_master() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ids = ["a", "b", "c"].map(|name| NodeId::new(name).expect("a name"));
    let master = NamedMaster::new();
    let mut nodes: Vec<Node> = Vec::new();
    for id in &ids {
        let config = with_lasting_leader(local(id.as_str()))
            .data_dir(directory.path().join(id.as_str()))
            .seeds(nodes.first().map(|node| node.address().to_string()))
            .enable_state()
            .build()
            .expect("a whole configuration");
        let builder = with_initial_members(
            Node::builder(config),
            ClusterId(7),
            Configuration::of_voters(ids.clone()),
        )
        .master(master.clone());
        nodes.push(builder.start().await.expect("it starts"));
    }
    for (epoch, owner) in [(1, 1), (2, 0), (3, 2)] {
        master.name(MasterNomination::new(epoch, ids[owner].clone()));
        let leads = async {
            let state = nodes[owner].state();
            let mut events = nodes[owner].events();
            // If the machine stalls, the node may lose leadership; the source restores it.
            while nodes[owner].status().leader.as_ref() != Some(&ids[owner])
                || state.set("k", epoch.to_string()).await.is_err()
            {
                // Not every change raises an event, so also poll.
                let _ = tokio::time::timeout(Duration::from_millis(20), events.recv()).await;
            }
        };
        tokio::time::timeout(PATIENCE, leads).await.expect("the named one leads and takes writes");
    }
    for node in nodes {
        node.shutdown().await;
    }
}
