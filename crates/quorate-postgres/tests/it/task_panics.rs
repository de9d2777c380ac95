//! A background task of the adapter panics.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_postgres::{Job, PostgresLocks, connect_with};
use quorate_tests::PATIENCE;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_postgres::tls::{MakeTlsConnect, NoTlsError, NoTlsStream};
use tokio_postgres::{NoTls, Socket};

use crate::database::Database;

#[derive(Clone, Default)]
struct Connector {
    is_broken: Arc<AtomicBool>,
}

impl MakeTlsConnect<Socket> for Connector {
    type Stream = NoTlsStream;
    type TlsConnect = NoTls;
    type Error = NoTlsError;

    fn make_tls_connect(&mut self, _: &str) -> Result<NoTls, NoTlsError> {
        assert!(!self.is_broken.load(Ordering::Relaxed), "a bug in the connector");
        Ok(NoTls)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_runner_ends_with_the_cause_of_a_panic() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let connector = Connector::default();
    let config = database.address("postgres").parse().unwrap();
    let state = connect_with(config, connector.clone()).await.unwrap();

    // The first write opens another connection.
    connector.is_broken.store(true, Ordering::Relaxed);
    state.set("key", "value").await.unwrap_err();
    let running = state.runner().run_until(std::future::pending::<()>());
    let error = timeout(PATIENCE, running).await.unwrap().unwrap_err().to_string();
    assert!(error.contains("PostgreSQL has panicked: a bug in the connector"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_without_the_shared_state_ends_with_the_cause_too() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let connector = Connector::default();
    let locks =
        PostgresLocks::connect_lazy(&database.address("postgres"), connector.clone()).unwrap();

    let running = Notify::new();
    let job = Job::new(locks, "report").try_run(|lock| {
        running.notify_one();
        async move {
            lock.ends().await;
            Ok(())
        }
    });
    let reconnect = async {
        running.notified().await;
        connector.is_broken.store(true, Ordering::Relaxed);
        database.disconnect().await;
    };
    let (ended, ()) = timeout(PATIENCE, async { tokio::join!(job, reconnect) }).await.unwrap();
    let error = ended.unwrap_err().to_string();
    assert!(error.contains("has panicked: a bug in the connector"), "{error}");
}
