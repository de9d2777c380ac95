//! [`Embedded`]: each compared system implements the requests of this benchmark.

use std::fmt;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::ValueEnum;

use crate::load::Work;

/// A compared system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum System {
    Quorate,
    /// quorate with `NodeBuilder::share_runtime`.
    QuorateShared,
    /// quorate with a map as the program's own state machine.
    QuorateStateMachine,
    /// Both of these.
    QuorateSharedStateMachine,
    HiqliteSqlite,
    HiqliteCache,
    Openraft,
}

impl System {
    /// The systems that are compared by default.
    pub(crate) const DEFAULT: [Self; 5] = [
        Self::Quorate,
        Self::QuorateShared,
        Self::HiqliteSqlite,
        Self::HiqliteCache,
        Self::Openraft,
    ];

    /// The name in the tables.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Quorate => "quorate",
            Self::QuorateShared => "quorate, shared runtime",
            Self::QuorateSharedStateMachine => "quorate, shared runtime, state machine",
            Self::QuorateStateMachine => "quorate, state machine",
            Self::HiqliteSqlite => "hiqlite, SQLite",
            Self::HiqliteCache => "hiqlite, cache",
            Self::Openraft => "openraft, raft-log",
        }
    }

    /// The name in the rows of `work`.
    pub(crate) const fn name_for(self, work: Work) -> &'static str {
        match (self, work) {
            // openraft leaves the data to the program, so this request runs none of its code.
            (Self::Openraft, Work::LocalGet) => "floor: a plain map",
            _ => self.name(),
        }
    }

    /// The number of ports that a node needs.
    pub(crate) const fn ports(self) -> usize {
        match self {
            Self::Quorate
            | Self::QuorateShared
            | Self::QuorateStateMachine
            | Self::QuorateSharedStateMachine
            | Self::Openraft => 1,
            Self::HiqliteSqlite | Self::HiqliteCache => 2,
        }
    }

    /// Whether the system has such requests.
    pub(crate) const fn supports(self, work: Work) -> bool {
        match work {
            Work::Put => true,
            Work::LocalGet => {
                !matches!(self, Self::QuorateStateMachine | Self::QuorateSharedStateMachine)
            }
            Work::Get => !matches!(self, Self::HiqliteCache),
            Work::Lock => matches!(self, Self::Quorate | Self::QuorateShared | Self::HiqliteCache),
            Work::Update | Work::Transact | Work::SlowTransact | Work::SteadyUpdate => {
                matches!(self, Self::Quorate | Self::QuorateShared)
            }
        }
    }
}

/// The name on the command line.
impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Quorate => "quorate",
            Self::QuorateShared => "quorate-shared",
            Self::QuorateSharedStateMachine => "quorate-shared-state-machine",
            Self::QuorateStateMachine => "quorate-state-machine",
            Self::HiqliteSqlite => "hiqlite-sqlite",
            Self::HiqliteCache => "hiqlite-cache",
            Self::Openraft => "openraft",
        })
    }
}

/// The state of a node.
#[derive(Debug, Clone, Copy, serde::Serialize, serde::Deserialize)]
pub(crate) struct Status {
    /// Whether the node has joined, knows a leader and has caught up.
    pub(crate) is_ready: bool,
    pub(crate) is_leader: bool,
}

/// An embedded node. Any error ends the benchmark, because figures with failures are not
/// comparable. Only the search for a new leader repeats failed puts.
pub(crate) trait Embedded: Clone + Send + Sync + 'static {
    fn status(&self) -> impl Future<Output = Status> + Send;

    /// Sets `key` to `value`, and returns when a majority has it on disk.
    fn put(&self, key: String, value: Vec<u8>) -> impl Future<Output = Result<()>> + Send;

    /// Reads `key` linearizably. The key must exist.
    fn get(&self, _key: String) -> impl Future<Output = Result<()>> + Send {
        async { bail!("this system has no linearizable get") }
    }

    /// Reads `key` from the data of this node. The key must exist.
    fn get_local(&self, _key: String) -> impl Future<Output = Result<()>> + Send {
        async { bail!("this system has no local get") }
    }

    /// Waits for the lock `name`, and releases it.
    fn lock(&self, _name: &'static str) -> impl Future<Output = Result<()>> + Send {
        async { bail!("this system has no locks") }
    }

    /// Adds one to the counter `key` with a read-modify-write.
    fn increment(&self, _key: &'static str) -> impl Future<Output = Result<()>> + Send {
        async { bail!("this system has no read-modify-write") }
    }

    /// The same in a transaction that `takes` this long between its read and its commit.
    fn increment_in_transaction(
        &self,
        _key: &'static str,
        _takes: Duration,
    ) -> impl Future<Output = Result<()>> + Send {
        async { bail!("this system has no transactions") }
    }
}
