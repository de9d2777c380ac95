//! One connection to the database, which a task replaces when it has failed.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{AsyncMessage, Client, Config, Error, Socket};

use super::multiple_hosts::{name, servers};
use super::{Fault, Kind};

/// The newest connection with its number, or why there is none.
type Connected = Result<(u64, Arc<Client>), Fault>;

/// One connection, which several calls use at the same time.
#[derive(Debug)]
pub(crate) struct Session {
    /// `None` until an attempt to connect has ended.
    client: watch::Receiver<Option<Connected>>,
    /// The newest connection that must be replaced.
    failed: Arc<watch::Sender<u64>>,
}

impl Session {
    pub(super) fn open<T>(runtime: &Handle, mut config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        // Of several servers, only the primary can store locks.
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        if config.get_application_name().is_none() {
            config.application_name("quorate");
        }
        let (sender, client) = watch::channel(None);
        let failed = Arc::new(watch::Sender::new(0));
        runtime.spawn(keep_connected(config, tls, sender, failed.subscribe()));
        Self { client, failed }
    }

    /// Runs `call`. After an unknown outcome, the next call gets a new connection.
    pub(super) async fn ask<T, F>(&self, call: impl FnOnce(Arc<Client>) -> F) -> Result<T, Fault>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut client = self.client.clone();
        // Each attempt to connect has a timeout.
        let client = client.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        let (number, client) = client.unwrap_or_else(|| Err(Fault::stopped()))?;
        if client.is_closed() {
            return Err(Fault::new(Kind::Unavailable, "the connection to PostgreSQL was closed"));
        }
        let mut pending =
            PendingCall { session: self, connection: Some(number), since: Instant::now() };
        let answer = match timeout(ANSWER_WITHIN, call(client)).await {
            Ok(answer) => answer.map_err(|error| Fault::of("", &error)),
            Err(_) => Err(Fault::late(Kind::Unknown)),
        };
        if answer.as_ref().is_err_and(Fault::needs_reconnect) {
            self.replace(number);
        }
        pending.connection = None;
        answer
    }

    /// Replaces the connection `number`, unless that has happened already.
    fn replace(&self, number: u64) {
        self.failed.send_if_modified(|failed| {
            let is_news = *failed < number;
            *failed = number.max(*failed);
            is_news
        });
    }
}

/// Connects, and reconnects after each failure, until the session is dropped.
async fn keep_connected<T>(
    config: Config,
    tls: T,
    sender: watch::Sender<Option<Connected>>,
    mut failures: watch::Receiver<u64>,
) where
    T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
    T::Stream: Send,
    T::TlsConnect: Send,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    let servers = servers(&config);
    for number in 1.. {
        let Some((client, mut connection)) = connect_with_retries(&servers, &tls, &sender).await
        else {
            return;
        };
        let cancel = client.cancel_token();
        sender.send_replace(Some(Ok((number, Arc::new(client)))));
        let has_failed = async {
            if failures.wait_for(|failed| *failed >= number).await.is_err() {
                // The session is closed.
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = sender.closed() => {
                // The connection ends when its client is dropped.
                sender.send_replace(None);
                let _ = timeout(CONNECT_WITHIN, connection).await;
                return;
            }
            // The calls that were using the connection report why it ended.
            () = drive(&mut connection) => {}
            () = has_failed => {
                // Otherwise a call that waits for a lock in the database would keep its server process.
                let tls = tls.clone();
                tokio::spawn(timeout(CONNECT_WITHIN, async move { cancel.cancel_query(tls).await }));
            }
        }
        sender.send_replace(None);
    }
}

/// Connects with exponential backoff, and publishes each error to the callers. Returns `None` if the session is dropped.
async fn connect_with_retries<T>(
    servers: &[Config],
    tls: &T,
    sender: &watch::Sender<Option<Connected>>,
) -> Option<(Client, tokio_postgres::Connection<Socket, T::Stream>)>
where
    T: MakeTlsConnect<Socket> + Clone,
{
    let mut pause = PAUSE_MIN;
    let mut warned_at: Option<Instant> = None;
    loop {
        let error = match connect(servers, tls).await {
            Ok(connected) => {
                if warned_at.is_some() {
                    tracing::info!("connected to PostgreSQL");
                }
                return Some(connected);
            }
            Err(error) => error,
        };
        if warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            tracing::warn!(%error, "cannot connect to PostgreSQL; retrying");
            warned_at = Some(Instant::now());
        }
        sender.send_replace(Some(Err(error)));
        if timeout(pause, sender.closed()).await.is_ok() {
            return None;
        }
        pause = (pause * 3 / 2).min(PAUSE_MAX);
    }
}

/// Exchanges messages until the connection ends, or must end.
async fn drive<T: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut tokio_postgres::Connection<Socket, T>,
) {
    while let Some(Ok(message)) = poll_fn(|cx| connection.poll_message(cx)).await {
        let AsyncMessage::Notice(notice) = message else { continue };
        // A statement timeout ends a commit's wait for its standby with only a warning. Dropping the connection before the
        // response makes the outcome unknown, which it is.
        if notice.routine() == Some("SyncRepWaitForLSN") {
            return tracing::warn!("PostgreSQL did not replicate a commit in time: {notice}");
        }
        tracing::debug!("PostgreSQL: {notice}");
    }
}

/// A call that waits for its response. If the caller gives up after a while, the connection may be dead, so it is replaced.
struct PendingCall<'a> {
    session: &'a Session,
    /// The number of the connection, until the response arrives.
    connection: Option<u64>,
    since: Instant,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.connection
            && self.since.elapsed() >= SILENT_AFTER
        {
            self.session.replace(number);
        }
    }
}

/// Connects to the first of `servers` that accepts writes.
async fn connect<T>(
    servers: &[Config],
    tls: &T,
) -> Result<(Client, tokio_postgres::Connection<Socket, T::Stream>), Fault>
where
    T: MakeTlsConnect<Socket> + Clone,
{
    let mut errors = Vec::new();
    for server in servers {
        let default =
            if servers.len() == 1 { CONNECT_TO_ONLY_SERVER_WITHIN } else { CONNECT_WITHIN };
        let within = server.get_connect_timeout().copied().unwrap_or(default);
        errors.push(match timeout(within, server.connect(tls.clone())).await {
            Ok(Ok(connected)) => return Ok(connected),
            Ok(Err(error)) => Fault::of(&name(server), &error).without_effect(),
            Err(_) => Fault::new(
                Kind::Unavailable,
                format!("PostgreSQL{} did not accept a connection within {within:?} (`connect_timeout`)", name(server)),
            ),
        });
    }
    let all = errors
        .into_iter()
        .reduce(|first, next| Fault { text: format!("{first}; {next}"), ..first });
    Err(all
        .unwrap_or_else(|| Fault::new(Kind::Refused, "name the host of the database: `host=db`")))
}

/// How long a call waits for PostgreSQL.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// How long one of several servers may take to accept a connection.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// After this time, a call that its caller gives up counts as a failure of the connection.
const SILENT_AFTER: Duration = Duration::from_millis(250);

const CONNECT_TO_ONLY_SERVER_WITHIN: Duration = Duration::from_secs(10);

/// The pauses between attempts to connect.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(3);

const WARN_EVERY: Duration = Duration::from_secs(60);
