//! The checks of quorate-health against real servers, which are paused, killed and started again.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

use HealthStatus::{Degraded, Healthy};
use quorate_health::{Check, HealthStatus};
use quorate_tests::{
    ClusterOptions, PATIENCE, Server, free_port, postgres, start_postgres, wait_until,
};

use super::watch::Watch;
use crate::common::prepared;

#[test]
fn postgres_is_checked() {
    let Some(mut server) = postgres() else { return };
    let start = start_postgres;
    let watch = Watch::new(Check::postgres("db", format!("127.0.0.1:{}", server.port)));
    start(&mut server);
    watch.see_all_faults(&mut server, start);
    // A server in recovery refuses sessions.
    server.kill();
    fs::write(server.path("data/standby.signal"), "").expect("the directory is there");
    let settings = server.path("data/postgresql.auto.conf");
    fs::write(&settings, "hot_standby = off\n").expect("the directory is there");
    start(&mut server);
    // For a moment it is only "starting up".
    watch.until_told(Degraded, "not accepting connections", &server);
    server.kill();
    // Then it asks for a password.
    fs::remove_file(server.path("data/standby.signal")).expect("it is there");
    let access = "host all all 127.0.0.1/32 scram-sha-256\n";
    fs::write(server.path("data/pg_hba.conf"), access).expect("the directory is there");
    let before = server.log().len();
    start(&mut server);
    watch.until(Healthy, &server);
    let log = server.log();
    assert!(!log[before..].contains("authentication failed"), "the check fills the log: {log}");
}

#[test]
fn mariadb_is_checked() {
    let Some(mut server) = Server::of(Path::new("/usr/sbin/mariadbd")) else { return };
    let options = "--no-defaults --datadir=DIR/data";
    server.prepare(&format!("mariadb-install-db {options} --skip-test-db"));
    let start = |server: &mut Server| {
        let files = "--socket=DIR/socket --pid-file=DIR/pid";
        let address = "--bind-address=127.0.0.1 --port=PORT";
        server.start(&format!("/usr/sbin/mariadbd {options} {files} {address}"), &[]);
    };
    let watch = Watch::new(Check::mariadb("db", format!("127.0.0.1:{}", server.port)));
    start(&mut server);
    watch.see_all_faults(&mut server, start);
}

#[test]
fn redis_is_checked() {
    let Some(mut server) = Server::of(Path::new("/usr/bin/redis-server")) else { return };
    let redis = "/usr/bin/redis-server --port PORT --bind 127.0.0.1 --dir DIR";
    let start = |server: &mut Server| {
        server.start(&format!("{redis} --enable-debug-command yes --requirepass secret"), &[]);
    };
    let watch = Watch::new(Check::redis("cache", format!("127.0.0.1:{}", server.port)));
    start(&mut server);
    watch.see_all_faults(&mut server, start);
    // A server that loads its data answers with an error.
    let mut client = TcpStream::connect(("127.0.0.1", server.port)).expect("it runs");
    client.write_all(b"AUTH secret\r\nDEBUG POPULATE 100000\r\nSAVE\r\n").expect("it reads");
    let mut answers = [0; 15];
    client.read_exact(&mut answers).expect("it answers");
    assert_eq!(&answers, b"+OK\r\n+OK\r\n+OK\r\n");
    server.kill();
    let slowly = "--key-load-delay 10000 --loading-process-events-interval-bytes 1024";
    server.start(&format!("{redis} {slowly}"), &[]);
    assert!(watch.until(Degraded, &server).starts_with("LOADING"));
}

#[test]
fn rabbitmq_is_checked() {
    let program = "/usr/lib/rabbitmq/bin/rabbitmq-server";
    let Some(mut server) = Server::of(Path::new(program)) else { return };
    let names = free_port().to_string();
    let peers = free_port().to_string();
    let directory = server.path("").display().to_string();
    let environment = [
        ("ERL_EPMD_PORT", names.clone()),
        ("ERL_EPMD_ADDRESS", "127.0.0.1".to_owned()),
        ("RABBITMQ_NODENAME", format!("test{}@localhost", server.port)),
        ("RABBITMQ_NODE_IP_ADDRESS", "127.0.0.1".to_owned()),
        ("RABBITMQ_NODE_PORT", server.port.to_string()),
        ("RABBITMQ_DIST_PORT", peers),
        ("RABBITMQ_MNESIA_BASE", directory.clone()),
        ("RABBITMQ_LOG_BASE", directory.clone()),
        ("RABBITMQ_PID_FILE", format!("{directory}pid")),
        ("RABBITMQ_CONFIG_FILE", format!("{directory}none")),
        ("RABBITMQ_ENABLED_PLUGINS_FILE", format!("{directory}plugins")),
        (
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
            // Erlang's schedulers would spin while they wait, which is very slow on a busy machine.
            "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none \
             -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}"
                .to_owned(),
        ),
    ];
    let start = |server: &mut Server| {
        // The server of names that Erlang would otherwise leave behind.
        server.start(&format!("epmd -port {names} -address 127.0.0.1"), &[]);
        server.start(program, &environment);
    };
    let watch = Watch::new(Check::rabbitmq("queue", format!("127.0.0.1:{}", server.port)));
    start(&mut server);
    watch.see_all_faults(&mut server, start);
}

#[test]
fn nats_is_checked() {
    let Some(mut server) = Server::of(Path::new("/usr/sbin/nats-server")) else { return };
    let start = |server: &mut Server| {
        server.start("/usr/sbin/nats-server --addr 127.0.0.1 --port PORT --auth secret", &[]);
    };
    let watch = Watch::new(Check::nats("queue", format!("127.0.0.1:{}", server.port)));
    start(&mut server);
    watch.see_all_faults(&mut server, start);
    // At its limit of clients the server greets one more, and then refuses it.
    server.kill();
    fs::write(server.path("full"), "max_connections: 1\n").expect("the directory is there");
    server.start("/usr/sbin/nats-server --addr 127.0.0.1 --port PORT --config DIR/full", &[]);
    let enter = || {
        let mut client = TcpStream::connect(("127.0.0.1", server.port)).ok()?;
        client.write_all(b"CONNECT {\"verbose\":false}\r\nPING\r\n").ok()?;
        let mut lines = BufReader::new(&client).lines().map_while(Result::ok);
        lines.any(|line| line == "PONG").then_some(client)
    };
    let _client = wait_until(PATIENCE, enter).expect("the check is not always there");
    assert!(watch.until(Degraded, &server).contains("maximum connections"));
}

#[test]
fn a_primary_whose_postgres_has_stopped_hands_over() {
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    let flags = vec!["--enable".to_owned(), "failover".to_owned()];
    let options = ClusterOptions { flags, ..ClusterOptions::default() };
    let mut cluster = prepared(options);
    let check = format!(
        "db={{ url = 'postgres://127.0.0.1:{}', critical = true, every = '100ms', timeout = '60s' }}",
        database.port
    );
    let own = ["--role", "primary", "--check", &check].map(str::to_owned);
    cluster.start_node_with(0, &own).expect("it starts");
    for node in 1..3 {
        cluster.start_node(node).expect("it starts");
    }
    let until = |node: usize| {
        let reached = wait_until(PATIENCE, || cluster.client(node).probe("/primary").then_some(()));
        assert!(reached.is_some(), "{node} is not primary\n{}", cluster.logs());
    };
    until(0);
    database.kill();
    let next = wait_until(PATIENCE, || (1..3).find(|node| cluster.client(*node).probe("/primary")));
    assert!(next.is_some(), "nobody took over\n{}", cluster.logs());
    assert!(!cluster.client(0).probe("/primary"));
}
