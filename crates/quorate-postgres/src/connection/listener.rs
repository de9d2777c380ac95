//! [`Listener`]: passes the database's notifications on, so that a poll needn't wait for its tick.
//!
//! A notification may be lost at any time, so nothing relies on one. `LISTEN` is session state. It has a connection of
//! its own, which is closed unless it leads directly to the server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::current_server::ServerId;
use super::database::Database;
use super::fault::{Fault, Kind};
use super::schema::respond;
use super::session::Session;

/// It connects with its first subscription.
#[derive(Debug, Clone)]
pub(crate) struct Listener {
    channels: Arc<Channels>,
    subscribed: watch::Sender<()>,
}

type Channels = Mutex<BTreeMap<&'static str, Subscription>>;

struct Subscription {
    handle: Box<dyn Fn(&str) + Send>,
    is_active: bool,
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscription").field("is_active", &self.is_active).finish_non_exhaustive()
    }
}

impl Listener {
    pub(crate) fn start(database: &Database) -> Self {
        let channels = Arc::default();
        let (subscribed, subscriptions) = watch::channel(());
        let mut in_use = subscriptions.clone();
        let task =
            Task { database: database.clone(), channels: Arc::clone(&channels), subscriptions };
        database.tasks().spawn("listening to PostgreSQL", async move {
            tokio::select! {
                biased;
                () = async { while in_use.changed().await.is_ok() {} } => {}
                () = task.run() => {}
            }
        });
        Self { channels, subscribed }
    }

    /// Gives each payload of `channel` to `handle`, and an empty one whenever listening begins. A channel keeps its first
    /// `handle`.
    pub(crate) fn subscribe(&self, channel: &'static str, handle: impl Fn(&str) + Send + 'static) {
        self.channels.lock().entry(channel).or_insert_with(|| {
            self.subscribed.send_replace(());
            Subscription { handle: Box::new(handle), is_active: false }
        });
    }

    /// Whether the notifications of `channel` arrive, as far as this process knows.
    pub(crate) fn is_active(&self, channel: &str) -> bool {
        self.channels.lock().get(channel).is_some_and(|subscription| subscription.is_active)
    }
}

struct Task {
    database: Database,
    channels: Arc<Channels>,
    subscriptions: watch::Receiver<()>,
}

impl Task {
    async fn run(mut self) {
        let _ = self.subscriptions.changed().await;
        let mut pause = PAUSE_MIN;
        loop {
            let fault = match self.open_direct().await {
                Ok(Some(session)) => self.listen(session).await,
                Ok(None) => {
                    return tracing::debug!(
                        "behind a pooler, or with a standby and a `statement_timeout`, waiters only poll"
                    );
                }
                Err(fault) => fault,
            };
            for subscription in self.channels.lock().values_mut() {
                if std::mem::take(&mut subscription.is_active) {
                    pause = PAUSE_MIN;
                }
            }
            tracing::debug!(%fault, "cannot listen to PostgreSQL, so waiters only poll for now");
            sleep(if fault.is_crowded() { PAUSE_WHEN_CROWDED } else { pause }).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    /// `None` behind a pooler, or if writes can't notify.
    ///
    /// A server process keeps the name with which it was started. One that a pooler lends has had another.
    async fn open_direct(&self) -> Result<Option<Session>, Fault> {
        const IS_USEFUL: &str = "SELECT reset_val = $1 AND quorate_may_commit() FROM pg_settings WHERE name = 'application_name'";
        let name = format!("quorate listener {:x}", quorate_core::entropy());
        let session = self.database.open_named(name.clone()).await?;
        let row =
            respond(session.client().query_typed_one(IS_USEFUL, &[(&name, Type::TEXT)])).await?;
        Ok(row.get::<_, bool>(0).then_some(session))
    }

    /// Returns why it has stopped.
    async fn listen(&mut self, mut session: Session) -> Fault {
        loop {
            if let Err(fault) = self.check_and_activate(&session).await {
                return fault;
            }
            tokio::select! {
                biased;
                () = self.database.crowded() => {
                    let fault = Fault::new(Kind::Unavailable, "the server needs the connection");
                    return Fault { code: Some(SqlState::TOO_MANY_CONNECTIONS), ..fault };
                }
                _ = self.subscriptions.changed() => {}
                () = sleep(CHECK_EVERY) => {}
                () = pass_on(&mut session, &self.channels) => {
                    return Fault::new(Kind::Unavailable, "the connection has ended");
                }
            }
        }
    }

    async fn check_and_activate(&self, session: &Session) -> Result<(), Fault> {
        if !self.database.is_at(ServerId::of(session).await?) {
            return Err(Fault::new(
                Kind::Unavailable,
                "the other connections lead to another server",
            ));
        }
        while let Some(channel) = self.first_inactive() {
            respond(session.client().batch_execute(&format!("LISTEN {channel}"))).await?;
            if let Some(subscription) = self.channels.lock().get_mut(channel) {
                subscription.is_active = true;
                (subscription.handle)("");
            }
        }
        Ok(())
    }

    fn first_inactive(&self) -> Option<&'static str> {
        self.channels.lock().iter().find(|(_, it)| !it.is_active).map(|(channel, _)| *channel)
    }
}

async fn pass_on(session: &mut Session, channels: &Channels) {
    while let Some(notification) = session.next_notification().await {
        if let Some(subscription) = channels.lock().get(notification.channel()) {
            (subscription.handle)(notification.payload());
        }
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(10);
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// If the server runs out of connections, the others matter more.
const PAUSE_WHEN_CROWDED: Duration = Duration::from_secs(600);
