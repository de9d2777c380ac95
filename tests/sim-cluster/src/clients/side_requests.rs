//! Single requests beside a client's operations: local reads, lists, keep-alives, leadership
//! transfers.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::NodeId;
use quorate_kv::{Answer, Command, Found, Op, Query, ReadLevel, Request, SessionId};
use quorate_lin::{Answer as LinAnswer, Pending};
use quorate_replication::{ConsistencyLevel, WriteState};
use quorate_sim_engine::{Context, Seat, Violation};

use crate::clients::key_value::KvHistory;
use crate::clients::operation::Act;
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// Side requests without an answer, by request id.
#[derive(Debug, Default)]
pub(crate) struct SideRequests(BTreeMap<u64, SideRequest>);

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
        cx.ask(seat, id, KvRequest { request, wait });
        cx.after((u64::from(wait_ms) + 5) * MILLISECOND, id);
        self.0.insert(id, side);
    }

    /// Checks the answer to the side request `id`; `None` if there is none of this id. `newest` is
    /// the highest revision that any node has applied.
    pub(crate) fn answered(
        &mut self,
        id: u64,
        answer: Option<&Answer>,
        newest: u64,
        history: &mut KvHistory,
        cx: &mut Context<KvRequest>,
    ) -> Option<Result<(), Violation>> {
        let SideRequest { act, reads, least } = self.0.remove(&id)?;
        cx.ended(act.kind());
        if let Some(Answer::TransferCompleted { .. }) = answer {
            cx.mark("leadership was transferred");
        }
        if let Some(Answer::Status(status)) = answer {
            cx.mark(match status.state {
                WriteState::Pending => "a write status was pending",
                WriteState::Committed => "a write status was committed",
                WriteState::Overwritten => "a write status was overwritten",
                WriteState::Unknown => "a write status was unknown",
            });
        }
        let Some(Answer::Found { found, revision, .. }) = answer else {
            for (_, pending) in reads {
                history.fail(pending);
            }
            return Some(Ok(()));
        };
        if act == Act::ReadLocal {
            cx.mark("a node served a local read");
        }
        if revision.0 > newest {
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
        Act::List => {
            // Key 0 asks for all keys, the others for a truncated page.
            let limit = if key == 0 { 1_000 } else { key.into() };
            let query = Query::Range { prefix: Settings::prefix(), after: None, limit };
            Some(Request::Read { query, level: ReadLevel::Linearizable })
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
        | Act::QueryOutcome
        | Act::Lock => None,
    }
}
