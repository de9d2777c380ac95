//! Real programs under `failover.command`, with the files in `examples/deploy`.

mod load_balancer;
mod site;

use std::thread;

use quorate_tests::PATIENCE;

use self::site::{SUBNET, Site};

const NGINX: &str = include_str!("../../../../../examples/deploy/failover-nginx.toml");
const CONTAINER: &str = include_str!("../../../../../examples/deploy/failover-container.toml");
const ADDRESS: &str = include_str!("../../../../../examples/deploy/failover-address.toml");

#[test]
fn a_switchover_of_nginx_cuts_no_slow_download() {
    let Some(mut site) = Site::new(&["nginx"]) else { return };
    // Each machine has its own files. The download takes 5 s.
    site.install(
        "nginx",
        r#"exec /usr/sbin/nginx -p "$PWD/nginx$N" -c "$PWD/nginx.conf" -e stderr "$@""#,
    );
    site.write(
        "nginx.conf",
        "user root; pid nginx.pid; error_log stderr; events {}
        http {
            access_log off;
            client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
            server { listen 80; root ..; location = / { return 200; } limit_rate 100k; }
        }",
    );
    site.write("large", &"x".repeat(500 << 10));
    site.run(3, "mkdir nginx1 nginx2 nginx3").unwrap();
    site.start_nodes(NGINX);

    for (from, to) in [(1, 2), (2, 1)] {
        let line = format!("exec curl -fsSN -o copy{from} {SUBNET}.{from}/large");
        let mut download = site.spawn(3, "curl.log", &line);
        site.until(|| site.path(&format!("copy{from}")).exists().then_some(()));
        site.ctl(&format!("switchover n{to}"));
        assert!(download.wait_exit(PATIENCE).is_some_and(|exit| exit.success()), "{}", site.logs());
        assert!(site.run(3, &format!("cmp large copy{from}")).is_some());
        site.wait_for_primary(to);
    }
}

#[test]
fn a_redis_that_needs_fifteen_seconds_to_save_keeps_its_keys() {
    let Some(mut site) = Site::new(&["redis-server"]) else { return };
    site.start_nodes(
        "[failover]
        enabled = true
        command = \"exec redis-server --save '3600 1' --rdb-key-save-delay 150000\"
        stop_timeout = '40s'
        [health.checks.redis]
        exec = 'redis-cli ping | grep -q PONG'
        critical = true
        primary_only = true",
    );
    site.run(1, "redis-cli mset $(seq 200)").unwrap();
    // The machines share their directory, as they would a volume.
    site.ctl("switchover n2");
    assert_eq!(site.run(2, "redis-cli dbsize").unwrap(), "100", "{}", site.logs());
}

/// Stands in for a client of Docker. Its daemon runs a container for as long as the file `container$N` exists.
const DOCKER: &str = r#"case $1 in
    run) (set -C; : >container$N) && while [ -e container$N ]; do sleep 0.1; done ;;
    stop) [ -e container$N ] ;;
    rm) rm -f container$N ;;
esac"#;

const DAEMON: &str = "while sleep 0.1; do
        if [ -e container$N ] && [ -z $server ]; then python3 -m http.server 3000 & server=$!; fi
        if [ ! -e container$N ] && [ $server ]; then kill $server; server=; fi
    done";

#[test]
fn a_container_is_removed_after_a_crash_and_before_the_next_one_runs() {
    let Some(mut site) = Site::new(&["python3"]) else { return };
    site.install("docker", DOCKER);
    site.write("container2", "left by a crash");
    let _daemons = [1, 2].map(|n| site.spawn(n, "daemon.log", DAEMON));
    site.start_nodes(CONTAINER);
    assert!(!site.path("container2").exists());

    site.signal_node(1, "STOP");
    site.until(|| site.path("container2").exists().then_some(()));
    assert!(!site.path("container1").exists(), "{}", site.logs());
    site.until(|| site.run(3, &format!("curl -fs {SUBNET}.2:3000")));
}

#[test]
fn a_floating_address_is_never_on_two_machines() {
    let faults: [fn(&mut Site); 3] = [
        |site| site.signal_node(1, "KILL"),
        |site| site.signal_node(1, "STOP"),
        |site| site.machines.configure("ip link set cable1 nomaster"),
    ];
    let sites = faults.map(|_| Site::new(&["arping"]));
    // The faults run at the same time, because each one mostly waits.
    thread::scope(|threads| {
        for (site, fault) in sites.into_iter().flatten().zip(faults) {
            threads.spawn(move || check_address(site, fault));
        }
    });
}

fn check_address(mut site: Site, fault: fn(&mut Site)) {
    let address = format!("{SUBNET}.100");
    site.start_nodes(&ADDRESS.replace("192.0.2.100", &address));
    let reach_primary = format!("curl -fs -m 1 {address}:8080/primary");
    site.until(|| site.run(3, &reach_primary));

    fault(&mut site);
    let has_address =
        |n| site.run(n, &format!("ip address show to {address} | grep inet")).is_some();
    site.until(|| has_address(2).then_some(()));
    assert!(!has_address(1), "{}", site.logs());
    site.until(|| site.run(3, &reach_primary));
}
