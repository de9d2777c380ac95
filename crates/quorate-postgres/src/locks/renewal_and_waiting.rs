//! The task that extends all locks of a process and serves all its waiters, with one statement per tick.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Row;

use super::Table;
use super::expiry::Beat;
use crate::connection::{Fault, Kind, param};

pub(super) enum Request {
    Extend(Extend),
    Wait(Wait),
    /// This process has changed a lock or record, so its waiters need not wait for the next tick.
    Changed,
}

pub(super) struct Extend {
    pub(super) name: String,
    pub(super) token: i64,
    pub(super) owner: Option<String>,
    /// The longest time between the last tick and the one for this request.
    pub(super) gap: Duration,
    pub(super) asked: Instant,
    pub(super) reply: oneshot::Sender<Result<bool, Fault>>,
}

/// Waits until the digest of the locks and records in `names` differs from `seen`.
pub(super) struct Wait {
    pub(super) names: Range<String>,
    pub(super) seen: u64,
    pub(super) reply: oneshot::Sender<Result<u64, Fault>>,
}

pub(super) async fn run(table: Arc<Table>, mut requests: mpsc::Receiver<Request>) {
    let mut poller = Poller { table, extends: Vec::new(), waits: Vec::new(), gap: TICK };
    let mut last = Instant::now();
    loop {
        // This takes all requests that are ready before it looks at the time.
        let is_idle = poller.extends.is_empty() && poller.waits.is_empty();
        let request = if is_idle {
            Ok(requests.recv().await)
        } else {
            timeout_at(last + poller.gap, requests.recv()).await
        };
        match request {
            Ok(Some(request)) => poller.add(request),
            Ok(None) => return,
            Err(_) => {}
        }
        if Instant::now() >= last + poller.gap {
            for _ in 0..requests.len() {
                let Ok(request) = requests.try_recv() else { break };
                poller.add(request);
            }
            last = Instant::now();
            poller.tick().await;
        }
    }
}

struct Poller {
    table: Arc<Table>,
    extends: Vec<Extend>,
    waits: Vec<Wait>,
    /// The time from the last tick to the next one.
    gap: Duration,
}

impl Poller {
    fn add(&mut self, request: Request) {
        let gap = match &request {
            Request::Extend(extend) => extend.gap,
            Request::Wait(Wait { seen: 0, .. }) | Request::Changed => SOON,
            Request::Wait(_) => TICK,
        };
        self.gap = self.gap.min(gap);
        match request {
            Request::Extend(extend) => self.extends.push(extend),
            Request::Wait(wait) => self.waits.push(wait),
            Request::Changed => {}
        }
    }

    async fn tick(&mut self) {
        self.gap = TICK;
        self.extends.retain(|extend| !extend.reply.is_closed());
        self.waits.retain(|wait| !wait.reply.is_closed());
        if self.extends.is_empty() && self.waits.is_empty() {
            return;
        }
        match self.poll().await {
            Ok(row) => {
                self.answer_extends(&row);
                self.answer_waits(&row);
            }
            Err(fault) => {
                for extend in self.extends.drain(..) {
                    let _ = extend.reply.send(Err(fault.clone()));
                }
                for wait in self.waits.drain(..) {
                    let _ = wait.reply.send(Err(fault.clone()));
                }
            }
        }
    }

    async fn poll(&self) -> Result<Row, Fault> {
        let (names, tokens, owners): (Vec<_>, Vec<_>, Vec<_>) = self
            .extends
            .iter()
            .map(|extend| (extend.name.as_str(), extend.token, extend.owner.as_deref()))
            .collect();
        let (starts, ends): (Vec<_>, Vec<_>) = self
            .waits
            .iter()
            .map(|wait| (wait.names.start.as_str(), wait.names.end.as_str()))
            .collect();
        let params = [param(&names), param(&tokens), param(&owners), param(&starts), param(&ends)];
        // A dead connection is replaced while there is still time to extend the locks over a new one.
        let patience = self.table.patience();
        self.table.lanes.heartbeats().heartbeat("quorate_poll", &params, patience).await
    }

    fn answer_extends(&mut self, row: &Row) {
        let extends = std::mem::take(&mut self.extends);
        for (extend, is_extended) in
            extends.into_iter().zip(column::<Option<bool>>(row, "extended"))
        {
            if is_extended.is_none() && extend.asked.elapsed() < LOCKED_MAX {
                self.gap = SOON;
                self.extends.push(extend);
            } else {
                let locked = || {
                    Fault::new(
                        Kind::Unknown,
                        "another transaction has locked this row of `quorate_locks`",
                    )
                };
                let _ = extend.reply.send(is_extended.ok_or_else(locked));
            }
        }
    }

    fn answer_waits(&mut self, row: &Row) {
        let mut digests = vec![0_u64; self.waits.len()];
        let beats = column::<Option<i64>>(row, "beats").zip(column::<Option<i64>>(row, "ttls"));
        let found = column::<i64>(row, "ranges")
            .zip(column::<&str>(row, "names"))
            .zip(column::<i64>(row, "versions"));
        for (((range, name), version), (beat, ttl_ms)) in found.zip(beats) {
            let beat = beat.zip(ttl_ms).map(|(beat, ttl_ms)| Beat {
                token: version,
                beat,
                ttl: Duration::from_millis(ttl_ms.unsigned_abs()),
            });
            let is_held =
                beat.is_some_and(|beat| !self.table.heartbeats.observe(name, beat).is_zero());
            if let Some(digest) = digests.get_mut(range as usize - 1) {
                let mut hash = DefaultHasher::new();
                // The token of a free lock counts, too, or a waiter would miss a holder that came and went.
                (name, version, is_held).hash(&mut hash);
                *digest = digest.wrapping_add(hash.finish());
            }
        }
        for (wait, digest) in std::mem::take(&mut self.waits).into_iter().zip(digests) {
            // A caller that has seen nothing yet passes 0, so no digest may be 0.
            let digest = digest.max(1);
            if digest == wait.seen {
                self.waits.push(wait);
            } else {
                let _ = wait.reply.send(Ok(digest));
            }
        }
    }
}

/// The elements of an array, which is null if it is empty.
fn column<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a Row,
    name: &str,
) -> std::vec::IntoIter<T> {
    row.get::<_, Option<Vec<T>>>(name).unwrap_or_default().into_iter()
}

pub(super) const TICK: Duration = Duration::from_millis(250);
const SOON: Duration = Duration::from_millis(10);

/// How long an extension is repeated while another transaction has locked its row.
const LOCKED_MAX: Duration = Duration::from_secs(2);
