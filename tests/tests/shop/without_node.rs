//! The shop on PostgreSQL and on a remote cluster. Its three processes are killed and paused while the backend crashes.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, thread};

use quorate_lin::{Budget, History, Model, check};
use quorate_tests::{
    Client, Cluster, ClusterOptions, Daemon, PATIENCE, SetOnDrop, free_port, postgres,
    promote_standby, say, skip, start_postgres, start_standby, wait_for_postgres, wait_until,
};
use serde_json::{Value, json};

const STOCK: u64 = 2_000;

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

/// Three processes of the shop.
struct Shop {
    addresses: [String; 3],
    /// The environment variable with the URL of the backend.
    url_variable: String,
    logs: tempfile::TempDir,
}

pub(super) fn the_shop_oversells_nothing_while_processes_and_the_database_fail() {
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    sell_out_under_faults(database_url(&[database.port]), || {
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
    sell_out_under_faults(format!("SHOP_STATE_URL=quorate://{nodes}/shop"), || {
        let leader = cluster.ready();
        cluster.kill(leader);
        cluster.start_node(leader).expect("the node restarts");
    });
}

/// Every other time, the standby goes first, so the primary dies with a commit that it has never replicated.
pub(super) fn the_shop_stays_linearizable_through_ten_failovers_to_a_synchronous_standby() {
    let (Some(mut primary), Some(mut standby)) = (postgres(), postgres()) else { return };
    let settings = primary.path("data/postgresql.auto.conf");
    fs::write(settings, "synchronous_standby_names = '*'\n").expect("the file is writable");
    start_postgres(&mut primary);
    wait_for_postgres(&primary);
    start_standby(&mut standby, primary.port);
    let shop = Shop::new(database_url(&[primary.port, standby.port]));
    let _processes = [0, 1, 2].map(|index| shop.start(index, &this_program()));
    shop.sell_out(|progress| {
        for failover in 0..10 {
            progress();
            if failover % 2 == 0 {
                primary.kill();
            } else {
                standby.kill();
                let cake =
                    shop.client(0).within(PATIENCE).call("PUT", "/products/cake", Some(&offer()));
                assert!(cake.is_some_and(|(status, _)| status != 200), "no standby has it");
                primary.kill();
                start_postgres(&mut standby);
                wait_for_postgres(&standby);
            }
            promote_standby(&standby);
            std::mem::swap(&mut primary, &mut standby);
            start_standby(&mut standby, primary.port);
        }
        progress();
    });
    shop.wait_for_mirrors();
}

/// `older` is the shop of the previous release, which creates the tables.
pub(super) fn two_releases_share_a_database_during_a_rollout_and_a_rollback() {
    let Some(older) = std::env::var_os("QUORATE_OLDER_SHOP") else {
        return skip("older", "QUORATE_OLDER_SHOP names no shop of an earlier release");
    };
    let older = Path::new(&older);
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    let shop = Shop::new(database_url(&[database.port]));
    let mut processes = [0, 1, 2].map(|index| shop.start(index, older));
    let newer = this_program();
    shop.sell_out(|progress| {
        for (index, program) in [(0, &*newer), (1, &newer), (2, &newer), (0, older)] {
            progress();
            stop(&mut processes[index]);
            processes[index] = shop.start(index, program);
        }
        progress();
    });
    shop.wait_for_mirrors();
    stop(&mut processes[1]);
    shop.wait_for_instances([0, 2]);
    stop(&mut processes[2]);
}

/// `crash_backend` kills a server and starts it again.
fn sell_out_under_faults(url_variable: String, mut crash_backend: impl FnMut()) {
    let shop = Shop::new(url_variable);
    let mut processes = [0, 1, 2].map(|index| shop.start(index, &this_program()));
    shop.sell_out(|progress| {
        for (index, process) in processes.iter_mut().enumerate() {
            progress();
            process.signal("STOP").expect("it runs");
            progress();
            process.signal("CONT").expect("it runs");
            progress();
            process.kill();
            crash_backend();
            *process = shop.start(index, &this_program());
        }
    });
    stop(&mut processes[0]);
    shop.wait_for_instances([1, 2]);
}

impl Shop {
    fn new(url_variable: String) -> Self {
        let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
        Self { addresses, url_variable, logs: tempfile::tempdir().expect("a directory") }
    }

    fn client(&self, index: usize) -> Client {
        Client::new(&self.addresses[index])
            .within(Duration::from_secs(2))
            .with_header("content-type", "application/json")
    }

    /// As a supervisor would, it starts the process again if the backend is not up yet.
    fn start(&self, index: usize, program: &Path) -> Daemon {
        let program = program.display().to_string();
        let address = &self.addresses[index];
        // A URL in the developer's own environment must not take precedence.
        let arguments =
            ["-u", "SHOP_STATE_URL", "SHOP_WITHOUT_NODE=1", &self.url_variable, &program, address]
                .map(str::to_owned);
        let log = self.logs.path().join(format!("{index}.log"));
        let start = || {
            let mut process =
                Daemon::start(Path::new("env"), &arguments, &log, None).expect("it starts");
            let is_up = wait_until(PATIENCE, || {
                if self.client(index).probe("/products") {
                    return Some(true);
                }
                process.wait_exit(Duration::ZERO).map(|_| false)
            });
            is_up?.then_some(process)
        };
        wait_until(PATIENCE, start).expect("the shop starts")
    }

    /// Lets six buyers buy the whole stock, and checks their history. `faults` runs meanwhile, and gets a function that
    /// waits for more purchases.
    fn sell_out(&self, faults: impl FnOnce(&dyn Fn())) {
        let offered = self.client(0).within(PATIENCE).call("PUT", "/products/tea", Some(&offer()));
        assert_eq!(offered.map(|(status, _)| status), Some(200));
        let sale = Sale {
            history: Mutex::new(History::new()),
            sold: AtomicU64::new(0),
            limit: AtomicU64::new(0),
        };
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            let _ends_the_sale = SetOnDrop(&is_over);
            let shopping = |buyer: usize| {
                let client = self.client(buyer % 3);
                let mut is_sold_out = false;
                while !is_sold_out && !is_over.load(Ordering::SeqCst) {
                    is_sold_out = sale.buy(buyer, &client);
                }
            };
            let buyers = [0, 1, 2, 3, 4, 5].map(|buyer| scope.spawn(move || shopping(buyer)));
            faults(&|| sale.wait_for_progress());
            let sold = sale.sold.load(Ordering::SeqCst);
            say(&format!("sold {sold} of {STOCK} items during the faults"));
            sale.limit.store(u64::MAX, Ordering::SeqCst);
            let is_sold_out = || buyers.iter().all(|buyer| buyer.is_finished()).then_some(());
            assert!(wait_until(PATIENCE * 4, is_sold_out).is_some(), "the sale has stalled");
        });
        let history = sale.history.into_inner().expect("no panic");
        let verdict = check(&Stock, &history, &mut Budget::default());
        assert!(verdict.is_linearizable() && sale.sold.into_inner() <= STOCK, "{verdict:?}");
    }

    /// Each process must show that the tea is sold out, and no product that was never acknowledged.
    fn wait_for_mirrors(&self) {
        let sold_out = json!({ "tea": { "cents": 450, "stock": 0 } });
        for index in 0..3 {
            self.wait_for(index, "/products", &sold_out);
        }
    }

    fn wait_for_instances(&self, indices: [usize; 2]) {
        let [one, other] = indices.map(|index| &self.addresses[index]);
        for index in indices {
            self.wait_for(index, "/instances", &json!({ one: one, other: other }));
        }
    }

    fn wait_for(&self, index: usize, path: &str, expected: &Value) {
        let get = || self.client(index).call("GET", path, None);
        let found = wait_until(PATIENCE, || get().filter(|(_, body)| body == expected));
        assert!(found.is_some(), "{:?}", get());
    }
}

struct Sale {
    history: Mutex<History<&'static str, (), Option<u64>>>,
    sold: AtomicU64,
    /// Buyers pause at this number, so that the stock lasts through all faults.
    limit: AtomicU64,
}

impl Sale {
    /// Returns whether the product is sold out.
    fn buy(&self, buyer: usize, client: &Client) -> bool {
        let record = || self.history.lock().expect("no panic");
        let is_open = || {
            self.sold.load(Ordering::SeqCst) < self.limit.load(Ordering::SeqCst)
                && client.probe("/products")
        };
        if wait_until(Duration::from_secs(1), || is_open().then_some(())).is_none() {
            return false;
        }
        let call = record().invoke(buyer as u64, "tea", ());
        match client.call("POST", "/products/tea/buy", None) {
            Some((200, product)) => {
                record().ok(call, product["stock"].as_u64());
                self.sold.fetch_add(1, Ordering::SeqCst);
            }
            Some((_, error)) if error["outcome"] == "failed" => record().fail(call),
            Some((409, _)) => {
                record().ok(call, None);
                return true;
            }
            _ => record().info(call),
        }
        false
    }

    /// Returns after 30 more purchases, and leaves the buyers busy with the next 70.
    fn wait_for_progress(&self) {
        let goal = self.sold.load(Ordering::SeqCst) + 30;
        self.limit.store(goal + 70, Ordering::SeqCst);
        let is_reached = || (self.sold.load(Ordering::SeqCst) >= goal).then_some(());
        assert!(wait_until(PATIENCE, is_reached).is_some(), "the sale has stalled");
    }
}

fn stop(process: &mut Daemon) {
    process.signal("TERM").expect("it runs");
    let status = process.wait_exit(PATIENCE);
    assert!(status.is_some_and(|status| status.success()), "{}", process.log());
}

fn offer() -> Value {
    json!({ "cents": 450, "stock": STOCK })
}

fn database_url(ports: &[u16]) -> String {
    let servers: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    format!("DATABASE_URL=postgresql://postgres@{}/postgres", servers.join(","))
}

fn this_program() -> PathBuf {
    std::env::current_exe().expect("this program has a path")
}
