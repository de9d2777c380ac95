//! Single requests beside a client's operations: local reads, lists, keep-alives, leadership
//! transfers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::NodeId;
use quorate_kv::{Answer, Command, Found, KeyScan, Op, Query, ReadLevel, Request, SessionId};
use quorate_lin::{Answer as LinAnswer, Pending};
use quorate_replication::{ConsistencyLevel, WriteState};
use quorate_sim_engine::{Context, Seat, Violation};

use crate::checks::Checks;
use crate::clients::key_value::KvHistory;
use crate::clients::operation::Act;
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// Side requests without an answer, by request id.
#[derive(Debug, Default)]
pub(crate) struct SideRequests(BTreeMap<u64, (Request, SideRequest)>);

/// What is needed to check the response to a side request.
#[derive(Debug)]
pub(crate) struct SideRequest {
    pub(crate) act: Act,
    /// The reads that a list stands for: one of each key, all at the same time.
    pub(crate) reads: Vec<(u8, Pending)>,
    /// The highest revision that any node had applied when the request was sent.
    pub(crate) least: u64,
}

const MILLISECOND: u64 = 1_000_000;

impl SideRequests {
    /// Sends a side request to `seat` under `id`.
    pub(crate) fn send(
        &mut self,
        id: u64,
        seat: Seat,
        request: Request,
        side: SideRequest,
        wait_ms: u32,
        cx: &mut Context<KvRequest>,
    ) {
        cx.began(side.act.kind());
        let wait = Duration::from_millis(wait_ms.into());
        cx.ask(seat, id, KvRequest { request: request.clone(), wait });
        cx.after((u64::from(wait_ms) + 5) * MILLISECOND, id);
        self.0.insert(id, (request, side));
    }

    /// Checks the answer to the side request `id`; `None` if there is none of this id.
    pub(crate) fn answered(
        &mut self,
        id: u64,
        answer: Option<(&Answer, &Checks)>,
        history: &mut KvHistory,
        cx: &mut Context<KvRequest>,
    ) -> Option<Result<(), Violation>> {
        let (request, SideRequest { act, reads, least }) = self.0.remove(&id)?;
        cx.ended(act.kind());
        if let Some((Answer::TransferCompleted { .. }, _)) = answer {
            cx.mark("leadership was transferred");
        }
        if let Some((Answer::Status(status), _)) = answer {
            cx.mark(match status.state {
                WriteState::Pending => "a write status was pending",
                WriteState::Committed => "a write status was committed",
                WriteState::Overwritten => "a write status was overwritten",
                WriteState::Unknown => "a write status was unknown",
            });
        }
        let Some((Answer::Found { found, revision, .. }, checks)) = answer else {
            for (_, pending) in reads {
                history.fail(pending);
            }
            return Some(Ok(()));
        };
        if act == Act::ReadLocal {
            cx.mark("a node served a local read");
        }
        if revision.0 > checks.revision() {
            let message = format!("a node returned {revision:?}, which no node has applied");
            return Some(Err(Violation::new("K3", message)));
        }
        if act == Act::ReadBounded {
            cx.mark("a node served a session read or a bounded read");
            if revision.0 < least {
                let message =
                    format!("a read returned {revision:?}, but must return {least} or later");
                return Some(Err(Violation::new("K3", message)));
            }
        }
        // A list is a linearizable read.
        if act == Act::List && revision.0 < least {
            let message = format!(
                "a list returned {revision:?}, although a node had applied {least} before it began"
            );
            return Some(Err(Violation::new("K1", message)));
        }
        if let Request::Read { query, .. } = &request
            && let Err(message) = checks.past_keys().check(query, found, *revision)
        {
            return Some(Err(Violation::new("K1", message)));
        }
        if let Found::Page { items, more } = found {
            if !items.is_sorted_by(|(a, _), (b, _)| a < b) {
                let message = format!("a list is out of order: {items:?}");
                return Some(Err(Violation::new("K1", message)));
            }
            let last = items.last().map(|(last, _)| last);
            for (key, pending) in reads {
                let name = Settings::key(key);
                // A truncated page says nothing about later keys.
                if *more && last.is_none_or(|last| name > *last) {
                    history.fail(pending);
                    continue;
                }
                let item = items.iter().find(|(known, _)| *known == name);
                let value = item.map(|(_, item)| Settings::number(&item.value));
                history.ok(pending, LinAnswer::Value(value));
            }
        }
        Some(Ok(()))
    }
}

/// A page, a count or a read of all `keys`, depending on the `client` and the `key` of the operation.
pub(crate) fn read_of_many(client: u8, key: u8, keys: &BTreeSet<u8>) -> Request {
    let prefix = Settings::prefix();
    // Key 0 asks for all keys, the others for a truncated page.
    let limit = if key == 0 { 1_000 } else { key.into() };
    let after = (client % 2 == 1).then(|| Settings::key(client));
    let query = match client.wrapping_add(key) % 5 {
        0 => Query::Range { prefix, after: None, limit },
        1 => Query::Count { prefix },
        2 => Query::Scan(KeyScan { after, limit, reverse: true, ..KeyScan::of(prefix) }),
        3 => Query::Scan(KeyScan { after, limit, ..KeyScan::of(prefix) }),
        _ => Query::GetMany { keys: keys.iter().rev().copied().map(Settings::key).collect() },
    };
    Request::Read { query, level: ReadLevel::Linearizable }
}

/// The request for `act`; `None` if it needs a session and the client has none.
pub(crate) fn request(
    act: Act,
    key: u8,
    session: Option<SessionId>,
    ids: &[NodeId],
) -> Option<Request> {
    let level = ConsistencyLevel::Quorum;
    let write = |op| Some(Request::Write { command: Command { tag: None, op }, level });
    match act {
        Act::ReadLocal => {
            let query = Query::Get { key: Settings::key(key) };
            Some(Request::Read { query, level: ReadLevel::Local })
        }
        Act::KeepAlive => session.and_then(|session| {
            let name = Bytes::from(format!("of a session {}", key / 2));
            write(match key % 2 {
                0 => Op::KeepAlive { session },
                _ => Op::Keep { session, key: name, value: Bytes::from_static(b"here") },
            })
        }),
        Act::TransferLeadership => {
            // Key 0 lets the leader choose its successor.
            let to = if key == 0 { None } else { ids.get(usize::from(key)).cloned() };
            Some(Request::TransferLeadership { to })
        }
        Act::Close => session.and_then(|session| write(Op::CloseSession { session })),
        Act::Get
        | Act::Set
        | Act::Delete
        | Act::Cas
        | Act::ReadBounded
        | Act::List
        | Act::QueryOutcome
        | Act::Lock => None,
    }
}
