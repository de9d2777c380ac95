//! What a node says while it receives or loads a large state.

use std::sync::{Condvar, Mutex};

use quorate::state::Applied;
use quorate::{Node, StateMachine};
use quorate_tests::{Client, ClusterOptions, PATIENCE, wait_until};
use serde::{Deserialize, Serialize};

use crate::common::ready_cluster;
use crate::embedded::{address, config, quoratectl};

/// Its command waits while the gate is closed, which holds up the replay of the log.
#[derive(Clone, Serialize, Deserialize)]
struct Gate;

static IS_CLOSED: (Mutex<bool>, Condvar) = (Mutex::new(false), Condvar::new());

fn set_closed(is_closed: bool) {
    *IS_CLOSED.0.lock().expect("no holder panics") = is_closed;
    IS_CLOSED.1.notify_all();
}

impl StateMachine for Gate {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, _: Applied, (): ()) {
        let is_closed = IS_CLOSED.0.lock().expect("no holder panics");
        drop(IS_CLOSED.1.wait_timeout_while(is_closed, PATIENCE, |is_closed| *is_closed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loading_node_is_live_and_tells_its_progress() {
    let directory = tempfile::tempdir().expect("a directory");
    let copy = tempfile::tempdir().expect("a directory");
    let builder = |directory, api| {
        let config = config(directory).api_bind(api).flag("storage.compact_bytes", "100000000");
        Node::builder(config.build().expect("valid")).state_machine("gate", Gate)
    };
    let other = address();
    let node = quorate_api::start(builder(&directory, other)).await.expect("it starts");
    node.machine().within(PATIENCE).apply(()).await.expect("it is applied");
    for key in 0..20 {
        node.state().within(PATIENCE).set(key.to_string(), vec![0; 1 << 20]).await.expect("set");
    }
    // A shutdown would replace the log by a snapshot.
    for file in directory.path().read_dir().expect("a directory").flatten() {
        if file.file_name().to_string_lossy().starts_with("journal") {
            std::fs::copy(file.path(), copy.path().join(file.file_name())).expect("a copy");
        }
    }

    set_closed(true);
    let api = address();
    let starting = tokio::spawn(quorate_api::start(builder(&copy, api)));
    let client = Client::new(&api.to_string());
    let readiness = wait_until(PATIENCE, || {
        let (status, text) = client.call("GET", "/readyz", None)?;
        text.as_str()?.starts_with("starting, loading the log: ").then_some(status)
    });
    assert_eq!((readiness, client.probe("/livez")), (Some(503), true));
    let status = quoratectl(&api.to_string(), &["status"]);
    let text = String::from_utf8_lossy(&status.stderr);
    assert!(text.contains("this node is starting, loading the log: "), "{text}");
    let status = quoratectl(&format!("{api},{other}"), &["status"]);
    let text = String::from_utf8_lossy(&status.stdout);
    assert!(text.contains("n1 is the leader"), "{text}");

    set_closed(false);
    starting.await.expect("no panic").expect("it starts").shutdown().await;
    node.shutdown().await;
}

#[test]
fn a_node_that_receives_a_large_state_says_so() {
    let (mut cluster, _) = ready_cluster(ClusterOptions::of(1));
    let value = "v".repeat(1 << 20);
    for key in 0..40 {
        cluster.client(0).put_with_retry(&key.to_string(), &value);
    }
    let new = cluster.add_node().expect("free ports");
    cluster.start_node(new).expect("it starts");
    cluster.until(|| cluster.log(new).contains("n2 is receiving the leader's state").then_some(()));
}
