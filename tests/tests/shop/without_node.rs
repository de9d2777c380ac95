//! The shop on PostgreSQL and on a remote cluster. Its three processes are killed and paused while the backend crashes.

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use quorate_lin::{Budget, History, Model, check};
use quorate_tests::{
    Client, Cluster, ClusterOptions, Daemon, PATIENCE, free_port, postgres, say, start_postgres,
    wait_until,
};
use serde_json::json;

const STOCK: u64 = 1_500;

/// A purchase returns the remaining stock, or `None` if the product is sold out.
struct Stock;

impl Model for Stock {
    type Input = ();
    type Output = Option<u64>;
    type State = u64;

    fn initial(&self) -> u64 {
        STOCK
    }

    fn step(&self, stock: &u64, (): &(), output: Option<&Option<u64>>) -> Option<u64> {
        let left = stock.checked_sub(1);
        output.is_none_or(|output| *output == left).then_some(left.unwrap_or_default())
    }
}

fn shop_client(address: &str) -> Client {
    Client::new(address)
        .within(Duration::from_secs(2))
        .with_header("content-type", "application/json")
}

/// Starts a process of the shop. As a supervisor would, it starts the process again if the backend is not up yet.
fn start_shop(address: &str, url_variable: &str, log: &Path) -> Daemon {
    let program = std::env::current_exe().expect("this program has a path").display().to_string();
    // A URL in the developer's own environment must not take precedence.
    let arguments =
        ["-u", "SHOP_STATE_URL", "SHOP_WITHOUT_NODE=1", url_variable, &program, address]
            .map(str::to_owned);
    let start = || {
        let mut process =
            Daemon::start(Path::new("env"), &arguments, log, None).expect("it starts");
        let is_up = wait_until(PATIENCE, || {
            if shop_client(address).probe("/products") {
                return Some(true);
            }
            process.wait_exit(Duration::ZERO).map(|_| false)
        });
        is_up?.then_some(process)
    };
    wait_until(PATIENCE, start).expect("the shop starts")
}

pub(super) fn the_shop_oversells_nothing_while_processes_and_the_database_fail() {
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    let url = format!("DATABASE_URL=postgresql://postgres@127.0.0.1:{}/postgres", database.port);
    sell_out_under_faults(&url, || {
        database.kill();
        start_postgres(&mut database);
    });
}

pub(super) fn the_shop_oversells_nothing_while_processes_and_the_remote_leader_fail() {
    // Elections may happen at any moment here, and short ones leave few purchases with an unknown outcome.
    let options = ClusterOptions { name: "shop".to_owned(), ..ClusterOptions::of(3) };
    let mut cluster = Cluster::start(options.with_preset("lan")).expect("the nodes start");
    cluster.ready();
    let nodes = [0, 1, 2].map(|node| cluster.cluster_address(node)).join(",");
    sell_out_under_faults(&format!("SHOP_STATE_URL=quorate://{nodes}/shop"), || {
        let leader = cluster.ready();
        cluster.kill(leader);
        cluster.start_node(leader).expect("the node restarts");
    });
}

/// `crash_backend` kills a server and starts it again.
fn sell_out_under_faults(url_variable: &str, mut crash_backend: impl FnMut()) {
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let logs = tempfile::tempdir().expect("a directory");
    let client = |index: usize| shop_client(&addresses[index]);
    let spawn = |index: usize| {
        start_shop(&addresses[index], url_variable, &logs.path().join(format!("{index}.log")))
    };
    let mut processes = [0, 1, 2].map(spawn);
    let offer = json!({ "cents": 450, "stock": STOCK });
    assert_eq!(
        client(0).within(PATIENCE).call("PUT", "/products/tea", Some(&offer)).map(|it| it.0),
        Some(200)
    );

    let history = Mutex::new(History::new());
    let sold = AtomicU32::new(0);
    let is_over = AtomicBool::new(false);
    // Returns whether the product is sold out.
    let buy = |buyer: usize| {
        let client = client(buyer % 3);
        let record = || history.lock().expect("no panic");
        if wait_until(Duration::from_secs(1), || client.probe("/products").then_some(())).is_none()
        {
            return false;
        }
        let call = record().invoke(buyer as u64, "tea", ());
        match client.call("POST", "/products/tea/buy", None) {
            Some((200, product)) => {
                record().ok(call, product["stock"].as_u64());
                sold.fetch_add(1, Ordering::SeqCst);
            }
            Some((_, error)) if error["outcome"] == "failed" => record().fail(call),
            Some((409, _)) => {
                record().ok(call, None);
                return true;
            }
            _ => record().info(call),
        }
        false
    };
    thread::scope(|scope| {
        let buyers: Vec<_> = (0..6)
            .map(|buyer| (buyer, &buy, &is_over))
            .map(|(buyer, buy, is_over)| {
                scope.spawn(move || while !is_over.load(Ordering::SeqCst) && !buy(buyer) {})
            })
            .collect();
        let faults = std::panic::catch_unwind(AssertUnwindSafe(|| {
            let progress = || {
                let goal = sold.load(Ordering::SeqCst) + 30;
                let is_done = || {
                    sold.load(Ordering::SeqCst) >= goal || buyers.iter().any(|it| it.is_finished())
                };
                assert!(
                    wait_until(PATIENCE, || is_done().then_some(())).is_some(),
                    "the sale has stalled"
                );
            };
            for (index, process) in processes.iter_mut().enumerate() {
                progress();
                process.signal("STOP").expect("it runs");
                progress();
                process.signal("CONT").expect("it runs");
                progress();
                process.kill();
                crash_backend();
                *process = spawn(index);
            }
            say(&format!(
                "sold {} of {STOCK} items during the faults",
                sold.load(Ordering::SeqCst)
            ));
            let sold_out =
                wait_until(PATIENCE * 4, || buyers.iter().all(|it| it.is_finished()).then_some(()));
            assert!(sold_out.is_some(), "the sale has stalled");
        }));
        is_over.store(true, Ordering::SeqCst);
        faults.expect("the shop recovers");
    });
    let verdict = check(&Stock, &history.into_inner().expect("no panic"), &mut Budget::default());
    assert!(verdict.is_linearizable() && u64::from(sold.into_inner()) <= STOCK, "{verdict:?}");

    processes[0].signal("TERM").expect("it runs");
    assert!(
        processes[0].wait_exit(PATIENCE).is_some_and(|status| status.success()),
        "{}",
        processes[0].log()
    );
    let others = json!({ &addresses[1]: &addresses[1], &addresses[2]: &addresses[2] });
    let is_listed = wait_until(PATIENCE, || {
        client(1).call("GET", "/instances", None).filter(|it| it.1 == others)
    });
    assert!(is_listed.is_some(), "{:?}", client(1).call("GET", "/instances", None));
}
