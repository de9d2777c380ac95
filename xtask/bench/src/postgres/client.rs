//! A client of PostgreSQL.

use futures_util::future::try_join_all;
use tokio_postgres::{Client, Config, NoTls, Statement};

use crate::load::Connection;

/// A connection to the primary. The server has a process for each connection.
pub(crate) struct PostgresConnection {
    client: Client,
    put: Statement,
}

/// Connects to the server at `port`.
pub(super) async fn connect(port: u16) -> Result<Client, String> {
    let mut config = Config::new();
    config.host("127.0.0.1").port(port).user(USER).dbname("postgres");
    let (client, connection) = config.connect(NoTls).await.map_err(|error| failed(&error))?;
    // The task ends with the client. The calls of the client return its errors.
    tokio::spawn(connection);
    Ok(client)
}

impl PostgresConnection {
    /// Connects to the primary at `port`. The table must exist.
    pub(crate) async fn open(port: u16) -> Result<Self, String> {
        let client = connect(port).await?;
        let put = client.prepare(PUT).await.map_err(|error| failed(&error))?;
        Ok(Self { client, put })
    }

    async fn set(&self, key: &str, value: &str) -> Result<(), String> {
        match self.client.execute(&self.put, &[&key, &value]).await {
            Ok(1) => Ok(()),
            Ok(rows) => Err(format!("PostgreSQL changed {rows} rows")),
            Err(error) => Err(failed(&error)),
        }
    }
}

impl Connection for PostgresConnection {
    async fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        self.set(key, value).await
    }

    /// Each put is a separate transaction. The server runs them one after the other.
    async fn put_all(&mut self, pairs: &[(String, String)]) -> Result<(), String> {
        try_join_all(pairs.iter().map(|(key, value)| self.set(key, value))).await.map(|_| ())
    }
}

/// The error with its cause, which contains the details.
pub(super) fn failed(error: &tokio_postgres::Error) -> String {
    let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
    format!("PostgreSQL: {error}{}", cause.unwrap_or_default())
}

pub(super) const USER: &str = "bench";

/// Half of each page stays free, so that PostgreSQL can update a row without changing the index.
pub(super) const TABLE: &str =
    "CREATE TABLE kv (key text PRIMARY KEY, value text NOT NULL) WITH (fillfactor = 50)";

const PUT: &str =
    "INSERT INTO kv VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
