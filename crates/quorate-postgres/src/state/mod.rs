//! [`Postgres`]: the shared state in a database, as a [`Link`].

mod apply_commands;
mod expiry_sweeper;
mod get_batching;
mod key_expiry;
mod lock_queue;
mod locks;
mod reads;
mod rows;
mod watches;
mod write_batching;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{ConsistencyLevel, LockService as _, LogId, Unanswered};
use quorate_dist_state::internal::new_pools;
use quorate_dist_state::{Changes, Link, Pools, TakeLock, TakenLock};
use quorate_kv::internal::ttl_subject;
use quorate_kv::{
    Command, Failure, Found, LockError, NotDone, Op, Query, ReadLevel, Reply, Revision, Seen,
    UnknownOutcome, WriteResponse, is_reserved,
};
use tokio::time::{Instant, sleep, timeout_at};

use self::get_batching::{Getter, start_getter};
use self::key_expiry::Expirer;
use self::lock_queue::LockQueues;
use self::rows::{Commit, limits};
use self::watches::{Watch, Watches};
use self::write_batching::Writer;
use crate::State;
use crate::connection::{Connection, Database, Fault, Kind, Lane, RESPONSE_WITHIN, Tasks};
use crate::locks::{PostgresLocks, TICK};

/// The link of a [`State`] to its database. Clones share their connections: one for writes, one for reads, and those of
/// [`PostgresLocks`].
#[derive(Clone)]
pub struct Postgres(Arc<Shared>);

struct Shared {
    tasks: Tasks,
    locks: PostgresLocks,
    lock_queues: LockQueues,
    getter: Getter,
    ranges: Lane,
    writer: Writer,
    expirer: Arc<Expirer>,
    watches: Watches,
    /// The newest commit that the last read has seen.
    last_read: Mutex<Commit>,
    pools: Pools,
    seen: AtomicU64,
}

impl Postgres {
    pub(crate) async fn connect(database: Database) -> Result<State, Unanswered> {
        let tasks = database.tasks();
        let reads = Connection::to(&database);
        let writes = Connection::to(&database);
        let expirer = Arc::new(Expirer::start(tasks, &writes));
        let shared = Arc::new(Shared {
            tasks: tasks.clone(),
            locks: PostgresLocks::new(&database),
            lock_queues: LockQueues::default(),
            getter: start_getter(tasks, &reads),
            ranges: reads.lane(RANGES_MAX),
            writer: Writer::start(tasks, &writes, Arc::clone(&expirer)),
            expirer,
            watches: Watches::start(tasks, &reads),
            last_read: Mutex::default(),
            pools: new_pools(
                tasks.shutdown().clone(),
                Arc::new(tasks.clone()),
                Some(SESSION_WRITES_MAX),
            ),
            seen: AtomicU64::default(),
        });
        // Connects, and reports a missing privilege now rather than in the first request.
        shared.revision().await?;
        tasks.spawn("expiring sessions", expiry_sweeper::run(Arc::downgrade(&shared)));
        Ok(State::over(Self(shared)))
    }

    /// Begins the shutdown of this process: jobs finish their runs, the primary steps down, and registrations are
    /// withdrawn. Reads and writes keep working. A [`Runner`](quorate_dist_state::Runner) calls it for you.
    pub fn stop(&self) {
        self.0.tasks.shutdown().begin_stop();
    }
}

impl Shared {
    fn seen(&self) -> Revision {
        Revision(self.seen.load(Ordering::Relaxed))
    }

    fn saw(&self, revision: Revision) {
        self.seen.fetch_max(revision.0, Ordering::Relaxed);
    }

    /// One attempt. The inner error is final.
    async fn write(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Result<Result<Reply, NotDone>, Fault> {
        let late = |_| Err(Fault::late(Kind::Unknown));
        match (&command.op, command.tag) {
            (op, _) if op.state_machine_op().is_some() => Ok(Err(unsupported("state machines"))),
            (_, Some(tag)) if tag.rolled_back().is_some() => {
                Ok(Err(unsupported("resubmitting a rolled-back write")))
            }
            (Op::Lock(op), None) => {
                let end =
                    attempt_deadline(op.name().is_some_and(|name| is_reserved(name)), deadline);
                timeout_at(end, Box::pin(self.lock_op(op, deadline))).await.unwrap_or_else(late)
            }
            (op, None) if op.check_reserved().is_err() => {
                timeout_at(attempt_deadline(true, deadline), Box::pin(self.record_op(op)))
                    .await
                    .unwrap_or_else(late)
            }
            (op, _)
                if op.check_reserved().is_ok() && (op.changes_a_key() || op.is_session_op()) =>
            {
                let reply = self.writer.write(command.clone(), None, deadline).await?;
                Ok(reply.ok_or(NotDone::Failed(Failure::Overloaded)))
            }
            _ => Ok(Err(unsupported("this command"))),
        }
    }
}

impl Link for Postgres {
    type WriteError = NotDone;
    type ReadError = NotDone;
    type Released = Result<bool, NotDone>;
    type Watch = Changes;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, NotDone> {
        // As in a cluster, the level doesn't apply to locks, or to the records of jobs and failover.
        let has_level = !matches!(command.op, Op::Lock(_)) && command.op.check_reserved().is_ok();
        if has_level && level == Some(ConsistencyLevel::Strong) {
            return Err(unsupported(
                "the level `strong`: configure synchronous replication in the database instead",
            ));
        }
        let deadline = deadline(wait);
        let reply = match limits().check(&command.op) {
            Ok(()) => patiently(deadline, || self.0.write(&command, deadline)).await??,
            Err(why) => Reply::Rejected(why),
        };
        match reply {
            Reply::Rejected(why) if why.is_unknown() => {
                Err(NotDone::Unknown(UnknownOutcome::Session(why)))
            }
            Reply::Rejected(why) => Err(NotDone::Failed(Failure::Rejected(why))),
            reply => {
                self.0.saw(reply.revision().unwrap_or_default());
                Ok(WriteResponse {
                    reply,
                    log_id: LogId::new(0, 0),
                    reached: ConsistencyLevel::Quorum,
                    acked: Vec::new(),
                })
            }
        }
    }

    async fn read(
        &self,
        query: Query,
        _: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), NotDone> {
        if let Query::Get { key } | Query::Range { prefix: key, .. } = &query {
            let key = ttl_subject(key).unwrap_or(key);
            limits().check_key(key).map_err(|why| NotDone::Failed(Failure::Rejected(why)))?;
        }
        let deadline = deadline(wait);
        let is_own = match &query {
            Query::Get { key } => is_reserved(key) && ttl_subject(key).is_none(),
            Query::Locks { prefix, .. } => is_reserved(prefix),
            _ => false,
        };
        let read = || async {
            timeout_at(attempt_deadline(is_own, deadline), self.0.read(&query))
                .await
                .unwrap_or_else(|_| Err(Fault::late(Kind::Unavailable)))
        };
        let (found, revision) = patiently(deadline, read).await?;
        self.0.saw(revision);
        Ok((found, revision))
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        self.0.take_lock(call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> Changes {
        self.changes(prefix, seen)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(Watch::new(self.clone(), prefix, since), since)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        if is_reserved(prefix.as_bytes()) {
            return self.0.locks.changed(prefix, seen, wait).await;
        }
        // Other records are ordinary keys. A change of any key counts.
        let deadline = deadline(wait);
        loop {
            let digest = self.0.locks.wait(prefix, 0, Duration::ZERO).await?;
            let revision = self.0.revision().await?;
            let now = digest.wrapping_add(revision.0).max(1);
            if now != seen || Instant::now() >= deadline {
                return Ok(now);
            }
            let _ = timeout_at(deadline, sleep(TICK)).await;
        }
    }

    fn seen(&self) -> Revision {
        self.0.seen()
    }

    fn released(result: Result<bool, NotDone>) -> Self::Released {
        result
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.0.tasks.runtime().spawn(task);
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.0.pools)
    }

    fn read_error(error: NotDone) -> quorate_dist_state::Error {
        error.into()
    }

    fn resends_writes(&self) -> bool {
        false
    }

    fn election_max(&self) -> Duration {
        self.0.locks.election_max()
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").finish_non_exhaustive()
    }
}

/// Repeats a call that had no effect while the database is unavailable, so that callers ride out a restart.
async fn patiently<T, F: Future<Output = Result<T, Fault>>>(
    deadline: Instant,
    call: impl Fn() -> F,
) -> Result<T, Fault> {
    let mut earlier = None;
    loop {
        let began = Instant::now();
        let error = match call().await {
            Err(error) if error.kind == Kind::Unavailable => error,
            result => return result,
        };
        // A commit that is still blocked at the deadline would end as unknown.
        let needed = if error.is_blocked() { began.elapsed() } else { RETRY };
        if Instant::now() + RETRY + needed >= deadline {
            return Err(error.after(earlier.as_ref()));
        }
        tracing::debug!(%error, "PostgreSQL is unavailable; retrying");
        earlier = Some(error);
        sleep(RETRY).await;
    }
}

fn deadline(wait: Duration) -> Instant {
    Instant::now() + wait.min(WAIT_MAX)
}

/// When an attempt is given up. quorate's own calls, those of jobs and failover, take several statements that each have
/// a limit. If they ended at the handle's deadline, no process could take over on a slow database.
fn attempt_deadline(is_own: bool, deadline: Instant) -> Instant {
    if is_own { deadline.max(Instant::now() + RESPONSE_WITHIN * STATEMENTS_MAX) } else { deadline }
}

fn unsupported(what: &str) -> NotDone {
    NotDone::Failed(Failure::Unsupported(format!(
        "the shared state in PostgreSQL does not support {what}"
    )))
}

const RETRY: Duration = Duration::from_millis(100);

/// Beside a long snapshot, each lookup of a session visits all earlier versions of its row.
const SESSION_WRITES_MAX: u64 = 250;

/// The pages that are read at once, and that a get may have to wait for.
const RANGES_MAX: usize = 4;

/// Keeps `Duration::MAX` from overflowing.
const WAIT_MAX: Duration = Duration::from_secs(365 * 86_400);

/// The statements of an acquisition with its claim, and those that they may wait for.
const STATEMENTS_MAX: u32 = 12;
