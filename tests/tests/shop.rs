//! The example `shop` on three processes: it never oversells, and a rolling restart fails no request.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;

use quorate_tests::{Client, Daemon, PATIENCE, free_port, say, wait_until};
use serde_json::json;

#[path = "support/harness.rs"]
mod harness;

#[path = "../../examples/examples/shop.rs"]
mod example;

#[path = "shop/deployment.rs"]
mod deployment;

#[path = "shop/without_node.rs"]
mod without_node;

const TOKEN: &str = "the-token-of-this-test";

fn main() {
    if ["SHOP_TOKEN", "SHOP_WITHOUT_NODE"].iter().any(|name| std::env::var_os(name).is_some()) {
        return example::main().expect("the shop stops in order");
    }
    harness::run_tests!(
        without_node::the_shop_oversells_nothing_while_processes_and_the_database_fail,
        without_node::the_shop_stays_linearizable_through_ten_failovers_to_a_synchronous_standby,
        without_node::the_shop_oversells_nothing_while_processes_and_the_remote_leader_fail,
        the_shop_survives_a_kill_and_a_rolling_restart,
        deployment::the_shop_survives_a_rollout_with_kubernetes_discovery,
        without_node::two_releases_share_a_database_during_a_rollout_and_a_rollback,
    );
}

fn the_shop_survives_a_kill_and_a_rolling_restart() {
    let mut shop = Shop::start();
    an_order_takes_its_whole_basket_once_or_nothing(&shop);
    sixty_buyers_get_fifty_items_while_the_leader_is_killed(&mut shop);
    a_rolling_restart_fails_no_request(&mut shop);
}

struct Shop {
    processes: Vec<Daemon>,
    nodes: String,
    addresses: Vec<String>,
    directory: tempfile::TempDir,
}

impl Shop {
    fn start() -> Self {
        let addresses = || [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
        let directory = tempfile::tempdir().expect("a directory");
        let mut shop = Self {
            processes: Vec::new(),
            nodes: addresses().join(","),
            addresses: addresses().into(),
            directory,
        };
        shop.processes = (0..3).map(|index| shop.spawn(index)).collect();
        shop.wait_for_all_instances();
        shop
    }

    fn spawn(&self, index: usize) -> Daemon {
        let program = std::env::current_exe().expect("this program has a path");
        let directory = self.directory.path();
        let arguments = [
            format!("TMPDIR={}", directory.display()),
            format!("SHOP_TOKEN={TOKEN}"),
            format!("SHOP_NODES={}", self.nodes),
            format!("SHOP_LISTEN={}", self.addresses[index]),
            program.display().to_string(),
            (index + 1).to_string(),
        ];
        Daemon::start(Path::new("env"), &arguments, &directory.join(format!("{index}.log")), None)
            .expect("it starts")
    }

    fn client(&self, index: usize) -> Client {
        Client::new(&self.addresses[index])
            .within(PATIENCE)
            .with_header("content-type", "application/json")
            .with_header("authorization", format!("Bearer {TOKEN}"))
    }

    fn wait_for_all_instances(&self) {
        let all =
            json!({ "n1": self.addresses[0], "n2": self.addresses[1], "n3": self.addresses[2] });
        let knows_all = |client: Client| {
            client.probe("/cluster/readyz")
                && client.call("GET", "/instances", None) == Some((200, all.clone()))
        };
        let is_done = wait_until(PATIENCE, || {
            (0..3).all(|index| knows_all(self.client(index))).then_some(())
        });
        assert!(
            is_done.is_some(),
            "{}",
            self.processes.iter().map(Daemon::log).collect::<String>()
        );
    }

    fn offer(&self, product: &str, stock: u32) {
        let body = json!({ "cents": 450, "stock": stock });
        assert_eq!(
            self.client(0).call("PUT", &format!("/products/{product}"), Some(&body)).map(|it| it.0),
            Some(200)
        );
    }
}

fn an_order_takes_its_whole_basket_once_or_nothing(shop: &Shop) {
    shop.offer("cup", 10);
    shop.offer("pot", 1);
    let order = |id: u32, basket: &[&str]| {
        let response = shop.client(1).call("PUT", &format!("/orders/{id}"), Some(&json!(basket)));
        response.expect("the shop responds")
    };
    assert_eq!(order(1, &["cup", "pot", "pot"]).0, 409);
    assert_eq!(order(1, &["cup", "spoon"]).0, 404);
    assert_eq!(order(1, &["cup", "cup", "pot"]).0, 200);
    assert_eq!(order(1, &["cup", "cup", "pot"]).1["code"], "already_exists");
    let (_, cup) =
        shop.client(2).call("POST", "/products/cup/buy", None).expect("the shop responds");
    assert_eq!(cup["stock"], 7);
}

fn sixty_buyers_get_fifty_items_while_the_leader_is_killed(shop: &mut Shop) {
    shop.offer("tea", 50);
    let missing = shop.client(0).call("POST", "/products/coffee/buy", None);
    assert_eq!(missing, Some((404, json!({ "code": "not_found", "outcome": "failed" }))));
    let leads = |index: &usize| shop.client(*index).probe("/cluster/leader");
    let leader = wait_until(PATIENCE, || (0..3).find(leads)).expect("a node leads");
    let answered = AtomicU32::new(0);
    let responses: Vec<_> = thread::scope(|scope| {
        // A buyer at the killed process would never learn the result.
        let buyers = (0..60).map(|buyer| shop.client((leader + 1 + buyer % 2) % 3)).map(|client| {
            let answered = &answered;
            scope.spawn(move || {
                let response = client.call("POST", "/products/tea/buy", None);
                answered.fetch_add(1, Ordering::Relaxed);
                response.expect("the shop responds")
            })
        });
        let buyers: Vec<_> = buyers.collect();
        while answered.load(Ordering::Relaxed) < 5
            && !buyers.iter().all(|buyer| buyer.is_finished())
        {
            thread::yield_now();
        }
        shop.processes[leader].kill();
        say(&format!("killed the leader after {} responses", answered.load(Ordering::Relaxed)));
        buyers.into_iter().map(|buyer| buyer.join().expect("no panic")).collect()
    });
    let mut left: Vec<u64> =
        responses.iter().filter_map(|(_, product)| product["stock"].as_u64()).collect();
    left.sort_unstable();
    assert_eq!(left, (0..50).collect::<Vec<_>>(), "{responses:?}");
    assert_eq!(responses.iter().filter(|(status, _)| *status == 409).count(), 10, "{responses:?}");
    shop.processes[leader] = shop.spawn(leader);
    shop.wait_for_all_instances();
}

/// The buyers act like a load balancer: each sends requests to its process while that is ready.
fn a_rolling_restart_fails_no_request(shop: &mut Shop) {
    const STOCK: u32 = 1_000_000;
    shop.offer("water", STOCK);
    let is_over = AtomicBool::new(false);
    let statuses: Vec<Option<u16>> = thread::scope(|scope| {
        let buyers = [0, 1, 2].map(|index| shop.client(index)).map(|client| {
            let is_over = &is_over;
            scope.spawn(move || {
                let is_ready = || {
                    (is_over.load(Ordering::Relaxed) || client.probe("/cluster/readyz"))
                        .then_some(())
                };
                let mut statuses = Vec::new();
                while wait_until(PATIENCE, is_ready).is_some() && !is_over.load(Ordering::Relaxed) {
                    statuses.push(client.call("POST", "/products/water/buy", None).map(|it| it.0));
                }
                statuses
            })
        });
        let restarts = scope.spawn(|| {
            for index in 0..3 {
                let old = &mut shop.processes[index];
                old.signal("TERM").expect("it runs");
                assert!(
                    old.wait_exit(PATIENCE).is_some_and(|status| status.success()),
                    "{}",
                    old.log()
                );
                shop.processes[index] = shop.spawn(index);
                shop.wait_for_all_instances();
            }
        });
        let restarted = restarts.join();
        is_over.store(true, Ordering::Relaxed);
        restarted.expect("all processes restart");
        buyers.into_iter().flat_map(|buyer| buyer.join().expect("no panic")).collect()
    });
    let failed: Vec<_> = statuses.iter().filter(|status| **status != Some(200)).collect();
    assert!(failed.is_empty() && !statuses.is_empty(), "{failed:?}");
    let (_, product) =
        shop.client(0).call("POST", "/products/water/buy", None).expect("the shop responds");
    assert_eq!(product["stock"], u64::from(STOCK) - statuses.len() as u64 - 1);
    say(&format!("{} purchases during the restarts", statuses.len()));
}
