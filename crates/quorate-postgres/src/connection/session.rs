//! [`Session`]: one open connection to the primary server.

use std::future::poll_fn;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{AsyncMessage, Client, Config, Connection, Notification, Socket};

use super::fault::{Fault, Kind};
use super::multiple_hosts::{at_each_address, name, servers};

/// Dropping it closes the connection.
pub(crate) struct Session {
    client: Client,
    /// The `options` with which it was opened.
    options: String,
    notifications: mpsc::Receiver<Notification>,
    /// Tells the task that drives the connection when the session is dropped.
    _in_use: oneshot::Sender<()>,
}

impl Session {
    /// Connects to the first server of `config` that accepts writes.
    pub(super) async fn open<T>(config: Config, tls: T) -> Result<Self, Fault>
    where
        T: MakeTlsConnect<Socket> + Clone,
        T::Stream: Send + 'static,
    {
        let servers = servers(&with_defaults(config));
        let default_timeout = if servers.len() == 1 { ONLY_SERVER_WITHIN } else { SERVER_WITHIN };
        let mut faults = Vec::new();
        for server in servers {
            let within = server.get_connect_timeout().copied().unwrap_or(default_timeout);
            for server in at_each_address(server, within).await {
                match Self::open_within(within, &server, tls.clone()).await {
                    Ok(session) => return Ok(session),
                    Err(fault) => faults.push(fault),
                }
            }
        }
        faults.dedup_by(|next, first| next.text == first.text);
        let all = faults
            .into_iter()
            .reduce(|first, next| Fault { text: format!("{first}; {next}"), ..first });
        Err(all.unwrap_or_else(|| Fault::new(Kind::Refused, NO_HOST)))
    }

    async fn open_within<T>(within: Duration, server: &Config, tls: T) -> Result<Self, Fault>
    where
        T: MakeTlsConnect<Socket>,
        T::Stream: Send + 'static,
    {
        let name = name(server);
        let Ok(connected) = timeout(within, server.connect(tls)).await else {
            let text = format!(
                "PostgreSQL{name} did not accept a connection within {within:?} (`connect_timeout`)"
            );
            return Err(Fault::new(Kind::Unavailable, text));
        };
        let (client, connection) =
            connected.map_err(|error| Fault::of_connecting(&name, &error))?;
        let (in_use, dropped) = oneshot::channel();
        let (notify, notifications) = mpsc::channel(NOTIFICATIONS_MAX);
        tokio::spawn(drive(connection, notify, dropped));
        let options = server.get_options().unwrap_or_default().to_owned();
        Ok(Self { client, options, notifications, _in_use: in_use })
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    pub(super) fn options(&self) -> &str {
        &self.options
    }

    /// `None` once the connection has ended.
    pub(super) async fn next_notification(&mut self) -> Option<Notification> {
        self.notifications.recv().await
    }
}

fn with_defaults(mut config: Config) -> Config {
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    if config.get_application_name().is_none() {
        config.application_name("quorate");
    }
    if config.get_keepalives_idle() == Config::new().get_keepalives_idle() {
        config.keepalives_idle(KEEPALIVE_AFTER);
    }
    config
}

/// Exchanges messages until the connection ends, or its session is dropped.
async fn drive<T: AsyncRead + AsyncWrite + Unpin>(
    mut connection: Connection<Socket, T>,
    notify: mpsc::Sender<Notification>,
    dropped: oneshot::Receiver<()>,
) {
    tokio::select! {
        biased;
        () = exchange(&mut connection, notify) => {}
        // Without its client, a working connection says goodbye and ends.
        _ = dropped => drop(timeout(GOODBYE_WITHIN, connection).await),
    }
}

/// The statement in flight reports why the connection has ended.
async fn exchange<T: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut Connection<Socket, T>,
    notify: mpsc::Sender<Notification>,
) {
    while let Some(Ok(message)) = poll_fn(|cx| connection.poll_message(cx)).await {
        let notice = match message {
            AsyncMessage::Notice(notice) => notice,
            AsyncMessage::Notification(notification) => {
                // If the queue is full, a poll makes up for it.
                let _ = notify.try_send(notification);
                continue;
            }
            _ => continue,
        };
        // If somebody cancels a commit's wait for its standby, the server only warns. Dropping the connection before the
        // response makes the outcome unknown, which it is.
        if notice.routine() == Some("SyncRepWaitForLSN") {
            return tracing::warn!("PostgreSQL did not replicate a commit: {notice}");
        }
        tracing::debug!("PostgreSQL: {notice}");
    }
}

const NO_HOST: &str = "name the host of the database: `host=db`";

/// How long a server may take to accept a connection, if it is the only one or one of several.
const ONLY_SERVER_WITHIN: Duration = Duration::from_secs(10);
const SERVER_WITHIN: Duration = Duration::from_secs(2);

const NOTIFICATIONS_MAX: usize = 1_024;
const GOODBYE_WITHIN: Duration = Duration::from_millis(100);

/// The default of two hours is longer than NAT gateways remember a connection.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);
