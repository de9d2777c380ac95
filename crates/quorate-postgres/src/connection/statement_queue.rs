//! [`StatementQueue`]: sends the statements of a connection one at a time, and notices when it has died.
//!
//! Statements are never pipelined. PgBouncer 1.18 gives the server connection to another client when a response
//! ends, even if it has forwarded half of the next statement. That client's bytes then become our parameters.
//!
//! A connection is given up only if it breaks, leads to a standby or to another server than the newest connection, or
//! returns nothing at all for a while. A statement is never cancelled: if a commit is waiting for a synchronous standby,
//! that would reveal data that a failover can lose.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout_at};
use tokio_postgres::{Client, Error, Row};

use super::fault::{Fault, Kind, ends_connection};
use super::session::Session;
use super::sql_parameters::Encoded;
use super::statement::{Access, Statement};

pub(super) struct StatementQueue {
    queue: mpsc::UnboundedReceiver<Statement>,
    /// Taken from the queue, but not sent yet.
    waiting: VecDeque<Statement>,
    /// When the connection was opened, or the last response arrived.
    heard_at: Instant,
    /// Whether the last response was late or missing. A slow database gets more time, as reconnecting would not help.
    is_slow: bool,
}

impl StatementQueue {
    pub(super) fn new(queue: mpsc::UnboundedReceiver<Statement>) -> Self {
        Self { queue, waiting: VecDeque::new(), heard_at: Instant::now(), is_slow: false }
    }

    /// Waits for a statement. Returns `false` once all lanes are dropped.
    pub(super) async fn has_work(&mut self) -> bool {
        self.waiting.retain(Statement::is_awaited);
        if self.waiting.is_empty() {
            self.waiting.extend(self.queue.recv().await);
        }
        !self.waiting.is_empty()
    }

    /// Fails the waiting statements, and those that arrive before `until`.
    pub(super) async fn refuse_until(&mut self, until: Instant, fault: &Fault) {
        for statement in self.waiting.drain(..) {
            statement.answer(Err(fault.clone()));
        }
        while Instant::now() < until
            && let Ok(Some(statement)) = timeout_at(until, self.queue.recv()).await
        {
            statement.answer(Err(fault.clone()));
        }
    }

    /// Runs statements until `session` must be replaced, or all lanes are dropped.
    pub(super) async fn serve(
        &mut self,
        session: &Session,
        schema: &str,
        is_current: impl Fn() -> bool,
    ) {
        let schema = Encoded::text(schema);
        let client = session.client();
        self.heard_at = Instant::now();
        while self.has_work().await && !client.is_closed() && is_current() {
            let Some(statement) = self.next_to_send() else { continue };
            match self.exchange(client, &statement, &schema).await {
                Some(Ok(rows)) => statement.answer(Ok(rows)),
                Some(Err(error)) if ends_connection(&error) => {
                    return self.waiting.extend(statement.lost(Fault::of("", &error)));
                }
                Some(Err(error)) => statement.answer(Err(Fault::of("", &error))),
                None => return self.waiting.extend(statement.lost(Fault::late(Kind::Unknown))),
            }
        }
    }

    /// A write over a connection that has died while idle would end as unknown, so it waits for a sign of life.
    fn next_to_send(&mut self) -> Option<Statement> {
        self.waiting.retain(Statement::is_awaited);
        let is_write = self.waiting.front()?.access() != Access::Read;
        if self.heard_at.elapsed() >= IDLE_AFTER {
            // The last response says nothing about the connection any more.
            self.is_slow = false;
            if is_write {
                return Some(Statement::probe());
            }
        }
        self.waiting.pop_front()
    }

    /// Sends `statement` and returns its response; `None` if the connection stays silent, or all lanes are dropped.
    async fn exchange(
        &mut self,
        client: &Client,
        statement: &Statement,
        schema: &Encoded,
    ) -> Option<Result<Vec<Row>, Error>> {
        let sent_at = Instant::now();
        // Counting ticks instead of time keeps a pause of this process from looking like silence.
        let silent_ticks = AtomicU32::new(0);
        let mut ticks = interval_at(sent_at + TICK, TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (sql, params) = statement.in_schema(schema);
        let mut response = pin!(execute(client, &sql, &params, &silent_ticks));
        loop {
            tokio::select! {
                biased;
                response = &mut response => {
                    self.heard_at = Instant::now();
                    self.is_slow = sent_at.elapsed() > SLOW_AFTER;
                    return Some(response);
                }
                _ = ticks.tick() => {
                    let silence = TICK * (silent_ticks.fetch_add(1, Ordering::Relaxed) + 1);
                    if silence >= self.patience(statement) {
                        tracing::warn!("PostgreSQL has not responded for {silence:?}; reconnecting");
                        self.is_slow = true;
                        return None;
                    }
                }
                // A heartbeat that arrives meanwhile shortens the patience.
                next = self.queue.recv() => self.waiting.push_back(next?),
            }
        }
    }

    /// How long the connection may be silent after `sent`.
    fn patience(&self, sent: &Statement) -> Duration {
        if self.is_slow {
            return PATIENCE_MAX + sent.upload_time();
        }
        let mut shortest = if sent.access() == Access::Read { READ_PATIENCE } else { PATIENCE_MAX };
        for statement in self.waiting.iter().chain([sent]) {
            if let Access::Heartbeat { patience } = statement.access() {
                shortest = shortest.min(patience);
            }
        }
        shortest + sent.upload_time()
    }
}

/// Runs a statement, and returns once the server is ready for the next one.
async fn execute(
    client: &Client,
    sql: &str,
    params: &[Encoded],
    silent_ticks: &AtomicU32,
) -> Result<Vec<Row>, Error> {
    let result = fetch_rows(client, sql, params, silent_ticks).await;
    if result.as_ref().is_err_and(|error| !ends_connection(error)) {
        // An error is reported before the end of its response. If this fails, the next statement finds the client closed.
        silent_ticks.store(0, Ordering::Relaxed);
        let _ = client.check_connection().await;
    }
    result
}

/// Each row ends a silence, so that a large result may take its time.
async fn fetch_rows(
    client: &Client,
    sql: &str,
    params: &[Encoded],
    silent_ticks: &AtomicU32,
) -> Result<Vec<Row>, Error> {
    let typed = params.iter().map(Encoded::typed);
    let mut stream = pin!(client.query_typed_raw(sql, typed).await?);
    let mut rows = Vec::new();
    while let Some(row) = stream.try_next().await? {
        silent_ticks.store(0, Ordering::Relaxed);
        rows.push(row);
    }
    Ok(rows)
}

const TICK: Duration = Duration::from_millis(100);

/// A connection that was quiet for this long may have died unnoticed.
const IDLE_AFTER: Duration = Duration::from_secs(1);

const SLOW_AFTER: Duration = Duration::from_secs(1);

/// Longer than a read's lock timeout, and short enough that an update can replace two connections within its 5 s.
const READ_PATIENCE: Duration = Duration::from_secs(2);

const PATIENCE_MAX: Duration = Duration::from_secs(5);
