//! Two numbered writes of one session at the same time. Their entries can reach the log in any order,
//! and a retry of the first can come after the second.

use std::time::Duration;

use quorate_kv::{Command, Op, Request, Tag};
use quorate_lin::{Access, Answer as LinAnswer, Pending};
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::Context;

use crate::clients::key_value::{Clients, Try, command_digest};
use crate::clients::operation::{Act, KvOperation};
use crate::clients::try_outcome::TryOutcome;
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// The second of two writes under way.
#[derive(Debug)]
pub(crate) struct SecondWrite {
    tag: Tag,
    request: Request,
    pending: Pending,
    wait_ms: u32,
    tries_left: u8,
    /// Whether an earlier try may have had an effect.
    is_unknown: bool,
}

/// The values of second writes begin here: above those of other operations, below those of the final
/// checks.
const FIRST_VALUE: u64 = 1 << 40;
const TRIES: u8 = 3;

impl SecondWrite {
    pub(crate) const fn tag(&self) -> Tag {
        self.tag
    }
}

impl Clients {
    /// Whether `op` is accompanied by a second write.
    pub(crate) fn has_second(op: &KvOperation) -> bool {
        op.pair && op.tagged && op.act == Act::Set && !op.eventual && !op.strong
    }

    /// Sends a write of another value to the key of `op`, with the number after `first`.
    pub(crate) fn send_second(
        &mut self,
        number: u8,
        op: &KvOperation,
        first: Tag,
        value: u64,
        cx: &mut Context<KvRequest>,
    ) {
        let value = FIRST_VALUE + value;
        let tag = Tag { seq: first.seq + 1, ..first };
        let set = Op::Set { key: Settings::key(op.key), value: self.value(value) };
        let command = Command { tag: Some(tag), op: set };
        let request = Request::Write { command, level: ConsistencyLevel::Quorum };
        // A process of its own: the history has one operation at a time for each process.
        let process = self.new_process();
        let pending = self.history.invoke(process, op.key, Access::Write(value));
        cx.mark("two writes of one session were under way");
        let second = SecondWrite {
            tag,
            request,
            pending,
            wait_ms: op.wait_ms,
            tries_left: TRIES,
            is_unknown: false,
        };
        self.try_second(number, second, cx);
    }

    fn try_second(&mut self, client: u8, mut second: SecondWrite, cx: &mut Context<KvRequest>) {
        second.tries_left -= 1;
        let id = self.next_id();
        let command = command_digest(&second.request);
        let tag = Some(second.tag);
        let revision = self.revision;
        self.add_try(id, Try { client, tag, revision, command, strong: false });
        let wait = Duration::from_millis(second.wait_ms.into());
        let seat = self.some_seat(cx);
        cx.ask(seat, id, KvRequest { request: second.request.clone(), wait });
        cx.after((u64::from(second.wait_ms) + 5) * 1_000_000, id);
        self.second_writes.insert(id, second);
    }

    /// Records the outcome of a second write after a try, or tries again.
    pub(crate) fn second_ended(
        &mut self,
        client: u8,
        mut second: SecondWrite,
        outcome: &TryOutcome,
        cx: &mut Context<KvRequest>,
    ) {
        second.is_unknown |= match outcome {
            TryOutcome::Done(_) | TryOutcome::NoEffect => false,
            TryOutcome::Opened(_) | TryOutcome::SessionLost | TryOutcome::Unknown => true,
        };
        if let TryOutcome::Done(_) = outcome {
            self.history.ok(second.pending, LinAnswer::Done);
        } else if second.tries_left > 0 && !self.is_draining() {
            self.try_second(client, second, cx);
        } else if second.is_unknown {
            self.history.info(second.pending);
        } else {
            self.history.fail(second.pending);
        }
    }
}
