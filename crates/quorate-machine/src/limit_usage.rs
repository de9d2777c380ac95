//! The limits at which the state refuses writes. Metrics, the log and the health summary all use this table.

use quorate_kv::{Store, TICKETS_MAX};

use crate::cluster::state_cap::state_cap;

/// How much of a limit is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitUsage {
    /// `state_bytes`, `memory_bytes`, `sessions`, `locks` or `merged_bytes`.
    pub name: &'static str,
    /// The amount in use.
    pub used: u64,
    /// The limit.
    pub max: u64,
    /// What is limited, what is refused at the limit, and how to make room.
    texts: [&'static str; 3],
}

/// The usage of all limits of `store`.
#[must_use]
pub fn limit_usages(store: &Store) -> [LimitUsage; 3] {
    let row = |name, used, max, texts| LimitUsage { name, used, max, texts };
    [
        row(
            "state_bytes",
            store.bytes(),
            state_cap(store),
            [
                "size of the state",
                "writes",
                "Delete keys (`quoratectl kv usage` shows what takes the room), or raise `limits.state_bytes`",
            ],
        ),
        row(
            "sessions",
            store.sessions_len() as u64,
            store.limits().sessions_max,
            ["number of sessions", "new sessions", "Close unused sessions, or shorten their TTL"],
        ),
        row(
            "locks",
            store.lock_calls_len() as u64,
            TICKETS_MAX as u64,
            ["number of locks and waiters", "new locks", "Release locks, or shorten their TTL"],
        ),
    ]
}

/// A title and the next step, from 80 % of the limit on.
#[must_use]
pub fn limit_problem(usage: &LimitUsage) -> Option<(String, String)> {
    let LimitUsage { used, max, texts: [what, refused, fix], .. } = usage;
    let title = match percent(usage) {
        ..80 => return None,
        80..REACHED_PERCENT => format!("The {what} is close to its limit"),
        _ => format!("The {what} has reached its limit"),
    };
    Some((title, format!("{fix}: the {what} is {used}, and {refused} are refused at {max}.")))
}

/// Whether so little room is left that requests are refused.
#[must_use]
pub fn is_limit_reached(usage: &LimitUsage) -> bool {
    percent(usage) >= REACHED_PERCENT
}

/// Whether this is the row for the memory, which refuses writes only at the leader.
#[must_use]
pub fn is_memory_limit(usage: &LimitUsage) -> bool {
    usage.name == MEMORY
}

fn percent(usage: &LimitUsage) -> u64 {
    (usage.used * 100).checked_div(usage.max).unwrap_or(0)
}

/// A write is refused if it doesn't fit, so the usage stays a little below the limit.
const REACHED_PERCENT: u64 = 99;

const MEMORY: &str = "memory_bytes";

/// The row for the memory of this node.
pub(crate) const fn memory_row(used: u64, max: u64) -> LimitUsage {
    let texts = [
        "memory that this node needs",
        "writes",
        "Delete keys (`quoratectl kv usage` shows what takes the room), or give the nodes more memory",
    ];
    LimitUsage { name: MEMORY, used, max, texts }
}

/// The row for the size of the multi-master data.
#[must_use]
pub const fn multi_master_usage(used: usize, max: usize) -> LimitUsage {
    let texts = ["size of the multi-master data", "writes", "Delete registers or elements of sets"];
    LimitUsage { name: "merged_bytes", used: used as u64, max: max as u64, texts }
}

#[cfg(test)]
mod tests {
    use quorate_core::{Applied, ClusterTime, LogId, LogIndex, Term};
    use quorate_kv::{Command, Limits, Op, Reply};

    use super::*;

    #[test]
    fn a_limit_is_reported_before_and_while_it_refuses() {
        let mut store = Store::new(Limits { sessions_max: 10, ..Limits::default() });
        let titles = (1..=11).map(|index| {
            let at = Applied {
                id: LogId { term: Term(1), index: LogIndex(index) },
                time: ClusterTime::ZERO,
            };
            let reply =
                store.apply(at, Command { tag: None, op: Op::OpenSession { ttl_ms: 5_000 } });
            assert_eq!(matches!(reply, Reply::Rejected(_)), index == 11);
            limit_usages(&store).iter().filter_map(limit_problem).map(|it| it.0).collect()
        });
        let titles: Vec<String> = titles.collect();
        let close = "The number of sessions is close to its limit";
        let reached = "The number of sessions has reached its limit";
        assert_eq!(titles[6..], ["", close, close, reached, reached]);
    }
}
