//! The shop as the pods of a Deployment, with a real Kubernetes API server as its only way to find the others.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorate_tests::{
    Client, Daemon, PATIENCE, Server, apply_rbac, free_port, kubernetes, kubernetes_call, say,
    wait_until,
};
use serde_json::json;

use crate::TOKEN;

const STOCK: u64 = 1_000_000;

pub(crate) fn the_shop_survives_a_rollout_with_kubernetes_discovery() {
    let Some(server) = kubernetes() else { return };
    manifests_pass_a_server_side_dry_run(&server);
    apply_rbac(&server, include_str!("../../../crates/quorate-kubernetes/src/rbac.yaml"));
    let directory = tempfile::tempdir().expect("a directory");
    let start = || Pod::start(&server, directory.path());
    let mut pods = [start(), start(), start()];
    for pod in &pods {
        pod.wait_ready();
    }
    let product = json!({ "cents": 1, "stock": STOCK });
    assert_eq!(
        pods[0].client.call("PUT", "/products/tea", Some(&product)).map(|it| it.0),
        Some(200)
    );

    let service = Mutex::new(pods.iter().map(|pod| pod.client.clone()).collect::<Vec<_>>());
    let endpoints = || service.lock().expect("no panic");
    let is_over = AtomicBool::new(false);
    let statuses = thread::scope(|scope| {
        let buyer = scope.spawn(|| {
            let buy = |n: usize| {
                let client = endpoints()[n % 3].clone();
                client.call("POST", "/products/tea/buy", None).map(|it| it.0)
            };
            let mut statuses = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                statuses.push(buy(statuses.len()));
            }
            statuses
        });
        let rollout = scope.spawn(|| {
            for (index, pod) in pods.iter_mut().enumerate() {
                let new = start();
                new.wait_ready();
                endpoints()[index] = new.client.clone();
                let mut old = std::mem::replace(pod, new).process;
                old.signal("TERM").expect("it runs");
                assert!(
                    old.wait_exit(PATIENCE).is_some_and(|status| status.success()),
                    "{}",
                    old.log()
                );
            }
        });
        let rolled_out = rollout.join();
        is_over.store(true, Ordering::Relaxed);
        rolled_out.expect("the rollout completes");
        buyer.join().expect("no panic")
    });
    assert!(
        !statuses.is_empty() && statuses.iter().all(|status| *status == Some(200)),
        "{statuses:?}"
    );
    let (_, product) =
        pods[0].client.call("POST", "/products/tea/buy", None).expect("the shop responds");
    assert_eq!(product["stock"], STOCK - statuses.len() as u64 - 1);
    say(&format!("{} purchases during the rollout", statuses.len()));
}

fn manifests_pass_a_server_side_dry_run(server: &Server) {
    for manifest in [
        include_str!("../../../examples/deploy/kubernetes-deployment.yaml"),
        include_str!("../../../examples/deploy/kubernetes-shop.yaml"),
    ] {
        for object in manifest.split("\n---\n") {
            let field = |name| {
                object
                    .lines()
                    .find_map(|line| line.strip_prefix(name))
                    .expect("a Kubernetes object")
            };
            let version = field("apiVersion: ");
            let kind = field("kind: ").to_lowercase();
            let group = if version == "v1" { "api" } else { "apis" };
            let path = format!(
                "/{group}/{version}/namespaces/default/{kind}s?dryRun=All&fieldValidation=Strict"
            );
            assert_eq!(kubernetes_call(server, "POST", &path, object), Some(201), "{object}");
        }
    }
}

struct Pod {
    process: Daemon,
    client: Client,
}

impl Pod {
    fn start(server: &Server, directory: &Path) -> Self {
        let port = free_port();
        let address = format!("127.0.0.1:{port}");
        let arguments = [
            format!("TMPDIR={}", directory.display()),
            format!("KUBECONFIG={}", server.path("quorate").display()),
            format!("SHOP_TOKEN={TOKEN}"),
            "POD_IP=127.0.0.1".to_owned(),
            "POD_NAMESPACE=default".to_owned(),
            format!("SHOP_NODE_PORT={}", free_port()),
            format!("SHOP_HTTP_PORT={port}"),
            std::env::current_exe().expect("this program has a path").display().to_string(),
            "kubernetes".to_owned(),
        ];
        let process = Daemon::start(
            Path::new("env"),
            &arguments,
            &directory.join(format!("{address}.log")),
            None,
        );
        let client =
            Client::new(&address).within(PATIENCE).with_header("content-type", "application/json");
        Self { process: process.expect("it starts"), client }
    }

    fn wait_ready(&self) {
        let ready = wait_until(PATIENCE, || self.client.probe("/cluster/readyz").then_some(()));
        assert!(ready.is_some(), "{}", self.process.log());
    }
}
