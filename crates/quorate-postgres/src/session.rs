//! The connection to the database. A task makes it again when it has failed.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::Unanswered;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, Error, Socket};

use crate::servers::{name, servers};

/// The newest connection with its number, or why there is none.
type Connected = Result<(u64, Arc<Client>), Unanswered>;

/// One connection, which several calls use at the same time.
#[derive(Debug)]
pub(crate) struct Session {
    /// `None` until an attempt to connect has ended.
    client: watch::Receiver<Option<Connected>>,
    /// The newest connection that must be replaced.
    failed: Arc<watch::Sender<u64>>,
}

impl Session {
    pub(crate) fn open<T>(mut config: Config, tls: T) -> Self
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
        let mut failures = failed.subscribe();
        tokio::spawn(async move {
            let servers = servers(&config);
            for number in 1.. {
                let (client, connection) = loop {
                    match connect(&servers, &tls).await {
                        Ok(connected) => break connected,
                        Err(error) => drop(sender.send_replace(Some(Err(error)))),
                    }
                    if sender.is_closed() {
                        return;
                    }
                    tokio::time::sleep(RETRY).await;
                };
                let cancel = client.cancel_token();
                sender.send_replace(Some(Ok((number, Arc::new(client)))));
                tokio::pin!(connection);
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
                    // The reason is in the answers to the calls.
                    _ = &mut connection => {}
                    () = has_failed => {
                        // Otherwise a call that waits for a lock in the database would keep its server process.
                        let tls = tls.clone();
                        tokio::spawn(timeout(CONNECT_WITHIN, async move { cancel.cancel_query(tls).await }));
                    }
                }
                sender.send_replace(None);
            }
        });
        Self { client, failed }
    }

    /// Asks the database. After an unknown outcome the next call gets a new connection.
    pub(crate) async fn ask<T, F>(
        &self,
        call: impl FnOnce(Arc<Client>) -> F,
    ) -> Result<T, Unanswered>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let answer = async {
            let mut client = self.client.clone();
            let client = client.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
            let (number, client) = client.unwrap_or(Err(Unanswered::Stopped))?;
            let mut unanswered = Unanswering { session: self, number, since: Instant::now() };
            let answer = call(client).await.map_err(|error| self::unanswered("", &error));
            if matches!(answer, Err(Unanswered::Unknown(_))) {
                self.replace(number);
            }
            unanswered.number = 0;
            answer
        };
        timeout(ANSWER_WITHIN, answer).await.unwrap_or_else(|_| {
            Err(Unanswered::Unknown("PostgreSQL did not respond in time".to_owned()))
        })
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

/// A call without an answer. If its caller gives up, the connection may be silent.
struct Unanswering<'a> {
    session: &'a Session,
    /// The connection; 0 after an answer.
    number: u64,
    since: Instant,
}

impl Drop for Unanswering<'_> {
    fn drop(&mut self) {
        if self.since.elapsed() >= SILENT_AFTER {
            self.session.replace(self.number);
        }
    }
}

/// Connects to the first of `servers` that accepts writes.
async fn connect<T>(
    servers: &[Config],
    tls: &T,
) -> Result<(Client, tokio_postgres::Connection<Socket, T::Stream>), Unanswered>
where
    T: MakeTlsConnect<Socket> + Clone,
{
    let mut first_error = None;
    for server in servers {
        let within = server.get_connect_timeout().copied().unwrap_or(CONNECT_WITHIN);
        let error = match timeout(within, server.connect(tls.clone())).await {
            Ok(Ok(connected)) => return Ok(connected),
            Ok(Err(error)) => unanswered(&name(server), &error),
            Err(_) => Unanswered::Unknown(format!("PostgreSQL{} is not responding", name(server))),
        };
        first_error.get_or_insert(error);
    }
    let no_host = || Unanswered::Refused("name the host of the database: `host=db`".to_owned());
    Err(first_error.unwrap_or_else(no_host))
}

/// The error for a caller: `Refused` if it can only end with another configuration.
fn unanswered(server: &str, error: &Error) -> Unanswered {
    let cause = error.source().map_or_else(String::new, |cause| format!(": {cause}"));
    let text = format!("PostgreSQL{server}: {error}{cause}");
    match error.code().and_then(|code: &SqlState| code.code().get(..2)) {
        // There is no such table, or no right to use it.
        Some("42") => Unanswered::Refused(format!(
            "{text}. Run `quorate_postgres::SETUP` as the owner of the other tables, and let this role use them"
        )),
        // Wrong passwords, roles and databases.
        Some("28" | "3D") => Unanswered::Refused(text),
        _ => Unanswered::Unknown(text),
    }
}

/// How long a call waits for PostgreSQL.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// How long one of several servers may take to accept a connection.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// After this time, a call that its caller gives up counts as a failure of the connection.
const SILENT_AFTER: Duration = Duration::from_millis(250);

/// The pause before the next attempt to connect.
const RETRY: Duration = Duration::from_millis(100);
