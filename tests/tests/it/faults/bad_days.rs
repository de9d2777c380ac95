//! Status and probes of real processes while something is wrong.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use quorate_core::since_1970;
use quorate_tests::{ClusterOptions, Daemon, PATIENCE, binary, wait_until};

use crate::common::prepared;

const YEAR_2025: Duration = Duration::from_secs(1_735_689_600);

/// The start takes long because the cluster that holds the arbiter's state does not answer. Reading
/// much data delays a start in the same way.
#[test]
fn probes_answer_before_the_node_has_started() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let seed = silent.local_addr().expect("it is bound").to_string();
    let cluster = prepared(ClusterOptions::default());
    let mut flags = cluster.flags(0);
    for flag in ["--data-dir", "--node-id"] {
        let at = flags.iter().position(|it| it == flag).expect("every node has it");
        flags.drain(at..at + 2);
    }
    let arbiter = ["--witness", "--arbiter-key", "k", "--arbiter-seeds", &seed];
    flags.extend(arbiter.map(str::to_owned));
    let log = cluster.data_dir(0).with_extension("log");
    let start = || Daemon::start(&binary(), &flags, &log, None).expect("the process starts");
    let mut node = start();
    let client = cluster.client(0);
    let answer = wait_until(PATIENCE, || {
        // It gives up after some seconds, perhaps before this test has asked it.
        if !node.is_running() {
            node = start();
        }
        let (status, text) = client.call("GET", "/livez", None)?;
        let (ready, _) = client.call("GET", "/readyz", None)?;
        Some((status, text.as_str()?.to_owned(), ready))
    });
    assert_eq!(answer, Some((200, "starting".to_owned(), 503)), "{}", node.log());
}

#[test]
fn of_two_processes_with_one_id_the_later_one_stops() {
    let mut cluster = prepared(ClusterOptions::default());
    cluster.start_node(0).expect("the process starts");
    // The epochs of two starts differ in the next quarter of a second since 2025.
    let is_earlier = || {
        let (_, status) = cluster.client(0).call("GET", "/v1/status", None)?;
        let quarters = since_1970().saturating_sub(YEAR_2025).as_millis() / 250;
        (u128::from(status["boot_epoch"].as_u64()?) < quarters).then_some(())
    };
    cluster.until(is_earlier);
    // A wrong setting on the second machine. The third one hears of both before there is a cluster.
    let id = ["--node-id", "n1"].map(str::to_owned);
    cluster.start_node_with(1, &id).expect("the process starts");
    cluster.start_node(2).expect("the process starts");
    let code = cluster.daemon(1).and_then(|later| later.wait_exit(PATIENCE));
    assert_eq!(code.and_then(|code| code.code()), Some(67), "{}", cluster.logs());
    assert!(cluster.daemon(0).is_some_and(|earlier| earlier.is_running()), "{}", cluster.logs());
    fs::remove_dir_all(cluster.data_dir(1)).expect("it belongs to the second `n1`");
    cluster.start_node(1).expect("the process starts");
    cluster.ready();
}
