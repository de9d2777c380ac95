//! Connections to the database. Nothing relies on session state, so a pooler in transaction mode may be in between.

mod connection_string;
mod fault;
mod multiple_hosts;
mod password_file;
mod reconnect;
mod schema;
mod sql_parameters;
mod sslmode;
#[cfg(feature = "tls")]
mod tls;

use std::fmt;
use std::sync::{Arc, OnceLock};

use quorate_core::Unanswered;
use tokio::runtime::Handle;
use tokio::sync::OnceCell;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, Row, Socket};

pub(crate) use self::connection_string::malformed;
pub(crate) use self::fault::{Fault, Kind};
use self::reconnect::Session;
pub use self::schema::SETUP;
pub(crate) use self::sql_parameters::{Param, param};

/// Opens connections to one database, and creates or migrates its tables before the first statement.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) runtime: Handle,
    open: Arc<dyn Fn(&Handle) -> Session + Send + Sync>,
    migrated: Arc<OnceCell<()>>,
}

/// A connection that opens on first use, and reconnects by itself. Concurrent statements are pipelined.
#[derive(Debug)]
pub(crate) struct Connection {
    database: Database,
    session: OnceLock<Session>,
}

impl Database {
    pub(crate) fn new<T>(config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        let open =
            Arc::new(move |runtime: &Handle| Session::open(runtime, config.clone(), tls.clone()));
        Self { runtime: Handle::current(), open, migrated: Arc::default() }
    }

    /// The database of a connection string of libpq or sqlx.
    pub(crate) fn from_url(url: &str) -> Result<Self, Unanswered> {
        let (config, tls) = connection_string::parse(url, |name| std::env::var(name).ok())
            .map_err(Unanswered::Refused)?;
        #[cfg(feature = "tls")]
        return Ok(Self::new(config, tls::connector(&tls).map_err(Unanswered::Refused)?));
        #[cfg(not(feature = "tls"))]
        {
            let has_files = tls.root.is_some() || tls.cert.is_some() || tls.key.is_some();
            if tls.mode > sslmode::SslMode::Prefer || has_files {
                let why = "this connection string needs TLS: enable the feature `tls` of quorate-postgres";
                return Err(Unanswered::Refused(why.to_owned()));
            }
            Ok(Self::new(config, tokio_postgres::NoTls))
        }
    }

    pub(crate) fn connection(&self) -> Connection {
        Connection { database: self.clone(), session: OnceLock::new() }
    }
}

impl Connection {
    /// Waits for the first connection, and migrates the schema.
    pub(crate) async fn ready(&self) -> Result<&Session, Fault> {
        let Database { runtime, open, migrated } = &self.database;
        let session = self.session.get_or_init(|| open(runtime));
        migrated
            .get_or_try_init(|| Box::pin(schema::migrate(session)))
            .await
            .map_err(Fault::without_effect)?;
        Ok(session)
    }

    /// Runs a statement that only reads.
    pub(crate) async fn read(
        &self,
        statement: &str,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Fault> {
        let session = self.ready().await?;
        let rows = session.ask(async |client| client.query_typed(statement, params).await).await;
        rows.map_err(Fault::without_effect)
    }

    /// Calls a procedure, and returns its output parameters, if it has any.
    pub(crate) async fn run(
        &self,
        statement: &str,
        params: &[Param<'_>],
    ) -> Result<Option<Row>, Fault> {
        let session = self.ready().await?;
        session.ask(async |client| client.query_typed_opt(statement, params).await).await
    }

    /// Calls a procedure with output parameters.
    pub(crate) async fn call(&self, statement: &str, params: &[Param<'_>]) -> Result<Row, Fault> {
        let row = self.run(statement, params).await?;
        row.ok_or_else(|| Fault::new(Kind::Unknown, "PostgreSQL returned no result"))
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").finish_non_exhaustive()
    }
}
