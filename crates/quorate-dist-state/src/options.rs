//! The options of a [`State`]: its timeout, its level and its retries.

use std::time::Duration;

use quorate_core::ConsistencyLevel;

use crate::state::State;

/// # Options of a handle
impl State {
    /// The timeout of the calls.
    #[must_use]
    pub const fn timeout(&self) -> Duration {
        self.wait
    }

    /// The same handle with another timeout for its calls. Default 5 s. A remote client limits each call except
    /// [`lock`](Self::lock) to one minute. With zero, `lock` tries once, and writes and linearizable reads fail at once.
    #[must_use]
    pub fn within(&self, wait: Duration) -> Self {
        Self { wait, ..self.clone() }
    }

    /// The same handle with another consistency level for its writes. Default: the option `replication.consistency` of
    /// the queried node, which is [`Quorum`](ConsistencyLevel::Quorum) unless configured.
    ///
    /// [`Eventual`](ConsistencyLevel::Eventual) applies to [`set`](Self::set) only. Writes that
    /// return a result, and writes in a session, then use `Quorum`.
    ///
    /// A write that does not reach its level in time ends as unknown. Its [outcome](crate::Error::unknown_outcome) then has
    /// its position in the log, with which `await_level` of a node or client keeps waiting.
    #[must_use]
    pub fn at_level(&self, level: ConsistencyLevel) -> Self {
        Self { level: Some(level), ..self.clone() }
    }

    /// The same handle, but [`set`](Self::set), [`delete`](Self::delete), [`compare_and_swap`](Self::compare_and_swap)
    /// and transactions are retried after a lost response or a change of leader, until their deadline. Each write
    /// takes effect at most once. Collections always do this.
    ///
    /// A write still ends as unknown if the deadline passes first. Retried writes use at least the level `Quorum`.
    ///
    /// Up to 1,024 such writes of a node or client are in flight at once. Further ones wait, and fail as
    /// [`Overloaded`](quorate_kv::Failure::Overloaded), without effect, if their turn does not come in time.
    #[must_use]
    pub fn with_retries(&self) -> Self {
        Self { retries: true, ..self.clone() }
    }
}
