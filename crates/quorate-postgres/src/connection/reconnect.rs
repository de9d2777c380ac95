//! The task of a connection. It connects when a statement is waiting, with exponential backoff after a failure.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::database::Database;
use super::fault::Fault;
use super::statement::Statement;
use super::statement_queue::StatementQueue;

pub(super) async fn run(database: Database, queue: mpsc::UnboundedReceiver<Statement>) {
    let mut statements = StatementQueue::new(queue);
    let mut outage: Option<Outage> = None;
    while statements.has_work().await {
        match database.open().await {
            Ok(opened) => {
                if outage.take().is_some_and(|outage| outage.warned_at.is_some()) {
                    tracing::info!("connected to PostgreSQL");
                }
                statements.serve(&database, opened).await;
            }
            Err(fault) => {
                let outage = outage.get_or_insert_default();
                let until = Instant::now() + outage.next_pause(&fault);
                statements.refuse_until(until, &fault).await;
            }
        }
    }
}

/// Consecutive attempts to connect that have failed.
#[derive(Default)]
struct Outage {
    pause: Duration,
    warned_at: Option<Instant>,
}

impl Outage {
    fn next_pause(&mut self, error: &Fault) -> Duration {
        // The first error goes only to its caller, who may well give up.
        let is_repeated = !self.pause.is_zero();
        if is_repeated && self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            tracing::warn!(%error, "cannot connect to PostgreSQL; retrying");
            self.warned_at = Some(Instant::now());
        }
        self.pause = (self.pause * 3 / 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.pause
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
const WARN_EVERY: Duration = Duration::from_secs(60);
