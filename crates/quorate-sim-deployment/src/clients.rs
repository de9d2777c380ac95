//! [`Clients`]: read and write a few keys and take locks, and check the results.

use std::collections::BTreeMap;

use quorate_core::{ConsistencyLevel, Instant};
use quorate_dist_state::{
    Answer, Command, Found, LockOp, LockReply, Op, Query, ReadLevel, Reply, Request,
};
use quorate_lin::{Access, Budget, History, Pending, Register, Verdict};

use crate::violation::Checked;

/// The calls of all clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    history: History<String, Access<u64>, quorate_lin::Answer<u64>>,
    open: BTreeMap<u64, Call>,
    calls: u64,
    /// How many clusters were created or recovered. A recovery may lose writes, so each has keys of its own.
    pub(crate) clusters: u64,
    highest_token: u64,
    pub(crate) succeeded: u64,
    /// When the last write was acknowledged.
    pub(crate) wrote_at: Instant,
}

#[derive(Debug)]
enum Call {
    Key(Pending),
    /// With the highest token that was granted before the call.
    Lock(u64),
}

impl Clients {
    /// Begins the next call, and returns its number.
    pub(crate) fn next(&mut self) -> (u64, Request) {
        self.calls += 1;
        let number = self.calls;
        // A key is soon left alone, so that calls with unknown outcomes don't pile up on it. Reads also go back to old keys.
        let newest = number / 24;
        let key =
            if number % 6 == 5 { number.wrapping_mul(0x9e37_79b9) % (newest + 1) } else { newest };
        let key = format!("{}/{key}", self.clusters);
        let write = |op| Request::Write {
            command: Command { tag: None, op },
            level: ConsistencyLevel::Quorum,
        };
        let (call, request) = match number % 6 {
            3 => {
                let name = number.to_string().into();
                let owner = "client".into();
                (
                    Call::Lock(self.highest_token),
                    write(Op::Lock(LockOp::Acquire { name, owner, ttl_ms: 1_000, wait_ms: 0 })),
                )
            }
            1 | 5 => {
                let request = Request::Read {
                    query: Query::Get { key: key.clone().into() },
                    level: ReadLevel::Linearizable,
                };
                (Call::Key(self.history.invoke(number, key, Access::Read)), request)
            }
            _ => {
                let request =
                    write(Op::Set { key: key.clone().into(), value: number.to_string().into() });
                (Call::Key(self.history.invoke(number, key, Access::Write(number))), request)
            }
        };
        self.open.insert(number, call);
        (number, request)
    }

    pub(crate) fn answered(&mut self, now: Instant, number: u64, answer: Answer) -> Checked {
        let Some(call) = self.open.remove(&number) else {
            return Err(format!("call {number} was answered twice"));
        };
        self.succeeded +=
            u64::from(matches!(answer, Answer::Written { .. } | Answer::Found { .. }));
        match (call, answer) {
            (Call::Key(call), Answer::Failed(_)) => self.history.fail(call),
            (Call::Key(call), Answer::Written { .. }) => {
                self.wrote_at = now;
                self.history.ok(call, quorate_lin::Answer::Done);
            }
            (Call::Key(call), Answer::Found { found: Found::Item(item), .. }) => {
                let value = item.map(|item| {
                    String::from_utf8_lossy(&item.value).parse().expect("clients write numbers")
                });
                self.history.ok(call, quorate_lin::Answer::Value(value));
            }
            (
                Call::Lock(before),
                Answer::Written { reply: Reply::Lock(LockReply::Acquired { ticket, .. }), .. },
            ) => {
                if ticket.0 <= before {
                    return Err(format!("the fencing token {ticket} follows {before}"));
                }
                self.highest_token = self.highest_token.max(ticket.0);
            }
            (_, Answer::Failed(_) | Answer::Unknown(_)) => {}
            (call, answer) => return Err(format!("{call:?} was answered with {answer:?}")),
        }
        Ok(())
    }

    pub(crate) fn check_history(&self) -> Checked {
        match quorate_lin::check(&Register::new(), &self.history, &mut Budget::steps(10_000_000)) {
            Verdict::Linearizable(_) => Ok(()),
            verdict => Err(format!("the history is not shown to be linearizable: {verdict}")),
        }
    }
}
