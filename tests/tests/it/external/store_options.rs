//! `quorated` with `--store-url`: discovery and failover over a real PostgreSQL.

use std::time::Duration;

use quorate_tests::{
    Authority, Cluster, ClusterOptions, Server, etcd_with_tls, postgres, run_to_end, skip,
    start_postgres, wait_until,
};

/// Two nodes that use `server` for `uses`, not started yet; `None` if `quorated` has no PostgreSQL.
fn pair(server: &Server, uses: &str) -> Option<Cluster> {
    let probe = run_to_end(
        &["--store-url", "postgres://x?y", "--store-for", "peers", "--api-bind", "127.0.0.1:0"],
        &[],
    );
    if String::from_utf8_lossy(&probe.expect("it runs").stderr).contains("built without") {
        skip(
            std::thread::current().name().unwrap_or_default(),
            "quorated was built without the feature `postgres`",
        );
        return None;
    }
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    let flags = ["--store-url", &url, "--store-for", uses];
    let options = ClusterOptions::of(2).with_preset("lan").with_flags(&flags);
    Some(Cluster::prepare(options).expect("a directory").without_seeds())
}

pub(super) fn failover(cluster: &Cluster, node: usize) -> Option<serde_json::Value> {
    cluster.client(node).call("GET", "/v1/failover", None).map(|(_, status)| status)
}

/// Waits until one node is primary and the other is ready, and returns the primary.
pub(super) fn settled(cluster: &Cluster) -> usize {
    cluster.until(|| {
        let primary = (0..2).find(|node| cluster.client(*node).probe("/primary"))?;
        cluster.client(1 - primary).probe("/secondary").then_some(primary)
    })
}

/// `QUORATE_ROUNDS` sets the number of faults, each of which takes about ten seconds.
#[test]
fn two_nodes_survive_kills_and_pauses_of_the_primary_and_never_have_two() {
    let Some(mut server) = postgres() else { return };
    let Some(mut cluster) = pair(&server, "peers,failover") else { return };
    for node in 0..2 {
        cluster.start_node(node).expect("it starts");
    }
    let names_the_store = |cluster: &Cluster| {
        let (_, summary) = cluster.client(0).call("GET", "/v1/cluster", None)?;
        let text = summary.to_string();
        (text.contains("failover is not working") && text.contains("PostgreSQL")).then_some(())
    };
    cluster.until(|| names_the_store(&cluster));
    start_postgres(&mut server);

    let rounds = std::env::var("QUORATE_ROUNDS").map_or(4, |it| it.parse().expect("a number"));
    let mut last_epoch = 0;
    for round in 0..rounds {
        let old = settled(&cluster);
        let is_kill = round % 4 == 0 || round % 4 == 3;
        let new = 1 - old;
        match is_kill {
            true => cluster.kill(old),
            false => cluster.daemon(old).expect("it runs").signal("STOP").expect("it runs"),
        }
        cluster.until(|| cluster.client(new).probe("/primary").then_some(()));
        let epoch = cluster.until(|| failover(&cluster, new)?["epoch"].as_u64());
        assert!(epoch > std::mem::replace(&mut last_epoch, epoch));
        match is_kill {
            true => cluster.start_node(old).expect("it starts"),
            false => cluster.daemon(old).expect("it runs").signal("CONT").expect("it runs"),
        }
        cluster.until(|| {
            // The role may return to the old primary, but only with a new epoch.
            let status = failover(&cluster, old)?;
            let is_stale = status["is_primary"] == true && status["epoch"].as_u64() <= Some(epoch);
            let is_second =
                [new, old, new].iter().all(|node| cluster.client(*node).probe("/primary"));
            assert!(!is_stale && !is_second, "two primaries\n{}", cluster.logs());
            (status["epoch"].as_u64() >= Some(epoch)).then_some(())
        });
    }

    // A node that shuts down hands the role over, and a lone node that restarts takes it again.
    let old = settled(&cluster);
    let daemon = cluster.daemon(old).expect("it runs");
    daemon.signal("TERM").expect("it runs");
    assert!(daemon.wait_exit(Duration::from_secs(60)).is_some_and(|status| status.success()));
    cluster.until(|| cluster.client(1 - old).probe("/primary").then_some(()));
    cluster.kill(1 - old);
    cluster.start_node(1 - old).expect("it starts");
    let is_primary = wait_until(Duration::from_secs(60), || {
        cluster.client(1 - old).probe("/primary").then_some(())
    });
    assert!(is_primary.is_some(), "{}", cluster.logs());
}

#[test]
fn wrong_store_options_name_the_fix_and_hide_the_password() {
    for (flags, fix) in [
        (&["--store-url", "etcd://127.0.0.1:1"][..], "say what `store.url` is for"),
        (&["--store-for", "peers", "--store-url", "etcd://127.0.0.1:1?cert=x"], "?cacert=FILE"),
        (&["--store-for", "peers"], "set store.url"),
        (
            &["--store-for", "peers", "--store-url", "kubernetes://me:hunter2@shop"],
            "no user or password",
        ),
        (&["--store-for", "pears", "--store-url", "etcd://127.0.0.1:1"], "`peers`"),
        (
            &["--store-for", "peers", "--store-url", "mysql://me:hunter2@127.0.0.1:1"],
            "must begin with",
        ),
    ] {
        let output =
            run_to_end(&[flags, &["--api-bind", "127.0.0.1:0"]].concat(), &[]).expect("it runs");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(64) && text.contains(fix) && !text.contains("hunter2"),
            "{text}"
        );
    }
}

#[test]
fn a_configuration_for_kubernetes_can_be_checked_outside_a_pod() {
    let arguments =
        ["--ephemeral", "--store-for=peers", "--store-url=kubernetes://", "--check-config"];
    let output = run_to_end(&arguments, &[]).expect("quorated runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_node_becomes_primary_over_an_etcd_that_requires_client_certificates() {
    let Some(server) = etcd_with_tls(&Authority::create()) else { return };
    let [ca, cert, key] =
        ["ca.pem", "node.pem", "node.key"].map(|it| server.path(it).display().to_string());
    let url = format!("etcd://127.0.0.1:{}?key={key}&cert={cert}&cacert={ca}", server.port);
    let flags = ["--store-url", &url, "--store-for", "failover"];
    let cluster = Cluster::start(ClusterOptions::of(1).with_preset("lan").with_flags(&flags))
        .expect("it starts");
    cluster.until(|| cluster.client(0).probe("/primary").then_some(()));
}
