//! The task that commits the commands of a process in batches: load, apply, commit, and again after a conflict.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::entropy;
use quorate_kv::{Command, Op, Reply, Revision};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::apply_commands::{Batch, Committed};
use super::key_expiry::Expirer;
use super::rows::{Wanted, from_base};
use crate::connection::{Connection, Fault, Kind, Lane, Tasks};

#[derive(Debug, Clone)]
pub(super) struct Writer {
    requests: mpsc::Sender<Request>,
    progress: Arc<Mutex<Progress>>,
}

/// Tells a caller at its deadline why it had to wait.
#[derive(Debug, Default)]
struct Progress {
    /// When the database last completed an attempt to commit.
    at: Option<Instant>,
    /// The last error that it has reported since then.
    fault: Option<Fault>,
}

struct Request {
    command: Command,
    /// Closes a session only if it still has this version.
    session_version: Option<i64>,
    deadline: Instant,
    /// When the command first conflicted.
    conflicted: Option<Instant>,
    phase: Arc<Mutex<Phase>>,
    reply: oneshot::Sender<Result<Reply, Fault>>,
}

/// Tells a caller at its deadline whether the command may still take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// It waits for other commands, or for a retry after a conflict.
    Queued,
    Loading,
    Committing,
    Abandoned,
}

impl Writer {
    pub(super) fn start(tasks: &Tasks, connection: &Connection, expirer: Arc<Expirer>) -> Self {
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let progress = Arc::default();
        let committer = Committer {
            lane: connection.lane(1),
            expirer,
            id: entropy().cast_signed(),
            contended: VecDeque::new(),
            progress: Arc::clone(&progress),
        };
        tasks.spawn("committing writes", committer.run(queue));
        Self { requests, progress }
    }

    /// Commits `command`. Returns `None` if it had no effect because other commands kept it waiting until `deadline`,
    /// although the database was working.
    pub(super) async fn write(
        &self,
        command: Command,
        session_version: Option<i64>,
        deadline: Instant,
    ) -> Result<Option<Reply>, Fault> {
        let began = Instant::now();
        let phase = Arc::new(Mutex::new(Phase::Queued));
        let (reply, response) = oneshot::channel();
        let request = Request {
            command,
            session_version,
            deadline,
            conflicted: None,
            phase: Arc::clone(&phase),
            reply,
        };
        let written = async {
            // If this fails, it drops `reply`.
            let _ = self.requests.send(request).await;
            response.await
        };
        if let Ok(Ok(result)) = timeout_at(deadline, written).await {
            return result.map(Some);
        }
        let phase = std::mem::replace(&mut *phase.lock(), Phase::Abandoned);
        let progress = self.progress.lock();
        let has_progressed = progress.at > Some(began + began.elapsed() / 2);
        let late = |kind| Fault::late(kind).after(progress.fault.as_ref());
        match phase {
            Phase::Committing => Err(late(Kind::Unknown)),
            _ if self.requests.is_closed() => Err(Fault::stopped()),
            Phase::Queued if has_progressed => Ok(None),
            Phase::Queued | Phase::Loading | Phase::Abandoned => Err(late(Kind::Unavailable)),
        }
    }
}

impl Request {
    /// Returns `false` if the caller may already have reported a failure, so that the command must be dropped.
    fn enter(&self, next: Phase) -> bool {
        let mut phase = self.phase.lock();
        let is_open = *phase != Phase::Abandoned
            && (*phase == Phase::Committing || Instant::now() < self.deadline);
        if is_open {
            *phase = next;
        }
        is_open
    }
}

struct Committer {
    lane: Lane,
    expirer: Arc<Expirer>,
    /// Identifies this process when it waits for its turn on a key.
    id: i64,
    /// Commands on contended keys get batches of their own, so that they cannot starve the others.
    contended: VecDeque<Request>,
    progress: Arc<Mutex<Progress>>,
}

impl Committer {
    async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let mut fresh = VecDeque::new();
        loop {
            if fresh.is_empty() && self.contended.is_empty() {
                let Some(request) = requests.recv().await else { return };
                fresh.push_back(request);
            }
            let room = QUEUE_MAX.saturating_sub(fresh.len() + self.contended.len());
            fresh.extend(std::iter::from_fn(|| requests.try_recv().ok()).take(room));
            self.commit(take_batch(&mut fresh)).await;
            let batch = take_batch(&mut self.contended);
            self.commit(batch).await;
        }
    }

    /// Commits `batch`, except for the requests that conflict, which move to `contended`.
    async fn commit(&mut self, mut batch: Vec<Request>) {
        // Each attempt makes the batch smaller.
        loop {
            batch.retain(|request| {
                request.enter(if request.conflicted.is_some() {
                    Phase::Queued
                } else {
                    Phase::Loading
                })
            });
            if batch.is_empty() {
                return;
            }
            let (committed, replies) = match self.attempt(&mut batch).await {
                Ok(result) => result,
                Err(fault) => return self.fail(batch, fault),
            };
            *self.progress.lock() = Progress { at: Some(Instant::now()), fault: None };
            match committed {
                Committed::After(base) => return succeed(batch, replies, base),
                Committed::Conflict(stale) => batch = self.set_aside(batch, &stale),
            }
        }
    }

    /// Loads, applies and commits the `requests` that are still open, and returns their replies.
    async fn attempt(&self, requests: &mut Vec<Request>) -> Result<(Committed, Vec<Reply>), Fault> {
        let mut wanted = Wanted::default();
        for request in &*requests {
            wanted.add(&request.command);
        }
        let (loaded, deadlines) = self.expirer.load_live(|| wanted.load(&self.lane)).await?;
        let mut batch = Batch::new(wanted, loaded, &deadlines);
        requests.retain(|request| request.enter(Phase::Committing));
        let mut replies = Vec::with_capacity(requests.len());
        for Request { command, session_version, .. } in &*requests {
            replies.push(match (&command.op, session_version) {
                (Op::CloseSession { session }, Some(version))
                    if !batch.is_unused(*session, *version) =>
                {
                    Reply::Closed { closed: false }
                }
                _ => batch.apply(command),
            });
        }
        let waited =
            requests.iter().filter_map(|request| Some(request.conflicted?.elapsed())).max();
        let waited = waited.filter(|waited| *waited >= RESERVE_AFTER).unwrap_or_default();
        Ok((batch.commit(&self.lane, self.id, waited).await?, replies))
    }

    fn fail(&self, requests: Vec<Request>, fault: Fault) {
        for request in requests {
            if fault.kind != Kind::Unknown {
                request.enter(Phase::Queued);
            }
            // An error means that the caller has given up.
            let _ = request.reply.send(Err(fault.clone()));
        }
        if fault.code.is_some() {
            let mut progress = self.progress.lock();
            if progress.fault.is_none() {
                tracing::warn!(error = %fault, "cannot write to PostgreSQL");
            }
            progress.fault = Some(fault);
        }
    }

    /// Moves the requests that have caused a conflict to `contended`, and returns the others.
    fn set_aside(&mut self, mut requests: Vec<Request>, stale: &[Bytes]) -> Vec<Request> {
        requests.retain(|request| request.enter(Phase::Queued));
        for request in &mut requests {
            request.conflicted.get_or_insert_with(Instant::now);
        }
        let (hot, cold): (Vec<_>, Vec<_>) = requests.into_iter().partition(|request| {
            let mut wanted = Wanted::default();
            wanted.add(&request.command);
            stale.iter().any(|key| wanted.keys.contains_key(key))
        });
        if hot.is_empty() {
            // No command names the cause, so all of them try again later.
            self.contended.extend(cold);
            return Vec::new();
        }
        self.contended.extend(hot);
        cold
    }
}

fn take_batch(queue: &mut VecDeque<Request>) -> Vec<Request> {
    let mut bytes = 0;
    let mut count = 0;
    for request in queue.iter().take(BATCH_MAX) {
        if bytes >= BATCH_BYTES_MAX {
            break;
        }
        bytes += request.command.op.bytes();
        count += 1;
    }
    queue.drain(..count).collect()
}

fn succeed(requests: Vec<Request>, replies: Vec<Reply>, base: Revision) {
    for (request, mut reply) in requests.into_iter().zip(replies) {
        reply.renumber(&from_base(base));
        // An error means that the caller has given up.
        let _ = request.reply.send(Ok(reply));
    }
}

const QUEUE_MAX: usize = 4_096;
const RESERVE_AFTER: Duration = Duration::from_millis(20);

/// `quorate_retains` and `quorate_trim` rely on this limit.
const BATCH_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 4 << 20;
