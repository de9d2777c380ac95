//! All client calls, with a single real node in this process.

use std::future::{pending, ready};
use std::time::Duration;

use quorate::{Config, ConfigBuilder, Node};
use quorate_client::{
    Client, ConsistencyLevel, Expected, Failure, Found, Op, Query, ReadLevel, Reply, WriteState,
};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::{WAIT_MAX, within_limit};

pub(crate) async fn node(with: impl FnOnce(ConfigBuilder) -> ConfigBuilder) -> (Node, TempDir) {
    let data_dir = tempfile::tempdir().expect("a data directory");
    let config = Config::builder()
        .node_id("a")
        .data_dir(data_dir.path())
        .bind("127.0.0.1:0".parse().expect("an address"))
        .enable_state();
    let config = with(config).build().expect("a valid configuration");
    (Node::builder(config).start().await.expect("it starts"), data_dir)
}

/// Connects a client after the node has elected itself, which may take long on a busy disk.
pub(crate) async fn client(node: &Node) -> Client {
    let leads = async {
        let mut events = node.events();
        while node.cluster().leader_node().is_none() || node.status().format < 4 {
            let _ = timeout(Duration::from_millis(20), events.recv()).await;
        }
    };
    within_limit(leads).await;
    let client =
        Client::connect([node.address().to_string()]).await.expect("the node accepts the client");
    client.within(WAIT_MAX)
}

#[tokio::test]
async fn a_client_supports_all_calls_of_a_local_handle() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let written = client.set("k", "1").await.expect("written");
    assert_eq!(written.acked, [node.id().clone()]);
    let found = client.get("k").await.expect("read").expect("there");
    assert_eq!((&found.value[..], Some(found.mod_revision)), (&b"1"[..], written.mod_revision));
    let swapped = client.compare_and_swap("k", Some("1".into()), Some("2".into())).await;
    assert!(swapped.expect("asked").swapped);
    let swapped = client.compare_and_swap("k", None, Some("3".into())).await.expect("asked");
    assert_eq!((swapped.swapped, swapped.current.expect("there").value), (false, "2".into()));
    client.set("l", "x").await.expect("written");
    let page = client.range("", Some("k".into()), 10).await.expect("read");
    assert_eq!(page.items.len(), 1);
    let local = client.read(Query::Get { key: "l".into() }, ReadLevel::Local).await;
    assert!(matches!(local, Ok(Found::Item(Some(_)))));
    assert!(client.get_by_lease("l").await.expect("read").is_some());
    let seen = client.set("l", "y").await.expect("written").mod_revision.expect("applied");
    let found = client.get_since("l", seen).await.expect("read").expect("there");
    assert_eq!(found.value, "y");
    assert!(client.get_bounded("l", WAIT_MAX).await.expect("read").is_some());
    assert!(client.delete("l").await.expect("written"));
    assert!(!client.delete("l").await.expect("written"));

    let strong = client.at_level(ConsistencyLevel::Strong).set("k", "4").await;
    let strong = strong.expect("written");
    assert_eq!(strong.reached, ConsistencyLevel::Strong);
    let status = client.write_status(strong.log_id).await.expect("asked");
    assert_eq!(status.state, WriteState::Committed);
    let status = client.await_level(strong.log_id, ConsistencyLevel::Strong, WAIT_MAX).await;
    assert_eq!(status.expect("asked").reached, Some(ConsistencyLevel::Strong));

    let session = client.session(Duration::from_secs(60)).await.expect("opened");
    let swap = |new: &str| Op::CompareAndSwap {
        key: "once".into(),
        expected: Expected::Absent,
        new: Some(new.to_owned().into()),
    };
    let seq = session.next_seq();
    let first = session.run(seq, 0, swap("a")).await.expect("written");
    assert!(matches!(first, Reply::Swapped { swapped: true, .. }));
    assert_eq!(session.run(seq, 0, swap("a")).await.expect("the same answer"), first);
    assert!(session.keep_alive().await.expect("kept") >= Duration::from_secs(60));
    node.shutdown().await;
}

#[tokio::test]
async fn oversized_keys_and_values_are_rejected() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let found = client.get(vec![b'k'; 5 << 10]).await;
    assert!(
        found.as_ref().is_err_and(|error| matches!(error.failure(), Some(Failure::Rejected(_)))),
        "{found:?}"
    );
    let found = client.range("", Some(vec![b'k'; 5 << 10].into()), 1).await;
    assert!(
        found.as_ref().is_err_and(|error| matches!(error.failure(), Some(Failure::Rejected(_)))),
        "{found:?}"
    );
    // A value that fits no frame is not sent, and the connection stays open.
    let written = client.set("k", vec![0; 5 << 20]).await;
    assert!(
        written.as_ref().is_err_and(|error| matches!(error.failure(), Some(Failure::Rejected(_))))
    );
    client.set("k", "v").await.expect("written");
    assert_eq!(node.stats().transport.clients, 1);
    node.shutdown().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_client_whose_cluster_was_replaced_ends_its_runner_and_its_mirrors() {
    // Two clusters have the same name. Once the client's own is gone, one address is dead and the other one foreign.
    let mut nodes = Vec::new();
    for id in ["a", "b"] {
        let (node, data_dir) = node(|config| config.node_id(id)).await;
        client(&node).await;
        nodes.push((node, data_dir));
    }
    let addresses = nodes.iter().map(|(node, _)| node.address().to_string());
    let client = Client::connect(addresses).await.expect("connected").within(WAIT_MAX);
    nodes.sort_by_key(|(node, _)| client.node().as_ref() != Some(node.id()));
    let prices = client.collection::<u32>("price/");
    prices.set("tea", &450).await.expect("written");
    // A mirror can be started outside of any runtime.
    let mirror = std::thread::spawn(move || prices.mirror()).join().expect("no panic");
    assert_eq!(mirror.get("tea").await.expect("listed"), Some(450));
    let job = client.job("tick").every(Duration::from_secs(1)).try_run(|_| async { Ok(()) });
    let runner = tokio::spawn(client.runner().task("tick", job).run_until(pending::<()>()));

    nodes[0].0.clone().shutdown().await;
    let ended = timeout(2 * WAIT_MAX, runner).await.expect("the runner ends").expect("no panic");
    let error = ended.expect_err("the supervisor must restart the process").to_string();
    assert!(error.contains("restart the client"), "{error}");
    within_limit(async {
        while mirror.get("tea").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    nodes[1].0.clone().shutdown().await;
}

#[tokio::test]
async fn a_task_of_the_client_outlives_the_runtime_of_its_caller() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let numbers = client.collection::<u32>("n/");
    numbers.set("a", &1).await.expect("a write");
    let caller = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let _entered = runtime.enter();
        numbers.mirror()
    });
    let mirror = caller.join().expect("no panic");
    assert_eq!(within_limit(mirror.get("a")).await.expect("its task runs"), Some(1));
}

#[tokio::test]
async fn watches_that_are_no_longer_polled_do_not_hold_up_another() {
    let (node, _data_dir) = node(|config| config).await;
    let client = client(&node).await;
    let watch = || client.changes("k", client.seen());
    let mut active = watch();
    // So many that the last ones use up the slots for short polls too.
    let mut parked = Vec::from_iter(std::iter::repeat_with(watch).take(700));
    client.set("k", "1").await.unwrap();
    for watch in &mut parked {
        tokio::select! {
            biased;
            _ = tokio::task::unconstrained(watch.next()) => {}
            () = ready(()) => {}
        }
    }
    let change = within_limit(active.next()).await;
    assert!(matches!(change, Some(Ok(_))), "{change:?}");
}
