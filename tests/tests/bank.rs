//! Three processes transfer money in transactions, while they and their backend are paused and killed. The receipts must
//! explain all balances and outcomes, no audit may see a torn state, and every process must keep making progress.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use quorate_tests::{
    Cluster, ClusterOptions, Daemon, PATIENCE, free_port, postgres, say, skip, start_postgres,
    wait_for_postgres, wait_until,
};

#[path = "support/harness.rs"]
mod harness;

#[path = "bank/teller.rs"]
mod teller;

use teller::{ACCOUNTS, Receipt};

const TELLER: &str = "run-a-teller";

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if arguments.get(1).is_some_and(|first| first == TELLER) {
        return teller::run(&arguments[2..]).expect("the teller starts");
    }
    harness::run_tests!(
        transfers_survive_kills_on_embedded_nodes,
        transfers_survive_kills_on_a_remote_cluster,
        transfers_survive_kills_on_postgres,
        transfers_survive_kills_on_an_older_cluster,
    );
}

fn transfers_survive_kills_on_embedded_nodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let seeds = addresses.join(",");
    let settings = |index: usize| {
        let name = format!("n{index}");
        let data = directory.path().join(&name).display().to_string();
        vec![name, addresses[index].clone(), seeds.clone(), data]
    };
    // Each process is killed in turn, and with it a node.
    run_bank(&format!("quorate://{seeds}/bank"), settings, || ());
}

fn transfers_survive_kills_on_a_remote_cluster() {
    run_bank_on_cluster(None);
}

fn transfers_survive_kills_on_an_older_cluster() {
    match std::env::var_os("QUORATE_OLDER") {
        Some(older) => run_bank_on_cluster(Some(older.into())),
        None => skip("older", "QUORATE_OLDER names no quorated of an earlier release"),
    }
}

fn transfers_survive_kills_on_postgres() {
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    wait_for_postgres(&database);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", database.port);
    let crash = || {
        database.kill();
        start_postgres(&mut database);
        wait_for_postgres(&database);
    };
    run_bank(&url, |_| vec![url.clone()], crash);
}

fn run_bank_on_cluster(binary: Option<PathBuf>) {
    let options = ClusterOptions { name: "bank".to_owned(), binary, ..ClusterOptions::of(3) };
    let mut cluster = Cluster::start(options.with_preset("lan")).expect("the nodes start");
    cluster.ready();
    let nodes = [0, 1, 2].map(|node| cluster.cluster_address(node)).join(",");
    let url = format!("quorate://{nodes}/bank");
    let crash = || {
        let leader = cluster.ready();
        cluster.kill(leader);
        cluster.start_node(leader).expect("the node restarts");
    };
    run_bank(&url, |_| vec![url.clone()], crash);
}

/// `settings` returns the arguments of a teller. `crash_backend` kills a server and starts it again.
fn run_bank(url: &str, settings: impl Fn(usize) -> Vec<String>, mut crash_backend: impl FnMut()) {
    let logs = tempfile::tempdir().expect("a directory");
    let start = |index: usize| start_teller(settings(index), &logs.path().join(index.to_string()));
    let mut tellers = [0, 1, 2].map(start);
    wait_for_progress(&tellers, None);
    for index in 0..3 {
        crash_backend();
        wait_for_progress(&tellers, None);
        tellers[index].kill();
        wait_for_progress(&tellers, Some(index));
        tellers[index] = start(index);
        wait_for_progress(&tellers, None);
    }
    tellers[0].signal("STOP").expect("it runs");
    wait_for_progress(&tellers, Some(0));
    tellers[0].signal("CONT").expect("it runs");
    wait_for_progress(&tellers, None);

    // The books are read last, so they include every transfer that is acknowledged in the logs.
    let logs = tellers.each_ref().map(Daemon::log);
    let receipts = check_books(url).expect("the books can be read");
    check_outcomes(&logs, &receipts);
}

fn start_teller(mut arguments: Vec<String>, log: &Path) -> Daemon {
    let program = std::env::current_exe().expect("this program has a path");
    arguments.insert(0, TELLER.to_owned());
    Daemon::start(&program, &arguments, log, None).expect("it starts")
}

/// Waits until each teller that isn't `down` has committed 20 more transfers.
fn wait_for_progress(tellers: &[Daemon; 3], down: Option<usize>) {
    let commits = |teller: &Daemon| teller.log().matches(" ok\n").count();
    let before = tellers.each_ref().map(commits);
    for (index, teller) in tellers.iter().enumerate().filter(|(index, _)| Some(*index) != down) {
        let has_progressed = || (commits(teller) >= before[index] + 20).then_some(());
        assert!(wait_until(PATIENCE, has_progressed).is_some(), "{index}: {}", teller.log());
    }
}

/// Checks that the receipts explain the balances, and returns their IDs.
#[tokio::main(flavor = "current_thread")]
async fn check_books(url: &str) -> anyhow::Result<BTreeSet<String>> {
    let state = quorate::connect(url).await?.within(PATIENCE);
    let books = state.collection::<serde_json::Value>("bank/").list().await?;
    let mut expected = [0; ACCOUNTS.len()];
    let mut ids = BTreeSet::new();
    for (key, value) in &books {
        let Some(id) = key.strip_prefix("receipt/") else { continue };
        let Receipt { from, to } = serde_json::from_value(value.clone())?;
        expected[from] -= 1;
        expected[to] += 1;
        ids.insert(id.to_owned());
    }
    let balance = |name| books.get(&format!("account/{name}"))?.as_i64();
    assert_eq!(ACCOUNTS.map(|name| balance(name).unwrap_or(0)), expected);
    Ok(ids)
}

fn check_outcomes(logs: &[String], receipts: &BTreeSet<String>) {
    let mut counts = BTreeMap::<&str, u32>::new();
    let lines = logs.iter().flat_map(|log| log.split_inclusive('\n'));
    // The last line of a running teller may be incomplete.
    for line in lines.filter_map(|line| line.strip_suffix('\n')) {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["total", total] => {
                assert_eq!(total, "0", "an audit has seen a torn state");
                *counts.entry("audits").or_default() += 1;
            }
            ["transfer", id, outcome] => {
                assert!(
                    outcome == "unknown" || receipts.contains(id) == (outcome == "ok"),
                    "{line}"
                );
                *counts.entry(outcome).or_default() += 1;
            }
            _ => say(line),
        }
    }
    say(&format!("{counts:?}"));
    assert!(counts.contains_key("audits"));
}
