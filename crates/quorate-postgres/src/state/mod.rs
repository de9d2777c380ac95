//! [`Postgres`]: the shared state in a database, as a [`Link`].

mod apply_commands;
mod expiry_sweeper;
mod get_batching;
mod key_expiry;
mod lock_queue;
mod locks;
mod pages;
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
use quorate_core::{BoxFuture, ConsistencyLevel, LockService as _, LogId, Unanswered};
use quorate_dist_state::internal::{
    Backend, LinkProfile, Process, check_read_wait, check_write_wait,
};
use quorate_dist_state::{Changes, Error, Link, State, TakeLock, TakenLock};
use quorate_kv::internal::{check_query, ttl_subject};
use quorate_kv::{
    Command, Failure, Found, NotDone, Op, Query, ReadLevel, Reply, Revision, Seen, UnknownOutcome,
    WriteResponse, is_reserved,
};
use tokio::time::{Instant, sleep, timeout_at};

use self::get_batching::Getter;
use self::key_expiry::Expirer;
use self::lock_queue::LockQueues;
use self::rows::Commit;
pub(crate) use self::rows::limits;
use self::watches::{Watch, Watches};
use self::write_batching::Writer;

use crate::connection::{Connection, Database, Fault, Kind, Lane, RESPONSE_WITHIN, Tasks};
use crate::locks::{PostgresLocks, TICK};

/// The link of a [`State`] to its database. Clones share their connections: one for writes, one for reads, one that
/// opens with the first count, and those of [`PostgresLocks`].
#[derive(Clone)]
pub(crate) struct Postgres(Arc<Shared>);

struct Shared {
    tasks: Tasks,
    locks: PostgresLocks,
    lock_queues: LockQueues,
    getter: Getter,
    ranges: Lane,
    counts: Lane,
    writer: Writer,
    expirer: Arc<Expirer>,
    watches: Watches,
    /// The newest commit that the last read has seen.
    last_read: Mutex<Commit>,
    seen: AtomicU64,
}

impl Postgres {
    pub(crate) async fn connect(database: Database) -> Result<State, Unanswered> {
        let tasks = database.tasks();
        let reads = Connection::to(&database);
        let writes = Connection::to(&database);
        let expirer = Arc::new(Expirer::start(tasks, &writes));
        let locks = PostgresLocks::new(&database);
        let shared = Arc::new(Shared {
            tasks: tasks.clone(),
            lock_queues: LockQueues::new(locks.listener().clone()),
            getter: Getter::start(tasks, &reads),
            ranges: reads.lane(RANGES_MAX),
            counts: Connection::to(&database).lane(1),
            writer: Writer::start(tasks, &writes, Arc::clone(&expirer)),
            expirer,
            watches: Watches::start(tasks, &reads, locks.listener().clone()),
            locks,
            last_read: Mutex::default(),
            seen: AtomicU64::default(),
        });
        // Connects, and reports a missing privilege now rather than in the first request.
        shared.revision().await?;
        tasks.spawn("expiring sessions", expiry_sweeper::run(Arc::downgrade(&shared)));
        let profile = LinkProfile {
            node: None,
            election_max: shared.locks.election_max(),
            sends_once: true,
            ends_lock_waits: true,
            session_writes_max: Some(SESSION_WRITES_MAX),
        };
        let process = Process::new(tasks.shutdown().clone(), Arc::new(tasks.clone()), profile);
        Ok(Backend::new(Arc::new(Self(shared)), None, process).into_state())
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
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            check_write_wait(wait)?;
            Ok(self.run_command(&command, level, wait).await?)
        })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        Box::pin(async move {
            check_read_wait(level, wait)?;
            Ok(self.run_query(&query, wait).await?)
        })
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(Watch::new(self.clone(), prefix, since), since)
    }

    fn history(&self, wait: Duration) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(async move {
            let deadline = deadline(wait);
            let late = |_| Err(Fault::late(Kind::Unavailable));
            let read =
                || async { timeout_at(deadline, self.0.history()).await.unwrap_or_else(late) };
            Ok(patiently(deadline, read).await.map_err(NotDone::from)?)
        })
    }

    fn changed<'a>(
        &'a self,
        prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move { Ok(self.wait_for_change(prefix, seen, wait).await?) })
    }

    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, Error>> {
        Box::pin(async { Ok(self.0.take_lock(call).await?) })
    }
}

impl Postgres {
    async fn run_command(
        &self,
        command: &Command,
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
            Ok(()) => patiently(deadline, || self.0.write(command, deadline)).await??,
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

    async fn run_query(&self, query: &Query, wait: Duration) -> Result<(Found, Revision), NotDone> {
        // The names of locks have other limits.
        if !matches!(query, Query::Ticket { .. } | Query::Locks { .. } | Query::Queues { .. }) {
            check_query(query, &limits()).map_err(|why| NotDone::Failed(Failure::Rejected(why)))?;
        }
        let deadline = deadline(wait);
        let is_own = match query {
            Query::Get { key } => is_reserved(key) && ttl_subject(key).is_none(),
            Query::Locks { prefix, .. } => is_reserved(prefix),
            _ => false,
        };
        let read = || async {
            timeout_at(attempt_deadline(is_own, deadline), self.0.read(query, wait))
                .await
                .unwrap_or_else(|_| Err(Fault::late(Kind::Unavailable)))
        };
        let (found, revision) = patiently(deadline, read).await?;
        self.0.saw(revision);
        Ok((found, revision))
    }

    async fn wait_for_change(
        &self,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Unanswered> {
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
