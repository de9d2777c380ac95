//! [`Pipeline`]: sends the statements of a connection in order, and notices when it has died.
//!
//! A connection is given up only if it breaks, leads to a standby, or returns nothing at all for a while. A statement is
//! never cancelled: if a commit is waiting for a synchronous standby, that would reveal data that a failover can lose.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::stream::{FuturesOrdered, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout_at};
use tokio_postgres::{Client, Error, Row};

use super::fault::{Fault, Kind, ends_connection};
use super::session::Session;
use super::sql_parameters::Encoded;
use super::statement::{Access, Statement};

pub(super) struct Pipeline {
    queue: mpsc::UnboundedReceiver<Statement>,
    /// Taken from the queue, but not sent yet.
    waiting: VecDeque<Statement>,
    /// The statements that await their responses, and when each was sent.
    sent: VecDeque<(Statement, Instant)>,
    /// When the connection was opened, or the last response arrived.
    heard_at: Instant,
    /// Whether the last response was late or missing. A slow database gets more time, as reconnecting would not help.
    is_slow: bool,
}

impl Pipeline {
    pub(super) fn new(queue: mpsc::UnboundedReceiver<Statement>) -> Self {
        Self {
            queue,
            waiting: VecDeque::new(),
            sent: VecDeque::new(),
            heard_at: Instant::now(),
            is_slow: false,
        }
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
    pub(super) async fn serve(&mut self, session: &Session, schema: &str) {
        let schema = Encoded::text(schema);
        let client = session.client();
        // Counting ticks instead of time keeps a pause of this process from looking like silence.
        let silent_ticks = AtomicU32::new(0);
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut responses = FuturesOrdered::new();
        let mut is_ending = false;
        self.heard_at = Instant::now();
        loop {
            is_ending |= client.is_closed();
            if is_ending && self.sent.is_empty() {
                return;
            }
            while !is_ending && let Some(statement) = self.next_to_send() {
                let (sql, params) = statement.in_schema(&schema);
                responses.push_back(execute(client, sql, params, &silent_ticks));
                self.sent.push_back((statement, Instant::now()));
            }
            tokio::select! {
                biased;
                Some(response) = responses.next() => {
                    silent_ticks.store(0, Ordering::Relaxed);
                    is_ending |= response.as_ref().is_err_and(ends_connection);
                    self.received(response);
                }
                _ = ticks.tick(), if !self.sent.is_empty() => {
                    if TICK * silent_ticks.fetch_add(1, Ordering::Relaxed) >= self.patience() {
                        return self.give_up();
                    }
                }
                statement = self.queue.recv() => {
                    let Some(statement) = statement else { return };
                    self.waiting.push_back(statement);
                }
            }
        }
    }

    /// A write over a connection that has died while idle would end as unknown, so it waits for a sign of life.
    fn next_to_send(&mut self) -> Option<Statement> {
        self.waiting.retain(Statement::is_awaited);
        let is_write = self.waiting.front()?.access() != Access::Read;
        let is_quiet = self.heard_at.elapsed() >= IDLE_AFTER;
        if is_quiet && self.sent.is_empty() {
            // The last response says nothing about the connection any more.
            self.is_slow = false;
        }
        if is_write && is_quiet {
            return self.sent.is_empty().then(Statement::probe);
        }
        self.waiting.pop_front()
    }

    fn received(&mut self, response: Result<Vec<Row>, Error>) {
        self.heard_at = Instant::now();
        let Some((statement, sent_at)) = self.sent.pop_front() else { return };
        self.is_slow = sent_at.elapsed() > SLOW_AFTER;
        match response {
            Ok(rows) => statement.answer(Ok(rows)),
            Err(error) if ends_connection(&error) => {
                self.waiting.extend(statement.lost(Fault::of("", &error)));
            }
            Err(error) => statement.answer(Err(Fault::of("", &error))),
        }
    }

    /// How long the connection may be silent.
    fn patience(&self) -> Duration {
        let Some((first, _)) = self.sent.front() else { return PATIENCE_MAX };
        if self.is_slow {
            return PATIENCE_MAX + first.upload_time();
        }
        let mut shortest =
            if first.access() == Access::Read { READ_PATIENCE } else { PATIENCE_MAX };
        for statement in self.sent.iter().map(|(statement, _)| statement).chain(&self.waiting) {
            if let Access::Heartbeat { patience } = statement.access() {
                shortest = shortest.min(patience);
            }
        }
        shortest + first.upload_time()
    }

    fn give_up(&mut self) {
        tracing::warn!("PostgreSQL has not responded for {:?}; reconnecting", self.patience());
        self.is_slow = true;
        while let Some((statement, _)) = self.sent.pop_front() {
            self.waiting.extend(statement.lost(Fault::late(Kind::Unknown)));
        }
    }
}

/// Each row ends a silence, so that a large result may take its time.
async fn execute(
    client: &Client,
    sql: String,
    params: Vec<Encoded>,
    silent_ticks: &AtomicU32,
) -> Result<Vec<Row>, Error> {
    let typed = params.iter().map(Encoded::typed);
    let mut stream = pin!(client.query_typed_raw(&sql, typed).await?);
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
