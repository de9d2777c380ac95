//! The suite of lock services over real servers of etcd. Skipped if etcd is not in the PATH.

#[path = "../../quorate-core/tests/support/clocks.rs"]
mod clocks;

use std::fs::{File, read_to_string};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate_core::{FencingToken, LockService as _, NodeId, Unanswered};
use quorate_etcd::EtcdLocks;
use quorate_etcd::api::{Connection, Done, LeaseAnswer, LeaseGrant, Put};
use quorate_failover::{Failover, FailoverOptions, FailoverRole};
use quorate_lock::{Lock, check_lock_service};
use quorate_tests::{PATIENCE, free_port, skip};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tonic::codegen::http::uri::PathAndQuery;

use crate::clocks::without_stalls;

/// No lock with this TTL expires during a test.
const TTL: Duration = Duration::from_secs(600);

/// A server of etcd. Dropping it kills the process.
struct Server {
    process: Child,
    /// For clients, as `host:port`.
    address: String,
}

impl Server {
    fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.process.id().to_string()]).status();
        assert!(sent.is_ok_and(|status| status.success()), "the server runs");
    }

    fn kill(&mut self) {
        // An error means that the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Discards the changes before `revision`.
#[derive(Clone, PartialEq, prost::Message)]
struct Compact {
    #[prost(int64, tag = "1")]
    revision: i64,
}

fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// Starts one cluster of `count` servers, and waits until it answers. `None` without etcd in the PATH.
async fn start(directory: &Path, count: usize) -> Option<(Vec<Server>, EtcdLocks)> {
    let names: Vec<String> = (0..count).map(|number| format!("e{number}")).collect();
    let peers: Vec<String> = names.iter().map(|_| format!("http://{}", free_address())).collect();
    let cluster: Vec<String> =
        names.iter().zip(&peers).map(|(name, peer)| format!("{name}={peer}")).collect();
    let mut servers = Vec::new();
    let mut clients = Vec::new();
    for (name, peer) in names.iter().zip(&peers) {
        let address = free_address();
        let client = format!("http://{address}");
        let log = File::create(log_of(directory, name)).expect("a new file");
        let mut command = Command::new("etcd");
        command
            .args(["--name", name, "--initial-cluster", &cluster.join(",")])
            .arg("--data-dir")
            .arg(directory.join(name))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            // As from etcd 3.5 on, a server that returns does not depose the leader.
            .arg("--pre-vote")
            .stdout(Stdio::null())
            .stderr(log);
        let Ok(process) = command.spawn() else {
            skip(std::thread::current().name().unwrap_or_default(), "no etcd in the PATH");
            return None;
        };
        servers.push(Server { process, address });
        clients.push(client);
    }
    let locks = EtcdLocks::connect(clients).expect("an address");
    let log = || names.iter().filter_map(|name| read_to_string(log_of(directory, name)).ok());
    assert!(is_ready(&locks).await, "etcd has no leader:\n{}", log().collect::<String>());
    Some((servers, locks))
}

fn log_of(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("{name}.log"))
}

/// Calls fail until the servers listen and have a leader.
async fn is_ready(locks: &EtcdLocks) -> bool {
    let ready = async { while locks.holder("x").await.is_err() {} };
    timeout(PATIENCE, ready).await.is_ok()
}

async fn answers(locks: &EtcdLocks) {
    assert!(is_ready(locks).await, "etcd has no leader");
}

#[tokio::test]
async fn etcd_is_a_lock_service() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((servers, locks)) = start(directory.path(), 1).await else { return };
    let other = EtcdLocks::connect([format!("http://{}", servers[0].address)]).expect("an address");
    assert_eq!(quorate_lock::check_lock_service_pair(&locks, &other, "suite").await, Ok(()));
}

/// After a restore, another owner can get the lock in the same revision. Here the key is rewritten to that effect.
#[tokio::test]
async fn a_lock_with_the_same_token_but_another_owner_is_neither_extended_nor_released() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((servers, locks)) = start(directory.path(), 1).await else { return };
    let token = locks.try_lock("job", "a", TTL).await.expect("a response").expect("it is free");
    let mut etcd = Connection::open(&servers[0].address).await.expect("etcd listens");
    let path = PathAndQuery::from_static;
    let grant = etcd.call(path("/etcdserverpb.Lease/LeaseGrant"), LeaseGrant { ttl: 600 });
    let lease: LeaseAnswer = grant.await.expect("a lease");
    let put = Put { key: "job".into(), value: "b".into(), lease: lease.id };
    let _: Done = etcd.call(path("/etcdserverpb.KV/Put"), put).await.expect("it is written");

    assert_eq!(locks.extend("job", token).await, Ok(false));
    assert_eq!(locks.release("job", token).await, Ok(()));
    assert_eq!(locks.holder("job").await, Ok(Some(("b".to_owned(), token))));
}

/// The value of a metric of `server`.
async fn metric(server: &Server, name: &str) -> u64 {
    let mut connection = TcpStream::connect(&server.address).await.expect("etcd listens");
    connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.expect("etcd reads");
    let mut page = String::new();
    connection.read_to_string(&mut page).await.expect("text");
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.expect("etcd has this metric")
}

#[tokio::test]
async fn renewals_and_waits_leave_nothing_open_and_do_not_fall_behind() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((servers, locks)) = start(directory.path(), 1).await else { return };
    let ticket = locks.try_lock("held", "a", TTL).await.expect("a response").expect("it is free");
    let idle = metric(&servers[0], "go_goroutines").await;
    let mut seen = 1;
    for _ in 0..200 {
        assert_eq!(locks.extend("held", ticket).await, Ok(true));
        seen = locks.changed("quiet/", seen, Duration::from_millis(1)).await.expect("a response");
    }
    assert_eq!(seen, ticket.0);
    let closed = async {
        while metric(&servers[0], "go_goroutines").await > idle + 50
            || metric(&servers[0], "etcd_debugging_mvcc_watcher_total").await > 0
        {}
    };
    timeout(PATIENCE, closed).await.expect("all streams are closed");
}

/// The suite compares its own clock with that of etcd, so it must run in real time.
#[tokio::test]
async fn etcd_is_a_lock_service_while_one_of_three_servers_hangs() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((servers, locks)) = start(directory.path(), 3).await else { return };
    // One of them is the leader.
    for (number, server) in servers.iter().enumerate() {
        server.signal("STOP");
        // Calls during the election are the subject of the next test.
        answers(&locks).await;
        assert_eq!(check_lock_service(&locks, &format!("suite{number}")).await, Ok(()));
        server.signal("CONT");
        answers(&locks).await;
    }
}

/// Measures how long the cluster takes from now on to serve a read. Each read is a new call, so the result doesn't
/// depend on whether a pending call is repeated.
async fn outage(servers: &[Server]) -> Duration {
    let urls = servers.iter().map(|server| format!("http://{}", server.address));
    let locks = EtcdLocks::connect(urls).expect("three addresses");
    let began = Instant::now();
    let mut reads = JoinSet::new();
    loop {
        assert!(began.elapsed() < PATIENCE, "etcd has no leader");
        let locks = locks.clone();
        reads.spawn(async move { locks.holder("x").await });
        if let Ok(Some(Ok(Ok(_)))) = timeout(Duration::from_millis(100), reads.join_next()).await {
            return began.elapsed();
        }
    }
}

/// Makes a call of each kind at the same time, and checks the responses. The locks `NAME/extended` and `NAME/released`
/// must be held with the given tokens.
async fn call_each_kind(
    locks: &EtcdLocks,
    name: &str,
    [extended, released]: [FencingToken; 2],
) -> Result<(), Unanswered> {
    let name = |end: &str| format!("{name}/{end}");
    let acquire = async { locks.try_lock(&name("new"), "a", TTL).await };
    let extend = async { locks.extend(&name("extended"), extended).await };
    let release = async { locks.release(&name("released"), released).await };
    let swap = async { locks.compare_and_swap(&name("record"), 0, Vec::new()).await };
    let (acquired, is_extended, (), is_swapped) = tokio::try_join!(acquire, extend, release, swap)?;
    assert!(acquired > Some(released), "{acquired:?}");
    assert!(is_extended && is_swapped);
    assert_eq!(locks.holder(&name("released")).await?, None);
    Ok(())
}

#[test]
fn every_call_is_answered_while_one_of_three_servers_hangs() {
    without_stalls(async {
        let directory = tempfile::tempdir().expect("a directory");
        let Some((servers, locks)) = start(directory.path(), 3).await else { return };
        // One of them is the leader.
        for (number, server) in servers.iter().enumerate() {
            let name = format!("calls{number}");
            let acquire = async |end| {
                let token = locks.try_lock(&format!("{name}/{end}"), "a", TTL).await;
                token.expect("an answer").expect("a free lock")
            };
            let tokens = [acquire("extended").await, acquire("released").await];
            server.signal("STOP");
            // These calls begin before the other servers have noticed anything.
            let calls = call_each_kind(&locks, &name, tokens);
            let (answered, outage) = tokio::join!(calls, outage(&servers));
            // A call waits for 5 s, so it may time out only if the election has used up most of that time.
            assert!(
                answered.is_ok() || outage > Duration::from_secs(4),
                "{answered:?} after {outage:?}"
            );
            server.signal("CONT");
            answers(&locks).await;
        }
    });
}

/// The other two must answer the next call, whichever server that call meets first.
#[tokio::test]
async fn no_call_fails_because_one_of_three_servers_is_dead() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((mut servers, _)) = start(directory.path(), 3).await else { return };
    let urls: Vec<String> =
        servers.iter().map(|server| format!("http://{}", server.address)).collect();
    servers[0].kill();
    answers(&EtcdLocks::connect(&urls[1..]).expect("two addresses")).await;
    for number in 0..20 {
        // It begins with the dead server.
        let locks = EtcdLocks::connect(&urls).expect("three addresses");
        let name = format!("lock {number}");
        let key = format!("key {number}");
        let ticket = locks.try_lock(&name, "a", TTL).await.expect("an answer");
        assert_eq!(locks.extend(&name, ticket.expect("a free lock")).await, Ok(true));
        assert_eq!(locks.compare_and_swap(&key, 0, Vec::new()).await, Ok(true));
    }
}

#[tokio::test]
async fn a_waiting_caller_begins_again_after_a_compaction() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((servers, locks)) = start(directory.path(), 1).await else { return };
    let long = Duration::from_secs(60);
    let seen = locks.changed("job", 0, long).await.expect("an answer");
    for name in ["job", "other"] {
        locks.try_lock(name, "a", TTL).await.expect("an answer").expect("a free lock");
    }
    let now = locks.changed("job", 0, long).await.expect("an answer");
    let mut etcd = Connection::open(&servers[0].address).await.expect("it runs");
    let path = PathAndQuery::from_static("/etcdserverpb.KV/Compact");
    let revision = i64::try_from(now).expect("a small number");
    let _: Done = etcd.call(path, Compact { revision }).await.expect("a compaction");

    assert_eq!(locks.changed("job", seen, long).await, Ok(0));
    assert_eq!(locks.changed("job", 0, long).await, Ok(now));
    // The next call waits, as nothing changes.
    let waits = timeout(Duration::from_secs(1), locks.changed("job", now, long));
    assert!(waits.await.is_err());
}

#[tokio::test]
async fn a_waiting_caller_begins_again_after_more_changes_than_fit_into_a_response() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((_servers, locks)) = start(directory.path(), 1).await else { return };
    let seen = locks.changed("job", 0, PATIENCE).await.expect("a response");
    for number in 0..5 {
        let key = format!("job/{number}");
        assert_eq!(locks.compare_and_swap(&key, 0, vec![0; 1_000_000]).await, Ok(true));
    }
    assert_ne!(locks.changed("job", seen, PATIENCE).await.expect("a response"), seen);
}

#[test]
fn the_primary_keeps_its_role_when_etcd_elects_a_leader() {
    without_stalls(async {
        let directory = tempfile::tempdir().expect("a directory");
        let Some((servers, locks)) = start(directory.path(), 3).await else { return };
        let options = FailoverOptions { role: FailoverRole::Primary, ..FailoverOptions::default() };
        let node = NodeId::new("a").expect("a name");
        let failover = Failover::start(locks.clone(), node, options).expect("the default policy");
        let mut primary = failover.primary().await.expect("the role");
        // One of them is the leader.
        for server in &servers {
            server.signal("STOP");
            let outage = outage(&servers).await;
            if !is_extended(&primary).await {
                // After a split vote, an election takes longer than the role is meant to last.
                assert!(outage > locks.election_max(), "the role is lost after {outage:?}");
                drop(primary);
                primary = failover.primary().await.expect("the role");
            }
            server.signal("CONT");
            answers(&locks).await;
        }
    });
}

/// Waits for the next extension of `lock`. Returns `false` if the lock is lost before.
async fn is_extended(lock: &Lock<EtcdLocks>) -> bool {
    let later = lock.until() + Duration::from_millis(100);
    while lock.until() > Instant::now() {
        if lock.until() >= later {
            return true;
        }
        sleep(Duration::from_millis(10)).await;
    }
    false
}

#[tokio::test]
async fn a_wrong_address_is_refused_at_once() {
    let refused = EtcdLocks::connect(["not an address"]).expect_err("it is no URL");
    assert!(refused.to_string().contains("http://10.0.0.1:2379"), "{refused}");
    EtcdLocks::connect::<String>([]).expect_err("there is no address");
}
