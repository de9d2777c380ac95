//! Locks and records. They are those of [`PostgresLocks`](crate::PostgresLocks), so a database has one lock store.

use std::num::NonZeroU64;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Lease, Unanswered, millis};
use quorate_dist_state::{TakeLock, TakenLock};
use quorate_kv::{
    Expected, Failure, Item, LockError, LockInfo, LockOp, LockReply, NotDone, Op, Reply, Revision,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::lock_queue::Polling;
use super::rows::limits;
use super::{RETRY, Shared, unsupported};
use crate::connection::{Fault, Kind, RESPONSE_WITHIN};
use crate::locks::{Attempt, Held, TurnRequest};

/// The owner under which a call holds its lock in the database.
enum RowOwner {
    /// It includes the call's number, because a row cannot count the guards that share it.
    Unique(String),
    /// The call has no number. Another call of this owner may hold the same lock, so a cancelled call must not release it.
    Shared(String),
}

impl RowOwner {
    fn of(call: &TakeLock) -> Self {
        match (&call.owner, NonZeroU64::new(call.call)) {
            (Some(owner), Some(number)) => Self::Unique(format!("{owner}{CALL}{number:x}")),
            (None, Some(number)) => Self::Unique(format!("{}/{number:x}", call.instance)),
            (Some(owner), None) => Self::Shared(owner.to_string()),
            (None, None) => Self::Shared("0".to_owned()),
        }
    }
}

impl Shared {
    pub(super) async fn lock_op(
        &self,
        op: &LockOp,
        deadline: Instant,
    ) -> Result<Result<Reply, NotDone>, Fault> {
        let Some(Ok(name)) = op.name().map(|name| str::from_utf8(name)) else {
            return Ok(Err(unsupported("lock names that are not UTF-8")));
        };
        let reply = match op {
            LockOp::Acquire { owner, ttl_ms, wait_ms: 0, .. } => {
                let Ok(owner) = str::from_utf8(owner) else {
                    return Ok(Err(unsupported("owners that are not UTF-8")));
                };
                let ttl = Duration::from_millis(*ttl_ms);
                match self.locks.acquire(name, owner, ttl, TurnRequest::default()).await? {
                    Attempt { held, is_new, .. } if held.owner == owner => {
                        LockReply::Acquired { ticket: held.token, holds: is_new }
                    }
                    Attempt { held, .. } => LockReply::Held {
                        owner: shown(&held),
                        ticket: held.token,
                        expires_in_ms: millis(held.left),
                    },
                }
            }
            // A lock has only one call.
            LockOp::Extend { ticket, .. } | LockOp::ExtendCall { ticket, .. } => {
                let wait = deadline.saturating_duration_since(Instant::now());
                LockReply::Extended { extended: self.locks.renew(name, *ticket, wait).await? }
            }
            LockOp::Release { ticket, .. } | LockOp::ReleaseCall { ticket, .. } => {
                let released = self.locks.unlock(name, *ticket).await?;
                self.lock_queues.of(name).released.notify_one();
                LockReply::Released { released }
            }
            _ => return Ok(Err(unsupported("queues for locks: call `lock` or `acquire_lock`"))),
        };
        Ok(Ok(Reply::Lock(reply)))
    }

    pub(super) async fn held_locks(
        &self,
        prefix: &Bytes,
        after: Option<&Bytes>,
    ) -> Result<(Vec<LockInfo>, bool), Fault> {
        let prefix = &String::from_utf8_lossy(prefix);
        let after = &after.map_or_default(|after| String::from_utf8_lossy(after));
        let (locks, more) = self.locks.list(prefix, after).await?;
        let info = |(name, held): (String, Held)| LockInfo {
            name: name.into(),
            owner: shown(&held),
            ticket: held.token,
            expires_in_ms: millis(held.left),
            waiters: 0,
        };
        Ok((locks.into_iter().map(info).collect(), more))
    }

    /// A record of a job or of failover. Its version stands for its revision.
    pub(super) async fn record(&self, key: &str) -> Result<Option<Item>, Fault> {
        Ok(self.locks.record(key).await?.map(|(value, version)| Item {
            value: value.into(),
            create_revision: Revision(1),
            mod_revision: Revision(version),
            version,
        }))
    }

    pub(super) async fn record_op(&self, op: &Op) -> Result<Result<Reply, NotDone>, Fault> {
        let Op::CompareAndSwap { key, expected: Expected::Revision(version), new } = op else {
            return Ok(Err(unsupported("this write of a reserved key")));
        };
        let value = new.as_deref().map(<[u8]>::to_vec);
        let swapped = self.locks.swap(&String::from_utf8_lossy(key), version.0, value).await?;
        Ok(Ok(Reply::Swapped { swapped, current: None, revision: self.seen() }))
    }

    /// Waits in a task, so that the lock is released if the caller goes away while the outcome is unknown.
    pub(super) async fn take_lock(
        self: &Arc<Self>,
        call: TakeLock,
    ) -> Result<TakenLock, LockError> {
        let row_owner = RowOwner::of(&call);
        let is_unique = matches!(row_owner, RowOwner::Unique(_));
        let (RowOwner::Unique(owner) | RowOwner::Shared(owner)) = row_owner;
        let ttl_ms = millis(call.ttl);
        // The call waits in this process, so its wait has no limit.
        let op = LockOp::Acquire {
            name: call.name.clone().into(),
            owner: owner.clone().into(),
            ttl_ms,
            wait_ms: 0,
        };
        limits().check(&Op::Lock(op)).map_err(|why| LockError::Failed(Failure::Rejected(why)))?;
        let shared = Arc::clone(self);
        let (mut caller, mut result) = oneshot::channel();
        let waited = call.wait;
        let name = call.name.clone();
        let (delivered, was_delivered) = oneshot::channel::<()>();
        let in_use = self.tasks.shutdown().delay_close();
        self.tasks.runtime().spawn(async move {
            let _in_use = in_use;
            let taken = shared.wait_for_lock(&call, &owner, &mut caller).await;
            let may_hold = matches!(taken, Ok(_) | Err(LockError::Unknown { .. }));
            let is_cancelled = caller.send(taken).is_err();
            if was_delivered.await.is_err() && (may_hold || is_cancelled) && is_unique {
                // A turn soon ends by itself, so only a lock is worth retries.
                let patience = if may_hold { call.ttl } else { Duration::ZERO };
                shared.give_back(&name, &owner, patience).await;
            }
        });
        let taken = (&mut result).await.unwrap_or(Err(LockError::Unknown { waited }))?;
        let _ = delivered.send(());
        Ok(taken)
    }

    async fn wait_for_lock<T>(
        &self,
        call: &TakeLock,
        owner: &str,
        caller: &mut oneshot::Sender<T>,
    ) -> Result<TakenLock, LockError> {
        let began = Instant::now();
        let shutdown = self.tasks.shutdown();
        let stopping = shutdown.lock_wait_ends(BootClock.now(), shutdown.stopping());
        let mut interrupted = pin!(async {
            tokio::select! {
                biased;
                () = caller.closed() => {}
                () = stopping => {}
            }
        });
        let left = || call.wait.saturating_sub(began.elapsed());
        let queue = self.lock_queues.of(&call.name);
        // A caller whose time ends in the queue still makes one attempt, which tells it the holder.
        let _front = tokio::select! {
            biased;
            front = timeout(call.wait, queue.front.lock()) => front.ok(),
            () = &mut interrupted => return Err(LockError::Failed(Failure::Stopping)),
        };
        let mut polling = Polling::new();
        let mut may_hold = false;
        loop {
            let sent = Instant::now();
            let news = queue.news_from_now();
            let turn = polling.turn(left(), self.lock_queues.is_listening());
            let attempt = self.try_lock(call, owner, turn);
            let attempt = timeout(left().max(RESPONSE_WITHIN), attempt)
                .await
                .unwrap_or_else(|_| Err(Fault::late(Kind::Unknown)));
            let error = match &attempt {
                Ok(Ok(taken)) => return Ok(*taken),
                Ok(Err(refused)) => refusal(call, &refused.held),
                Err(fault) if may_hold || fault.kind == Kind::Unknown => {
                    LockError::Unknown { waited: began.elapsed() }
                }
                Err(fault) => LockError::Failed(Failure::Store(fault.to_string())),
            };
            may_hold = matches!(error, LockError::Unknown { .. });
            if left().is_zero() || attempt.as_ref().is_err_and(|fault| fault.kind == Kind::Refused)
            {
                return Err(error);
            }
            self.lock_queues.listen();
            let pause = match attempt {
                Ok(Err(refused)) => polling.refused(sent.elapsed(), refused.has_turn),
                _ => RETRY,
            };
            tokio::select! {
                biased;
                () = &mut interrupted => {
                    return Err(if may_hold { error } else { LockError::Failed(Failure::Stopping) });
                }
                _ = timeout(pause.min(left()), queue.released.notified()) => {}
                () = polling.woken(news) => {}
            }
        }
    }

    /// Returns the lock with a fresh lease, or the attempt that was refused.
    async fn try_lock(
        &self,
        call: &TakeLock,
        owner: &str,
        turn: TurnRequest,
    ) -> Result<Result<TakenLock, Attempt>, Fault> {
        let began = Instant::now();
        // If no response is fast enough for the TTL, the wait must get a chance to notice that its caller has gone.
        while began.elapsed() < RESPONSE_WITHIN {
            let sent = BootClock.now();
            let attempt = self.locks.acquire(&call.name, owner, call.ttl, turn).await?;
            if attempt.held.owner != owner {
                return Ok(Err(attempt));
            }
            let Attempt { held, is_new, .. } = attempt;
            let taken = |since| {
                Ok(Ok(TakenLock { ticket: held.token, call: call.call, since, ttl: held.ttl }))
            };
            if is_new && Lease::new(held.ttl, sent).is_fresh(BootClock.now()) {
                return taken(sent);
            }
            let sent = BootClock.now();
            let is_held = self
                .locks
                .renew(&call.name, held.token, RESPONSE_WITHIN)
                .await
                .map_err(|fault| Fault { kind: Kind::Unknown, ..fault })?;
            if is_held && Lease::new(held.ttl, sent).is_fresh(BootClock.now()) {
                return taken(sent);
            }
        }
        Err(Fault::late(Kind::Unknown))
    }

    /// Gives up the lock `name` or its next turn, if `owner` has either.
    async fn give_back(&self, name: &str, owner: &str, patience: Duration) {
        let release = || async {
            self.locks.withdraw(name, owner).await?;
            self.lock_queues.of(name).released.notify_one();
            Ok::<_, Unanswered>(())
        };
        if let Err(error) = quorate_lock::repeat(patience, release).await {
            tracing::warn!(lock = name, %error, "could not release a lock; it expires instead");
        }
    }
}

fn refusal(call: &TakeLock, held: &Held) -> LockError {
    let owner = String::from_utf8_lossy(&shown(held)).into_owned();
    if call.owner.as_deref() == Some(&owner) {
        let text = format!(
            "`{owner}` already holds this lock, and locks in PostgreSQL are not re-entrant: share its guard"
        );
        return LockError::Failed(Failure::Unsupported(text));
    }
    LockError::Held { owner, expires_in: held.left }
}

/// The owner's name as the program gave it, without the call's number.
fn shown(held: &Held) -> Bytes {
    held.owner.split(CALL).next().unwrap_or_default().to_owned().into()
}

/// Separates the name of an owner from the number of its call.
const CALL: char = '\u{1f}';
