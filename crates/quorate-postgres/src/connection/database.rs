//! [`Database`]: opens connections. Like libpq, it reads passwords and certificates again for each one.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_core::{BoxFuture, Unanswered};
use quorate_dist_state::BoxError;
use tokio::sync::{Notify, OnceCell};
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, Socket};

use super::current_server::{CurrentServer, ServerId};
use super::fault::{Fault, Kind};
use super::session::Session;
use super::sql_parameters::Encoded;
use super::tasks::Tasks;
use super::{connection_string, indexes, schema};

#[derive(Clone)]
pub(crate) struct Database {
    tasks: Tasks,
    connect: Arc<Connect>,
    /// The schema with the tables, once the first connection has created or migrated them.
    schema: Arc<OnceCell<String>>,
    server: Arc<CurrentServer>,
    /// Notified when the server has no room for a connection.
    crowded: Arc<Notify>,
}

type Connect = dyn Fn(Startup) -> BoxFuture<'static, Result<Session, Fault>> + Send + Sync;

/// How a connection differs from the user's settings.
#[derive(Default)]
pub(super) struct Startup {
    /// Further command-line options for the server.
    options: &'static str,
    application_name: Option<String>,
}

impl Startup {
    pub(super) const fn with_options(options: &'static str) -> Self {
        Self { options, application_name: None }
    }

    fn apply(self, mut config: Config) -> Config {
        if !self.options.is_empty() {
            config.options(format!(
                "{} {}",
                config.get_options().unwrap_or_default(),
                self.options
            ));
        }
        if let Some(name) = self.application_name {
            config.application_name(name);
        }
        config
    }
}

/// Opens connections for as long as the [`Database`] is in use.
pub(super) type Connector = Weak<Connect>;

/// A connection that is ready for statements.
pub(super) struct Opened {
    pub(super) session: Session,
    pub(super) server: ServerId,
    /// The schema of the tables.
    pub(super) schema: Encoded,
}

impl Database {
    pub(crate) fn new<T>(config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        Self::connecting_with(move |startup| {
            Session::open(startup.apply(config.clone()), tls.clone())
        })
    }

    /// The database of a connection string of libpq or sqlx.
    pub(crate) fn from_url(url: &str) -> Result<Self, Unanswered> {
        settings(url)?;
        let url: Arc<str> = url.into();
        Ok(Self::connecting_with(move |startup| open_url(Arc::clone(&url), None, startup)))
    }

    /// Like [`from_url`](Self::from_url), but calls `password` for each connection.
    pub(crate) fn with_password<F>(
        url: &str,
        password: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<String, BoxError>> + Send + 'static,
    {
        let url: Arc<str> = url.into();
        let password = Arc::new(password);
        Self::connecting_with(move |startup| {
            let url = Arc::clone(&url);
            let password = Arc::clone(&password);
            async move { open_url(url, Some(fetch_password(password).await?), startup).await }
        })
    }

    fn connecting_with<F>(connect: impl Fn(Startup) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Session, Fault>> + Send + 'static,
    {
        Self {
            tasks: Tasks::on_current_runtime(),
            connect: Arc::new(move |startup| Box::pin(connect(startup))),
            schema: Arc::default(),
            server: Arc::default(),
            crowded: Arc::default(),
        }
    }

    pub(crate) const fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Whether the newest connection has reached `server`.
    pub(super) fn is_at(&self, server: ServerId) -> bool {
        self.server.is(server)
    }

    /// Opens a connection. A fault has no effect on the state.
    pub(super) async fn open(&self) -> Result<Opened, Fault> {
        let opening = async {
            let session = (self.connect)(Startup::default()).await?;
            let server = self.server.follow(&session).await?;
            let schema = self.schema.get_or_try_init(|| self.prepare(&session)).await?;
            Ok(Opened { session, server, schema: Encoded::text(schema) })
        };
        opening.await.map_err(|fault: Fault| {
            if fault.is_crowded() {
                self.crowded.notify_waiters();
            }
            // Settings that have worked before may work again, for example once a rotated password has arrived.
            let is_final = fault.kind == Kind::Refused && !self.schema.initialized();
            Fault { kind: if is_final { Kind::Refused } else { Kind::Unavailable }, ..fault }
        })
    }

    /// Returns when the server has had no room for a connection.
    pub(super) async fn crowded(&self) {
        self.crowded.notified().await;
    }

    /// Opens a connection that doesn't use the tables.
    pub(super) async fn open_named(&self, application_name: String) -> Result<Session, Fault> {
        (self.connect)(Startup { application_name: Some(application_name), options: "" }).await
    }

    /// Opens a connection for transactions of several statements, and returns it with the schema of the tables.
    pub(crate) async fn open_own(
        &self,
        may_create_tables: bool,
    ) -> Result<(Session, String), Fault> {
        let session = (self.connect)(Startup::default()).await?;
        if !may_create_tables && !schema::exists(&session).await? {
            let why = "this database has no tables of quorate: check its name, the user and the search path";
            return Err(refused(why.to_owned()));
        }
        let schema = schema::prepare(&session).await?;
        Ok((session, schema))
    }

    /// Brings the tables up to date, and returns their schema. Large indexes follow in the background.
    async fn prepare(&self, session: &Session) -> Result<String, Fault> {
        let schema = schema::prepare(session).await?;
        if !indexes::are_complete(session).await? {
            self.tasks.spawn("building indexes", indexes::complete(Arc::downgrade(&self.connect)));
        }
        Ok(schema)
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").finish_non_exhaustive()
    }
}

/// The user's function runs in a task of its own, so that a panic fails only this attempt.
async fn fetch_password<F>(
    password: Arc<impl Fn() -> F + Send + Sync + 'static>,
) -> Result<String, Fault>
where
    F: Future<Output = Result<String, BoxError>> + Send + 'static,
{
    let fetching = tokio::spawn(async move { timeout(PASSWORD_WITHIN, password()).await });
    let why = match fetching.await {
        Ok(Ok(Ok(password))) => return Ok(password),
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(_)) => format!("no result within {PASSWORD_WITHIN:?}"),
        Err(panic) => panic.to_string(),
    };
    Err(Fault::new(Kind::Unavailable, format!("cannot get the password for PostgreSQL: {why}")))
}

async fn open_url(
    url: Arc<str>,
    password: Option<String>,
    startup: Startup,
) -> Result<Session, Fault> {
    let reading = tokio::task::spawn_blocking(move || settings(&url));
    let (config, tls) = reading.await.map_err(|_| Fault::stopped())??;
    let mut config = startup.apply(config);
    if let Some(password) = password {
        config.password(password);
    }
    let fault = match Session::open(config.clone(), tls.clone()).await {
        Ok(session) => return Ok(session),
        Err(fault) => fault,
    };
    // Like libpq, try again without TLS if that is allowed and may help.
    let may_help = ["TLS handshake", "pg_hba.conf"].iter().any(|cause| fault.text.contains(cause));
    if may_help && config.get_ssl_mode() == SslMode::Prefer {
        config.ssl_mode(SslMode::Disable);
        if let Ok(session) = Session::open(config, tls).await {
            tracing::warn!(error = %fault, "connected to PostgreSQL without TLS, as `sslmode=prefer` allows");
            return Ok(session);
        }
    }
    Err(fault)
}

/// Parses `url`, and reads the environment and the files that it refers to.
#[cfg(feature = "tls")]
fn settings(url: &str) -> Result<(Config, tokio_postgres_rustls::MakeRustlsConnect), Fault> {
    let (config, tls) = connection_string::parse(url, variable).map_err(refused)?;
    Ok((config, super::tls::connector(&tls).map_err(refused)?))
}

#[cfg(not(feature = "tls"))]
fn settings(url: &str) -> Result<(Config, tokio_postgres::NoTls), Fault> {
    let (config, tls) = connection_string::parse(url, variable).map_err(refused)?;
    let has_files = tls.root.is_some() || tls.cert.is_some() || tls.key.is_some();
    if tls.mode > super::sslmode::SslMode::Prefer || has_files {
        let why = "this connection string needs TLS: enable the feature `tls` of quorate-postgres";
        return Err(refused(why.to_owned()));
    }
    Ok((config, tokio_postgres::NoTls))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn refused(why: String) -> Fault {
    Fault::new(Kind::Refused, why)
}

const PASSWORD_WITHIN: Duration = Duration::from_secs(10);
