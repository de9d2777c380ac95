//! A real PostgreSQL.

use std::time::Duration;

use quorate_failover::{FailoverOptions, FailoverPolicy, FailoverRole};
use quorate_postgres::State;
use quorate_tests::{PATIENCE, Server, postgres, start_postgres};
use tokio_postgres::{Client, NoTls};

pub(crate) struct Database(pub(crate) Server);

impl Database {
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
