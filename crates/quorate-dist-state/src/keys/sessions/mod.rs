//! [`Session`]: writes that take effect once, even if they are retried.
//!
//! `retries` does this automatically, with sessions that it borrows from a pool. A session can also own
//! `ephemeral_keys`, which are deleted when it ends.

pub(crate) mod ephemeral_keys;
pub(crate) mod pool;
pub(crate) mod retries;
mod sequence_numbers;

use std::sync::OnceLock;
use std::time::Duration;

use quorate_core::{Lease, millis};
use quorate_kv::{Command, Op, Reply, SessionId, Tag};
use tokio::sync::watch;

use self::ephemeral_keys::Kept;
use self::sequence_numbers::SequenceNumbers;
use crate::error::{Error, unexpected};
use crate::state::State;

/// # Sessions
///
/// Collections take care of these.
impl State {
    /// Opens a session. Its writes take effect once, however often they are retried. It expires `ttl` after its last
    /// use. The cluster limits `ttl` to 1 s to 24 h; [`Session::keep_alive`] returns the TTL that was granted.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, sessions may remain until their `ttl` has passed.
    pub async fn session(&self, ttl: Duration) -> Result<Session, Error> {
        match self.run(Op::OpenSession { ttl_ms: millis(ttl) }).await? {
            Reply::Session { session, ttl_ms } => {
                let granted = Duration::from_millis(ttl_ms);
                if ttl_ms < millis(ttl) {
                    tracing::warn!(
                        requested = ?ttl,
                        ?granted,
                        "the TTL of a session was lowered to the maximum, so its keys expire earlier unless it is renewed"
                    );
                }
                Ok(Session::new(self.clone(), session, granted))
            }
            other => Err(unexpected(&other)),
        }
    }
}

/// A session of the cluster, opened by [`State::session`]. Its methods fail as [`State::set`] does.
#[derive(Debug)]
pub struct Session {
    state: State,
    id: SessionId,
    numbers: SequenceNumbers,
    lease: watch::Sender<Lease>,
    /// Set once a task renews the session. The task ends with the last receiver.
    renewal: OnceLock<watch::Receiver<Lease>>,
    /// The keys of [`keep`](Self::keep), which each renewal checks.
    kept: Kept,
}

impl Session {
    fn new(state: State, id: SessionId, ttl: Duration) -> Self {
        let numbers = SequenceNumbers::default();
        let renewal = OnceLock::new();
        Self {
            state,
            id,
            numbers,
            lease: watch::Sender::new(Lease::unconfirmed(ttl)),
            renewal,
            kept: Kept::default(),
        }
    }

    /// The ID of the session. The cluster assigns it.
    #[must_use]
    pub const fn id(&self) -> SessionId {
        self.id
    }

    /// Returns the sequence number for the next write. Use the same number to retry that write.
    pub fn next_seq(&self) -> u64 {
        self.numbers.next()
    }

    /// Runs `op` with the sequence number `seq`. If that number has taken effect before, the call changes nothing and
    /// returns the first response.
    ///
    /// `acked` is the highest number up to which you have received all responses. It must be below `seq`: if you write
    /// sequentially, pass `seq - 1`. The cluster may forget these responses. It refuses a `seq` more than 256 above
    /// `acked`.
    ///
    /// # Errors
    ///
    /// As [`State::set`]. After `Unknown`, call again with the same `seq` and `op`. Any other error means that no
    /// earlier attempt took effect either.
    ///
    /// # Cancel safety
    ///
    /// Safe: call again with the same `seq` and `op`.
    pub async fn run(&self, seq: u64, acked: u64, op: Op) -> Result<Reply, Error> {
        let tag = Some(Tag { session: self.id, seq, acked });
        let attempt = self.state.write(Command { tag, op });
        Ok(self.numbers.run(seq, acked, attempt).await?.reply)
    }

    /// Renews the session. Returns how long it lives after its last use. This is cancel safe.
    ///
    /// # Errors
    ///
    /// As [`State::set`]. `Unknown` also if the session has expired.
    pub async fn keep_alive(&self) -> Result<Duration, Error> {
        match self.state.run(Op::KeepAlive { session: self.id }).await? {
            Reply::Session { ttl_ms, .. } => Ok(Duration::from_millis(ttl_ms)),
            other => Err(unexpected(&other)),
        }
    }

    /// Ends the session now instead of after its `ttl`, and deletes the keys of [`keep`](Self::keep). Its other
    /// writes remain.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped or fails, the session is no longer renewed and expires after its `ttl`.
    pub async fn close(&self) -> Result<(), Error> {
        // First, because the keys may be gone before the response arrives.
        self.lease.send_modify(Lease::lose);
        match self.state.run(Op::CloseSession { session: self.id }).await? {
            Reply::Closed { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }
}
