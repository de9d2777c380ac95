//! Commits the concurrent acquisitions, releases and record swaps of a process with one statement.

use std::time::Duration;

use quorate_core::millis;
use tokio_postgres::Row;

use super::expiry::Beat;
use crate::connection::{BatchQueue, Fault, Kind, Lane, Tasks, param};
use crate::sql_values::{bigint, escape};

pub(super) type BatchWriter = BatchQueue<Write, Result<Written, Fault>>;

/// One element of each parameter of `quorate_write_locks`.
#[derive(Debug, Clone, Default)]
pub(super) struct Write {
    kind: &'static str,
    name: String,
    owner: Option<String>,
    number: Option<i64>,
    silent_beat: Option<i64>,
    ttl: Duration,
    turn: TurnRequest,
    value: Option<Vec<u8>>,
}

/// Asks for the next turn, in case the lock is held. The default asks for none.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TurnRequest {
    /// The caller that has waited longest gets it.
    pub(crate) waited: Duration,
    /// It lasts this long, unless the caller asks again.
    pub(crate) lasts: Duration,
}

#[derive(Debug)]
pub(super) struct Written {
    /// `None` if another transaction has locked the row.
    pub(super) is_written: Option<bool>,
    /// The owner of the lock after an acquisition, and its heartbeat.
    pub(super) holder: Option<(String, Beat)>,
    /// Whether the next turn is the caller's; `None` if it is nobody's.
    pub(super) has_turn: Option<bool>,
}

impl Write {
    /// `silent` is a heartbeat that has not changed for its TTL.
    pub(super) fn acquire(
        name: &str,
        owner: &str,
        ttl: Duration,
        silent: Option<Beat>,
        turn: TurnRequest,
    ) -> Self {
        Self {
            kind: "acquire",
            name: escape(name),
            owner: Some(owner.to_owned()),
            number: silent.map(|silent| silent.token),
            silent_beat: silent.map(|silent| silent.beat),
            ttl,
            turn,
            value: None,
        }
    }

    /// Without a token, it gives up whatever `owner` has: the lock, or the next turn.
    pub(super) fn release(name: &str, token: Option<u64>, owner: Option<String>) -> Self {
        Self {
            kind: "release",
            name: escape(name),
            owner,
            number: token.map(bigint),
            ..Self::default()
        }
    }

    pub(super) fn swap(key: &str, version: u64, value: Option<Vec<u8>>) -> Self {
        Self {
            kind: "swap",
            name: escape(key),
            number: Some(bigint(version)),
            value,
            ..Self::default()
        }
    }
}

pub(super) fn start_writer(tasks: &Tasks, lane: Lane) -> BatchWriter {
    BatchQueue::start(tasks, BATCH_MAX, move |writes| write(lane.clone(), writes))
}

async fn write(lane: Lane, writes: Vec<Write>) -> Result<Vec<Result<Written, Fault>>, Fault> {
    match commit(&lane, &writes).await {
        Ok(written) => Ok(written.into_iter().map(Ok).collect()),
        // One write may be to blame, for example with a name that is too long, and must not fail the others.
        Err(fault) if fault.kind == Kind::Refused && writes.len() > 1 => {
            let mut results = Vec::new();
            for one in writes.chunks(1) {
                results.push(commit(&lane, one).await.map(|mut written| written.remove(0)));
            }
            Ok(results)
        }
        Err(fault) => Err(fault),
    }
}

async fn commit(lane: &Lane, writes: &[Write]) -> Result<Vec<Written>, Fault> {
    let kinds = column(writes, |write| write.kind);
    let names = column(writes, |write| write.name.as_str());
    let owners = column(writes, |write| write.owner.as_deref());
    let numbers = column(writes, |write| write.number);
    let silent_beats = column(writes, |write| write.silent_beat);
    let ttls = column(writes, |write| bigint(millis(write.ttl)));
    let waited = column(writes, |write| bigint(millis(write.turn.waited)));
    let turns = column(writes, |write| bigint(millis(write.turn.lasts)));
    let values = column(writes, |write| write.value.as_deref());
    let params = [
        param(&kinds),
        param(&names),
        param(&owners),
        param(&numbers),
        param(&silent_beats),
        param(&ttls),
        param(&waited),
        param(&turns),
        param(&values),
    ];
    Ok(results(&lane.call("quorate_write_locks", &params).await?))
}

fn column<'a, T>(writes: &'a [Write], field: impl Fn(&'a Write) -> T) -> Vec<T> {
    writes.iter().map(field).collect()
}

fn results(row: &Row) -> Vec<Written> {
    let written: Vec<Option<bool>> = row.get("written");
    let turns: Vec<Option<bool>> = row.get("turns");
    let owners: Vec<Option<&str>> = row.get("holders");
    let tokens: Vec<Option<i64>> = row.get("held_tokens");
    let beats: Vec<Option<i64>> = row.get("held_beats");
    let ttls: Vec<Option<i64>> = row.get("held_ttls");
    let holder =
        |at: usize| Some((owners[at]?.to_owned(), Beat::new(tokens[at]?, beats[at]?, ttls[at]?)));
    let result = |at| Written { is_written: written[at], holder: holder(at), has_turn: turns[at] };
    (0..written.len()).map(result).collect()
}

/// Acquisitions are serial, so other processes wait for a whole batch.
const BATCH_MAX: usize = 128;
