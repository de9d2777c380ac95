//! A real PostgreSQL.

use std::time::Duration;

use quorate_dist_state::Changes;
use quorate_failover::{FailoverOptions, FailoverPolicy, FailoverRole};
use quorate_kv::{KeyChange, Watched};
use quorate_postgres::State;
use quorate_tests::{PATIENCE, Server, postgres, postgres_program, start_postgres};
use tokio_postgres::{Client, NoTls};

pub(crate) struct Database(pub(crate) Server);

impl Database {
    pub(crate) async fn proxy(&self) -> quorate_tests::Proxy {
        quorate_tests::Proxy::start(format!("127.0.0.1:{}", self.0.port)).await
    }

    /// `None` if PostgreSQL is not installed.
    pub(crate) fn start() -> Option<Self> {
        let mut server = postgres()?;
        start_postgres(&mut server);
        Some(Self(server))
    }

    /// Kills the server with SIGKILL, and starts it again with its data.
    pub(crate) fn restart(&mut self) {
        self.0.kill();
        start_postgres(&mut self.0);
    }

    /// The address for a client with the role `user`.
    pub(crate) fn address(&self, user: &str) -> String {
        format!("host=127.0.0.1 port={} dbname=postgres user={user}", self.0.port)
    }

    /// A new link to the shared state, whose calls wait patiently.
    pub(crate) async fn state(&self) -> State {
        self.connect().await;
        let state = quorate_postgres::connect(&self.address("postgres")).await;
        state.expect("the server runs").within(PATIENCE)
    }

    /// Changes a setting of the server, and waits until new connections have it.
    pub(crate) async fn configure(&self, name: &str, value: &str) {
        self.run(&format!("ALTER SYSTEM SET {name} = '{value}'")).await;
        self.run("SELECT pg_reload_conf()").await;
        let changed = format!("pg_settings WHERE name = '{name}' AND setting = '{value}'");
        until("the reload", async || self.count(&changed).await == 1).await;
    }

    /// Breaks all connections of quorate, and waits until their server processes have ended.
    pub(crate) async fn disconnect(&self) {
        let client = self.connect().await;
        let end = "SELECT array_agg(pid) FROM pg_stat_activity \
                   WHERE CASE WHEN application_name = 'quorate' THEN pg_terminate_backend(pid) END";
        let ended: Option<Vec<i32>> = client.query_one(end, &[]).await.expect("valid SQL").get(0);
        let left = "SELECT FROM pg_stat_activity WHERE pid = ANY ($1)";
        until("their end", async || {
            client.query(left, &[&ended]).await.expect("valid SQL").is_empty()
        })
        .await;
    }

    /// Runs one of PostgreSQL's client programs against this server.
    pub(crate) fn run_program(&self, program: &str, arguments: &str) {
        let program = postgres_program(program);
        self.0.prepare(&format!(
            "{} -h 127.0.0.1 -p PORT -U postgres {arguments}",
            program.display()
        ));
    }

    pub(crate) async fn run(&self, sql: &str) {
        self.connect().await.batch_execute(sql).await.expect("it is valid SQL");
    }

    pub(crate) async fn count(&self, rows: &str) -> i64 {
        self.connect()
            .await
            .query_one(&format!("SELECT count(*) FROM {rows}"), &[])
            .await
            .expect("it is valid SQL")
            .get(0)
    }

    pub(crate) async fn connect(&self) -> Client {
        let address = self.address("postgres");
        let deadline = tokio::time::Instant::now() + PATIENCE;
        loop {
            match tokio_postgres::connect(&address, NoTls).await {
                Ok((client, connection)) => {
                    tokio::spawn(connection);
                    return client;
                }
                Err(error) => {
                    assert!(tokio::time::Instant::now() < deadline, "{error}: {}", self.0.log());
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

/// Takes the advisory lock that serializes the commits to `table`, until `blocker` commits.
pub(crate) async fn block(blocker: &Client, table: &str) {
    let sql = format!("BEGIN; SELECT pg_advisory_xact_lock('{table}'::regclass::oid::int, -2)");
    blocker.batch_execute(&sql).await.expect("it is valid SQL");
}

/// The next item of a watch, which must not be a gap.
pub(crate) async fn next_change(changes: &mut Changes) -> KeyChange {
    let next = async {
        loop {
            match changes.next().await {
                Some(Ok(Watched::Changed(change))) => return change,
                // The stream continues after a stall of this machine.
                Some(Err(_)) => {}
                other => panic!("{other:?}"),
            }
        }
    };
    tokio::time::timeout(PATIENCE, next).await.expect("a change")
}

pub(crate) async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    while !condition().await {
        assert!(tokio::time::Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The options of a primary whose role lasts for longer than any test.
pub(crate) fn lasting_primary() -> FailoverOptions {
    let policy = FailoverPolicy { health_check_interval: PATIENCE, ..FailoverPolicy::default() };
    FailoverOptions { role: FailoverRole::Primary, policy, ..FailoverOptions::default() }
}
