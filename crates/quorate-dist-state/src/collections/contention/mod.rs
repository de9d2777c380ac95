//! The rule by which transactions and rounds of updates share a busy key.
//!
//! 1. Within a process, whoever writes a key needs its [turn](turns).
//! 2. Whoever [keeps losing](Losses) to another process, or finds the key claimed, queues for its [claim](claims).
//! 3. A caller waits in both queues for as long as its own [deadline](deadlines) leaves room for an attempt.
//!
//! The rule is advisory, because safety rests on the conditions of each write. Writes that read nothing ignore it.

pub(crate) mod claims;
pub(crate) mod deadlines;
pub(crate) mod turns;

use std::time::Duration;

use self::claims::HeldClaims;
use self::turns::HeldTurns;
use crate::pools::Pools;

/// With fewer, claims would also slow down keys that conflict only now and then.
const LOSSES_MAX: u32 = 8;

/// An attempt that takes longer is worth some extra time, so that it doesn't have to run again.
pub(crate) const SLOW: Duration = Duration::from_millis(100);

/// The turns and claims that a transaction or a round of updates holds.
#[derive(Debug)]
pub(crate) struct RightOfWay {
    /// Dropped before the turns, so that the next task can't take over a claim whose time slice has ended.
    pub(crate) claims: HeldClaims,
    pub(crate) turns: HeldTurns,
}

impl RightOfWay {
    pub(crate) fn new(pools: &Pools) -> Self {
        Self { claims: HeldClaims::default(), turns: HeldTurns::new(pools.turns()) }
    }
}

/// The attempts that were lost in a row.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Losses {
    count: u32,
    total: Duration,
    last: Duration,
}

impl Losses {
    pub(crate) fn add(&mut self, took: Duration) {
        *self = Self { count: self.count + 1, total: self.total + took, last: took };
    }

    /// How long the last attempt took.
    pub(crate) const fn last(&self) -> Duration {
        self.last
    }

    /// Whether a call with this `timeout` should stop racing other processes.
    pub(crate) fn call_for_claim(&self, timeout: Duration) -> bool {
        self.count >= LOSSES_MAX || self.total > timeout / 10
    }

    /// Writes that began before a claim still arrive after it, so a slow attempt lets them pass first.
    async fn await_stragglers(&self) {
        if self.last > SLOW {
            tokio::time::sleep(self.last / 10).await;
        }
    }
}
