//! Takes a lock, and claims its fence if it belongs to a job or a primary. Each claim needs a commit of its own, so a
//! process starts its new jobs one after another.
//!
//! Tokens keep rising after lost commits because they follow the server's clock. That requires that the servers' clocks
//! agree, that fewer than 500 locks are acquired per second, and that no imported token is ahead of the clock.

use std::convert::Infallible;
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{BootClock, Clock as _, FencingToken, Lease, millis};
use tokio_postgres::error::SqlState;

use super::write_batching::{TurnRequest, Write};
use super::{Held, PostgresLocks, TICK, Table, when_row_is_free};
use crate::connection::{Fault, Kind, param};
use crate::sql_values::{bigint, escape};

/// The outcome of an attempt to take a lock.
pub(crate) struct Attempt {
    /// A free lock counts as held while the next turn is another caller's.
    pub(crate) held: Held,
    /// Whether this attempt has acquired the lock.
    pub(crate) is_new: bool,
    pub(crate) has_turn: bool,
}

impl PostgresLocks {
    /// Tries to take a lock.
    pub(crate) async fn acquire(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
        turn: TurnRequest,
    ) -> Result<Attempt, Fault> {
        if owner.contains('\0') {
            return Err(Fault::new(
                Kind::Refused,
                "PostgreSQL cannot store an owner with a NUL byte in its name",
            ));
        }
        let attempt = when_row_is_free(|| self.table.attempt(name, owner, ttl, turn)).await?;
        let held = &attempt.held;
        if held.owner == owner {
            self.table.remember(held);
            self.table.renewer(name).prepare();
            self.wake_waiters();
            if reserved_names::is_job_or_primary(name) {
                let key = escape(name);
                tokio::select! {
                    biased;
                    claimed = Box::pin(self.claim(&key, held)) => claimed?,
                    never = Box::pin(self.keep_renewing(name, held)) => match never {},
                }
            }
            self.sweep_if_due();
        }
        Ok(attempt)
    }

    /// Keeps others from taking a lock whose acquisition lasts long. Its caller finds out by itself whether that has worked.
    async fn keep_renewing(&self, name: &str, held: &Held) -> Infallible {
        let extend = || async { Ok(self.renew(name, held.token, held.ttl).await?) };
        quorate_lock::renew(Lease::new(held.ttl, BootClock.now()), extend, |_| {}).await;
        std::future::pending().await
    }

    /// Shuts out the fenced transactions of earlier holders before the work begins.
    async fn claim(&self, name: &str, held: &Held) -> Result<(), Fault> {
        let store = quorate_lock::store_id(self)
            .await
            .map_err(|error| Fault::new(Kind::Unknown, error.to_string()))?;
        let store = String::from_utf8_lossy(&store).into_owned();
        let token = bigint(held.token.0);
        let patience = bigint(millis((held.ttl / 5).min(CLAIM_MAX)));
        let params = [param(&name), param(&token), param(&store), param(&patience)];
        match self.background().run("quorate_claim_first", &params).await {
            Ok(()) => Ok(()),
            // A fence does not know the store, so it would take the lock away from one that may still be running.
            Err(error) if error.code == Some(SqlState::from_code("QR002")) => Err(error),
            // Work that does not use the fence must still run. Other work fails at its first fence, for the same reason.
            Err(error) if error.kind == Kind::Refused => {
                tracing::warn!(lock = name, %error, "could not claim a lock, so an earlier holder can commit until this one's first fenced transaction");
                Ok(())
            }
            Err(error) => Err(Fault { kind: Kind::Unknown, ..error }),
        }
    }
}

impl Table {
    /// Returns `None` if another transaction has locked the row.
    async fn attempt(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
        turn: TurnRequest,
    ) -> Result<Option<Attempt>, Fault> {
        let key = escape(name);
        loop {
            let write = Write::acquire(name, owner, ttl, self.heartbeats.expired(&key), turn);
            let written = self.writer.send(write).await??;
            let Some(is_new) = written.is_written else { return Ok(None) };
            let holder = written.holder.map(|(owner, beat)| self.observe(&key, owner, beat));
            let held = match holder {
                Some(held) if is_new || !held.left.is_zero() => held,
                _ if written.has_turn == Some(false) => {
                    Held { owner: NEXT_IN_LINE.to_owned(), token: FencingToken(0), ttl, left: TICK }
                }
                // The lock has become free during the call.
                _ => continue,
            };
            return Ok(Some(Attempt { held, is_new, has_turn: written.has_turn == Some(true) }));
        }
    }
}

const CLAIM_MAX: Duration = Duration::from_secs(3);

/// Stands for the owner of the next turn. Users see only its first part, and no real owner has a NUL byte.
const NEXT_IN_LINE: &str = "a caller that has waited longer\u{1f}\0";
