//! [`Renewer`]: extends all due locks with one statement, a heartbeat, over connections that carry nothing else.
//!
//! A connection carries one statement at a time. While a heartbeat is late, the next one therefore takes another
//! connection, and the first response for a lock counts. That covers both a slow database and a dead connection.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::{REQUESTS_MAX, TICK};
use crate::connection::{Connection, Database, Fault, Lane, RESPONSE_WITHIN, param};

#[derive(Debug)]
pub(super) struct Renewer {
    requests: mpsc::Sender<Request>,
    needed: Arc<Notify>,
}

#[derive(Clone)]
pub(super) struct Renewal {
    pub(super) name: String,
    pub(super) token: i64,
    pub(super) owner: Option<String>,
    pub(super) ttl: Duration,
    /// How long the caller waits for the response.
    pub(super) wait: Duration,
}

/// Whether a lock was extended; `None` if another transaction has locked its row.
type Extended = Option<bool>;

struct Request {
    renewal: Renewal,
    /// The heartbeats in flight that carry it.
    heartbeats: u32,
    reply: oneshot::Sender<Result<Extended, Fault>>,
}

impl Renewer {
    /// Keeps `connections_min` connections open from its first use on. With more than one, the commits of its
    /// heartbeats overlap too.
    pub(super) fn start(database: &Database, connections_min: usize) -> Self {
        let (requests, queue) = mpsc::channel(REQUESTS_MAX);
        let needed = Arc::new(Notify::new());
        let task = Task {
            database: database.clone(),
            connections_min,
            idle: VecDeque::new(),
            opening: JoinSet::new(),
            beating: JoinSet::new(),
            failed: Vec::new(),
            open_at: Instant::now(),
            requests: BTreeMap::new(),
            sent_at: Instant::now(),
        };
        database.tasks().spawn("renewing locks", task.run(queue, Arc::clone(&needed)));
        Self { requests, needed }
    }

    /// Opens the connections now, because that takes more round trips than a renewal has time for.
    pub(super) fn prepare(&self) {
        self.needed.notify_one();
    }

    pub(super) async fn renew(&self, renewal: Renewal) -> Result<Extended, Fault> {
        let (reply, response) = oneshot::channel();
        // If this fails, it drops `reply`.
        let _ = self.requests.send(Request { renewal, heartbeats: 0, reply }).await;
        response.await.unwrap_or_else(|_| Err(Fault::stopped()))
    }
}

struct Task {
    database: Database,
    connections_min: usize,
    /// They take turns, so that none dies unnoticed.
    idle: VecDeque<Lane>,
    opening: JoinSet<(Lane, Result<(), Fault>)>,
    beating: JoinSet<Heartbeat>,
    /// They are opened again first, because they know how long to back off.
    failed: Vec<Lane>,
    open_at: Instant,
    /// The unanswered requests, by their number.
    requests: BTreeMap<u64, Request>,
    /// When the last heartbeat was sent.
    sent_at: Instant,
}

/// A heartbeat that has ended.
struct Heartbeat {
    lane: Lane,
    requests: Vec<u64>,
    result: Result<Vec<Extended>, Fault>,
}

impl Task {
    async fn run(mut self, mut queue: mpsc::Receiver<Request>, needed: Arc<Notify>) {
        let mut numbers = 0_u64..;
        let mut arrived = Vec::new();
        loop {
            self.requests.retain(|_, request| !request.reply.is_closed());
            let due = self.next_step_at();
            tokio::select! {
                biased;
                Some(Ok(heartbeat)) = self.beating.join_next() => self.heartbeat_ended(heartbeat),
                Some(Ok((lane, result))) = self.opening.join_next() => self.opened(lane, result),
                () = sleep_until(due.unwrap_or(self.sent_at)), if due.is_some() => match self.idle.pop_front() {
                    Some(lane) => self.send_heartbeat(lane),
                    None => self.open(),
                },
                count = queue.recv_many(&mut arrived, REQUESTS_MAX) => {
                    if count == 0 {
                        return;
                    }
                    self.requests.extend(numbers.by_ref().zip(arrived.drain(..)));
                }
                () = needed.notified() => self.open_minimum(),
            }
        }
    }

    /// When to send a heartbeat, or else to open a connection for it.
    fn next_step_at(&self) -> Option<Instant> {
        let renewals = self.requests.values().map(|request| &request.renewal);
        let pause = if self.requests.values().any(|request| request.heartbeats > 0) {
            renewals.map(|renewal| renewal.wait / LATE_SHARE).min()?.max(TICK)
        } else {
            renewals.map(|renewal| renewal.ttl / BATCHING_SHARE).min()?.min(TICK)
        };
        let due = self.sent_at + pause;
        if !self.idle.is_empty() {
            return Some(due);
        }
        let may_open = self.opening.is_empty() && self.beating.len() < CONNECTIONS_MAX;
        may_open.then(|| due.max(self.open_at))
    }

    fn open_minimum(&mut self) {
        for _ in self.idle.len() + self.opening.len() + self.beating.len()..self.connections_min {
            self.open();
        }
    }

    fn open(&mut self) {
        let lane = self.failed.pop().unwrap_or_else(|| Connection::to(&self.database).lane(1));
        self.opening.spawn(async move {
            let result = lane.ready().await;
            (lane, result)
        });
    }

    fn opened(&mut self, lane: Lane, result: Result<(), Fault>) {
        let Err(fault) = result else { return self.idle.push_back(lane) };
        self.failed.push(lane);
        self.open_at = Instant::now() + TICK;
        if self.idle.is_empty() && self.beating.is_empty() {
            for request in std::mem::take(&mut self.requests).into_values() {
                let _ = request.reply.send(Err(fault.clone()));
            }
        }
    }

    fn send_heartbeat(&mut self, lane: Lane) {
        self.sent_at = Instant::now();
        let requests = self.requests.keys().copied().collect();
        let mut renewals = Vec::new();
        for request in self.requests.values_mut() {
            request.heartbeats += 1;
            renewals.push(request.renewal.clone());
        }
        let overlaps = self.connections_min > 1;
        self.beating.spawn(async move {
            let result = extend(&lane, &renewals, overlaps).await;
            Heartbeat { lane, requests, result }
        });
        self.open_minimum();
    }

    fn heartbeat_ended(&mut self, Heartbeat { lane, requests, result }: Heartbeat) {
        for (place, number) in requests.into_iter().enumerate() {
            self.answer(number, result.as_ref().map(|all| all[place]).map_err(Fault::clone));
        }
        if result.is_err() {
            return self.failed.push(lane);
        }
        self.idle.push_back(lane);
        let is_fast = self.beating.is_empty() && self.sent_at.elapsed() < TICK;
        while is_fast && self.idle.len() > self.connections_min {
            self.idle.pop_front();
        }
    }

    /// A failure counts only if no other heartbeat can still succeed. That one may be what has locked the row.
    fn answer(&mut self, number: u64, result: Result<Extended, Fault>) {
        let Some(mut request) = self.requests.remove(&number) else { return };
        request.heartbeats -= 1;
        if request.heartbeats == 0 || matches!(result, Ok(Some(_))) {
            // An error means that the caller has given up.
            let _ = request.reply.send(result);
        } else {
            self.requests.insert(number, request);
        }
    }
}

async fn extend(lane: &Lane, renewals: &[Renewal], overlaps: bool) -> Result<Vec<Extended>, Fault> {
    let (names, tokens, owners): (Vec<_>, Vec<_>, Vec<_>) =
        renewals.iter().map(|it| (it.name.as_str(), it.token, it.owner.as_deref())).collect();
    let params = [param(&names), param(&tokens), param(&owners), param(&overlaps)];
    let longest = renewals.iter().map(|renewal| renewal.wait).max().unwrap_or_default();
    let row = lane.heartbeat("quorate_heartbeat", &params, longest.max(RESPONSE_WITHIN)).await?;
    Ok(row.get("extended"))
}

/// A renewal waits for others for at most this fraction of its TTL.
const BATCHING_SHARE: u32 = 40;

/// A heartbeat is late after this fraction of its callers' wait. Two connections then alternate evenly when a response
/// takes a quarter of the TTL.
const LATE_SHARE: u32 = 6;

/// Both connections of a primary may die at once.
const CONNECTIONS_MAX: usize = 3;

/// A lock with a long TTL must not keep a dead connection for hours.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(60);
