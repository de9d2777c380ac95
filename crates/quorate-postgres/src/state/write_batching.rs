//! The task that commits the commands of a process in batches: load, apply, commit, and again after a conflict.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::entropy;
use quorate_dist_state::{Command, Op, Reply};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::apply_commands::{Batch, Committed};
use super::rows::{Wanted, from_base};
use crate::connection::{Connection, Database, Fault, Kind};

#[derive(Debug, Clone)]
pub(super) struct Writer(mpsc::Sender<Request>);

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
    pub(super) fn start(database: &Database) -> Self {
        let (sender, requests) = mpsc::channel(QUEUE_MAX);
        database.runtime.spawn(run(database.connection(), requests));
        Self(sender)
    }

    /// Commits `command`. Returns `None` if it had no effect because other commands kept it waiting until `deadline`.
    pub(super) async fn write(
        &self,
        command: Command,
        session_version: Option<i64>,
        deadline: Instant,
    ) -> Result<Option<Reply>, Fault> {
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
            let _ = self.0.send(request).await;
            response.await
        };
        if let Ok(Ok(result)) = timeout_at(deadline, written).await {
            return result.map(Some);
        }
        let phase = std::mem::replace(&mut *phase.lock(), Phase::Abandoned);
        match phase {
            Phase::Committing => Err(Fault::late(Kind::Unknown)),
            _ if self.0.is_closed() => Err(Fault::stopped()),
            Phase::Loading => Err(Fault::late(Kind::Unavailable)),
            Phase::Queued | Phase::Abandoned => Ok(None),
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

async fn run(connection: Connection, mut requests: mpsc::Receiver<Request>) {
    // Commands on contended keys get batches of their own, so that they cannot starve the others.
    let mut fresh = VecDeque::new();
    let mut contended = VecDeque::new();
    let id = entropy().cast_signed();
    loop {
        if fresh.is_empty() && contended.is_empty() {
            let Some(request) = requests.recv().await else { return };
            fresh.push_back(request);
        }
        let room = QUEUE_MAX.saturating_sub(fresh.len() + contended.len());
        fresh.extend(std::iter::from_fn(|| requests.try_recv().ok()).take(room));
        let batch = take_batch(&mut fresh);
        commit(&connection, id, batch, &mut contended).await;
        let batch = take_batch(&mut contended);
        commit(&connection, id, batch, &mut contended).await;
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

/// Commits `batch`, except for the requests that conflict, which move to `contended`.
async fn commit(
    connection: &Connection,
    id: i64,
    mut batch: Vec<Request>,
    contended: &mut VecDeque<Request>,
) {
    // Each attempt makes the batch smaller.
    while !batch.is_empty() {
        batch = attempt(connection, id, batch, contended).await;
    }
}

/// Tries to commit `requests`. After a conflict, it moves those that caused it to `contended` and returns the others.
async fn attempt(
    connection: &Connection,
    id: i64,
    mut requests: Vec<Request>,
    contended: &mut VecDeque<Request>,
) -> Vec<Request> {
    let fail = |requests: Vec<Request>, fault: Fault| {
        for request in requests {
            if fault.kind != Kind::Unknown {
                request.enter(Phase::Queued);
            }
            let _ = request.reply.send(Err(fault.clone()));
        }
        Vec::new()
    };
    requests.retain(|request| {
        request.enter(if request.conflicted.is_some() { Phase::Queued } else { Phase::Loading })
    });
    if requests.is_empty() {
        return requests;
    }
    let mut wanted = Wanted::default();
    for request in &requests {
        wanted.add(&request.command);
    }
    let mut batch = match wanted.load(connection).await {
        Ok(loaded) => Batch::new(wanted, loaded),
        Err(fault) => return fail(requests, fault),
    };
    requests.retain(|request| request.enter(Phase::Committing));
    let mut replies = Vec::with_capacity(requests.len());
    for Request { command, session_version, .. } in &requests {
        replies.push(match (&command.op, session_version) {
            (Op::CloseSession { session }, Some(version))
                if !batch.is_unused(*session, *version) =>
            {
                Reply::Closed { closed: false }
            }
            _ => batch.apply(command),
        });
    }
    let waited = requests.iter().filter_map(|request| Some(request.conflicted?.elapsed())).max();
    let waited = waited.filter(|waited| *waited >= RESERVE_AFTER).unwrap_or_default();
    match batch.commit(connection, id, waited).await {
        Err(fault) => fail(requests, fault),
        Ok(Committed::After(base)) => {
            for (request, mut reply) in requests.into_iter().zip(replies) {
                reply.renumber(&from_base(base));
                let _ = request.reply.send(Ok(reply));
            }
            Vec::new()
        }
        Ok(Committed::Conflict(stale)) => {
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
                contended.extend(cold);
                return Vec::new();
            }
            contended.extend(hot);
            cold
        }
    }
}

const QUEUE_MAX: usize = 4_096;
const RESERVE_AFTER: Duration = Duration::from_millis(20);

/// `quorate_sweep` relies on this limit.
const BATCH_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 4 << 20;
