//! The example `own_state_machine` in three processes: its leader is killed, and each sale counts once.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_tests::{Daemon, PATIENCE, free_port, say, wait_until};

#[path = "support/harness.rs"]
mod harness;

#[path = "../../examples/examples/own_state_machine.rs"]
#[expect(unreachable_pub, reason = "it is an example")]
mod service;

/// The argument with which this program runs the example.
const SELL: &str = "sell";

/// The first state of the example.
const FIRST: u32 = 1_000_000;

fn main() {
    if std::env::args().any(|argument| argument == SELL) {
        service::main().expect("the stock is large enough");
    } else {
        harness::run_tests!(each_sale_counts_once_when_the_leader_is_killed);
    }
}

fn each_sale_counts_once_when_the_leader_is_killed() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ports = [(); 3].map(|()| free_port());
    let mut nodes: Vec<Daemon> = (0..3).map(|node| start(node, &ports, directory.path())).collect();
    let all_sell =
        wait_until(PATIENCE, || nodes.iter().all(|node| sales(node).len() > 50).then_some(()));
    assert!(all_sell.is_some(), "{}", logs(&nodes));

    let leader = leader(&nodes[0]).expect("each sale names the leader");
    nodes[leader].kill();
    let sold: Vec<usize> = nodes.iter().map(|node| sales(node).len()).collect();
    let survivors = [0, 1, 2].into_iter().filter(|node| *node != leader);
    let go_on = wait_until(PATIENCE, || {
        survivors.clone().all(|node| sales(&nodes[node]).len() > sold[node] + 50).then_some(())
    });
    assert!(go_on.is_some(), "{}", logs(&nodes));
    for node in &mut nodes {
        node.kill();
    }

    // Each sale leaves another rest, so a sale that counted twice would leave a gap. Only the last sale of a
    // killed process may be missing.
    let all: Vec<u32> = nodes.iter().flat_map(sales).collect();
    let rests: BTreeSet<u32> = all.iter().copied().collect();
    assert_eq!(rests.len(), all.len(), "two sales got the same answer");
    let last = survivors.filter_map(|node| sales(&nodes[node]).last().copied()).max();
    let last = last.expect("both have sold");
    let missing: Vec<u32> = (last..FIRST).filter(|rest| !rests.contains(rest)).collect();
    say(&format!("{} sales; the leader was n{}", all.len(), leader + 1));
    assert!(missing.len() <= 1, "counted twice: {missing:?}");
}

fn start(node: usize, ports: &[u16; 3], directory: &Path) -> Daemon {
    let seeds = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
    let program = std::env::current_exe().expect("this program has a path");
    let own = directory.join(format!("n{}", node + 1));
    let arguments = [
        format!("CLUSTER_NODE_ID=n{}", node + 1),
        format!("CLUSTER_PORT={}", ports[node]),
        format!("CLUSTER_SEED_NODES={seeds}"),
        format!("CLUSTER_DATA_DIR={}", own.display()),
        "QUORATE__ELECTION__TIMING=wan".to_owned(),
        program.display().to_string(),
        SELL.to_owned(),
    ];
    // `env` sets the variables and then becomes the program.
    Daemon::start("env".as_ref(), &arguments, &own.with_extension("log"), None)
        .expect("the process starts")
}

/// The remaining stock after each sale of a process.
fn sales(node: &Daemon) -> Vec<u32> {
    let log = node.log();
    let whole = log.rsplit_once('\n').map_or("", |(lines, _)| lines);
    whole.lines().filter_map(|line| line.split_once(" left")?.0.parse().ok()).collect()
}

/// The number of the leader in the last sale of a process.
fn leader(node: &Daemon) -> Option<usize> {
    let log = node.log();
    let (_, last) = log.rsplit_once("leader ")?;
    (0..3).find(|node| last.contains(&format!("n{}", node + 1)))
}

fn logs(nodes: &[Daemon]) -> String {
    nodes.iter().map(Daemon::log).collect::<Vec<_>>().join("\n--\n")
}
