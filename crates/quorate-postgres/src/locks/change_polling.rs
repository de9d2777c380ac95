//! The task that serves all callers that wait for a change of locks or records, with one statement per tick.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::expiry::Beat;
use super::{SOON, TICK, Table};
use crate::connection::{Fault, param};

pub(super) enum Request {
    Wait(Wait),
    /// This process has changed a lock or record, or another has given a job a command, so waiters need not wait for the next tick.
    Changed,
}

/// Waits until the digest of the locks and records in `names` differs from `seen`.
pub(super) struct Wait {
    pub(super) names: Range<String>,
    pub(super) seen: u64,
    pub(super) reply: oneshot::Sender<Result<u64, Fault>>,
}

pub(super) async fn run(table: Arc<Table>, mut requests: mpsc::Receiver<Request>) {
    let mut poller = Poller { table, waits: Vec::new(), gap: TICK };
    let mut last = Instant::now();
    loop {
        // This takes all requests that are ready before it looks at the time.
        let request = if poller.waits.is_empty() {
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
            // On a slow database, polls leave at least half of their connection's time to the calls.
            sleep(last.elapsed()).await;
        }
    }
}

struct Poller {
    table: Arc<Table>,
    waits: Vec<Wait>,
    /// The time from the last tick to the next one.
    gap: Duration,
}

impl Poller {
    fn add(&mut self, request: Request) {
        if matches!(request, Request::Wait(Wait { seen: 0, .. }) | Request::Changed) {
            self.gap = SOON;
        }
        if let Request::Wait(wait) = request {
            self.waits.push(wait);
        }
    }

    /// Sending a reply fails only if its caller has given up.
    async fn tick(&mut self) {
        self.gap = TICK;
        self.waits.retain(|wait| !wait.reply.is_closed());
        if self.waits.is_empty() {
            return;
        }
        let digests = self.digests().await;
        for (place, wait) in std::mem::take(&mut self.waits).into_iter().enumerate() {
            // A caller that has seen nothing yet passes 0, so no digest may be 0.
            match digests.as_ref().map(|digests| digests[place].max(1)) {
                Ok(digest) if digest == wait.seen => self.waits.push(wait),
                digest => drop(wait.reply.send(digest.map_err(Fault::clone))),
            }
        }
    }

    async fn digests(&self) -> Result<Vec<u64>, Fault> {
        let (starts, ends): (Vec<_>, Vec<_>) = self
            .waits
            .iter()
            .map(|wait| (wait.names.start.as_str(), wait.names.end.as_str()))
            .collect();
        let rows =
            self.table.lane.read("quorate_read_versions", &[param(&starts), param(&ends)]).await?;
        let mut digests = vec![0_u64; self.waits.len()];
        for row in rows {
            let name: &str = row.get("name");
            let version = row.get("version");
            let is_held = row.get::<_, Option<i64>>("beat").is_some_and(|beat| {
                let beat = Beat::new(version, beat, row.get("ttl_ms"));
                !self.table.heartbeats.observe(name, beat).is_zero()
            });
            let mut hash = DefaultHasher::new();
            // The token of a free lock counts, too, or a waiter would miss a holder that came and went.
            (name, version, is_held).hash(&mut hash);
            let digest = &mut digests[row.get::<_, i64>("place") as usize - 1];
            *digest = digest.wrapping_add(hash.finish());
        }
        Ok(digests)
    }
}
