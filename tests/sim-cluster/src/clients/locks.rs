//! Clients that acquire, extend, use and release locks as the production client does.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::LogIndex;
use quorate_kv::{
    Answer, Command, Condition, Expected, Failure, FencingToken, Found, LockOp, LockReply, Op,
    Query, ReadLevel, Rejection, Reply, Request, TicketState,
};
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::{Context, FaultKind, Seat, SeatSet, Violation};

use crate::checks::Checks;
use crate::checks::locks::{HeldBy, UNNUMBERED_CALL};
use crate::clients::operation::{Act, KvOperation};
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// The request ids and timers of lock clients begin here: `FIRST_LOCK_ID | client << 24 | number`.
pub(crate) const FIRST_LOCK_ID: u64 = 1 << 56;
const NUMBERS: u64 = 1 << 24;
const MILLISECOND: u64 = 1_000_000;

/// The TTL of each lock, by its number. The last one is longer than the time that a waiter
/// has to claim its lock.
pub(crate) const TTLS_MS: [u64; 4] = [300, 1_000, 3_000, 40_000];
/// After the faults end, only locks with a shorter TTL must be free in time.
pub(crate) const TTL_MS_OF_FINAL: u64 = 10_000;
/// How long the last client of each lock waits for it: longer than the calm phase.
const FINAL_WAIT_MS: u32 = 300_000;
/// The longest pause before a client repeats a request.
const PAUSE_MAX: u64 = 50 * MILLISECOND;
/// How often a client repeats a release.
const RELEASES_MAX: u32 = 5;

/// All clients that use locks. Each operation has a client of its own.
#[derive(Debug)]
pub(crate) struct LockClients {
    settings: Rc<Settings>,
    clients: Vec<LockClient>,
    /// The nodes that the clients may ask.
    seats: SeatSet,
    /// The first client of the calm phase, which waits until the others have left.
    first_final: Option<usize>,
}

#[derive(Debug)]
struct LockClient {
    op: KvOperation,
    name: Bytes,
    owner: Bytes,
    /// The number of the client's try. Clients with [`UNNUMBERED_CALL`] have an owner
    /// of their own. The others share two owners.
    call: u64,
    ttl: u64,
    /// How much slower than simulated time the client's clock runs, in millionths.
    slowness: i64,
    step: Step,
    seat: Seat,
    /// The number of the last request or pause. Answers and timers with another one are outdated.
    number: u64,
    is_pausing: bool,
    /// When the client first asked for the lock.
    began: u64,
    /// When the last request was sent.
    asked: u64,
    /// A time since which the client certainly holds the lock; `None` before it relies on it.
    since: Option<u64>,
    ticket: FencingToken,
    tries: u32,
    writes: u8,
}

/// What a client does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Acquire,
    Wait,
    Extend,
    Write,
    Release,
    Done,
}

impl LockClients {
    pub(crate) fn new(settings: Rc<Settings>) -> Self {
        let seats = SeatSet::first(settings.ids.len() as u8);
        Self { settings, clients: Vec::new(), seats, first_final: None }
    }

    /// A new client acquires a lock.
    pub(crate) fn begin(&mut self, op: &KvOperation, cx: &mut Context<KvRequest>) {
        cx.began(op.act.kind());
        let number = self.clients.len();
        let lock = usize::from(op.key) % TTLS_MS.len();
        // Nodes drift by up to 5 %, so two clocks differ by less than 20 %.
        let slowness = [0, 0, 140_000, -100_000][usize::from(op.client) % 4];
        let shares = op.client % 2 == 1;
        let owner =
            if shares { format!("shared{}", op.client / 4) } else { format!("owner{number}") };
        let shorter = if op.client == 7 { 2 } else { 1 };
        self.clients.push(LockClient {
            op: op.clone(),
            name: Bytes::from(format!("lock{lock}")),
            owner: Bytes::from(owner),
            call: if shares { 1 + number as u64 } else { UNNUMBERED_CALL },
            ttl: TTLS_MS[lock] / shorter * MILLISECOND,
            slowness,
            step: Step::Acquire,
            seat: Seat(0),
            number: 0,
            is_pausing: false,
            began: cx.time(),
            asked: 0,
            since: None,
            ticket: FencingToken(0),
            tries: 0,
            writes: 0,
        });
        self.change_seat(number, cx);
        self.ask(number, cx);
    }

    /// The faults end. All clients stop without releasing their locks, and a new client asks `core`
    /// for each lock.
    pub(crate) fn calm(&mut self, core: SeatSet, cx: &mut Context<KvRequest>) {
        self.seats = core;
        let mut locks: Vec<u8> = Vec::new();
        for client in &mut self.clients {
            if client.step != Step::Done {
                cx.ended(Act::Lock.kind());
            }
            client.step = Step::Done;
            locks.push(client.op.key % TTLS_MS.len() as u8);
        }
        locks.sort_unstable();
        locks.dedup();
        self.first_final = Some(self.clients.len());
        for key in locks {
            if TTLS_MS[usize::from(key)] < TTL_MS_OF_FINAL {
                self.begin(&KvOperation::lock(0, key, FINAL_WAIT_MS), cx);
            }
        }
    }

    /// L10: a lock that no client got since the faults ended.
    pub(crate) fn missing(&self) -> Option<&Bytes> {
        let finals = self.clients.get(self.first_final?..)?;
        finals.iter().find(|client| client.step != Step::Done).map(|client| &client.name)
    }

    fn change_seat(&mut self, number: usize, cx: &mut Context<KvRequest>) {
        let alive = cx.alive().within(self.seats);
        let among = if alive.is_empty() { self.seats } else { alive };
        let seats: Vec<Seat> = among.iter().collect();
        self.clients[number].seat = cx.rng().pick(&seats).copied().unwrap_or(Seat(0));
    }

    /// Sends the request of the client's next step.
    fn ask(&mut self, number: usize, cx: &mut Context<KvRequest>) {
        let value = self.settings.value(cx.time());
        let client = &mut self.clients[number];
        let Some(request) = client.request(cx.time(), value) else { return };
        client.asked = cx.time();
        client.tries += 1;
        client.is_pausing = false;
        client.number += 1;
        let id = FIRST_LOCK_ID | (number as u64 * NUMBERS) | client.number;
        let wait = (client.ttl / 3).min(1_000 * MILLISECOND);
        cx.ask(client.seat, id, KvRequest { request, wait: Duration::from_nanos(wait) });
        cx.after(wait + 5 * MILLISECOND, id);
    }

    /// Takes the next step after a pause.
    fn pause(&mut self, number: usize, nanos: u64, cx: &mut Context<KvRequest>) {
        let client = &mut self.clients[number];
        client.is_pausing = true;
        client.number += 1;
        cx.after(nanos, FIRST_LOCK_ID | (number as u64 * NUMBERS) | client.number);
    }

    /// A timer fired: a pause is over, or a request timed out.
    pub(crate) fn timer(
        &mut self,
        id: u64,
        checks: &mut Checks,
        cx: &mut Context<KvRequest>,
    ) -> Result<(), Violation> {
        let Some(number) = self.client_of(id) else { return Ok(()) };
        if !self.clients[number].is_pausing {
            return self.answered(id, None, checks, cx);
        }
        self.ask(number, cx);
        Ok(())
    }

    /// The client that waits for the answer or the timer `id`.
    fn client_of(&self, id: u64) -> Option<usize> {
        let number = (id % FIRST_LOCK_ID / NUMBERS) as usize;
        let client = self.clients.get(number)?;
        let is_waiting = client.number == id % NUMBERS && client.step != Step::Done;
        is_waiting.then_some(number)
    }

    /// A node answered, or (`None`) the request timed out.
    pub(crate) fn answered(
        &mut self,
        id: u64,
        answer: Option<Answer>,
        checks: &mut Checks,
        cx: &mut Context<KvRequest>,
    ) -> Result<(), Violation> {
        let Some(number) = self.client_of(id) else { return Ok(()) };
        let is_final = self.first_final.is_some_and(|first| number >= first);
        let client = &mut self.clients[number];
        let before = client.step;
        let has_answer = matches!(answer, Some(Answer::Written { .. } | Answer::Found { .. }));
        client.step = match answer {
            Some(Answer::Written { reply: Reply::Lock(reply), at, .. }) => {
                client.lock_answered(reply, at.index, checks, cx)?
            }
            Some(Answer::Written { reply: Reply::Txn { .. }, .. }) => {
                cx.mark("a client wrote under a lock");
                checks.count("L2");
                checks.count("K2");
                client.next_use(cx.time())
            }
            Some(Answer::Found { found: Found::Ticket(state), .. }) => match state {
                TicketState::Holds => Step::Extend,
                TicketState::Gone => Step::Release,
                _ if client.is_late(cx.time()) => Step::Release,
                _ => Step::Wait,
            },
            Some(Answer::Failed(Failure::Rejected(Rejection::LockLost))) => {
                cx.mark("a lost lock refused a write");
                checks.stops_relying(&client.held());
                Step::Release
            }
            _ => client.after_failure(cx.time()),
        };
        if is_final {
            client.step = match client.step {
                _ if client.since.is_some() => Step::Done,
                Step::Release | Step::Done => Step::Acquire,
                step => step,
            };
        }
        let step = client.step;
        let is_new = client.step != before;
        if is_new {
            client.tries = 0;
        }
        if step == Step::Done {
            cx.ended(Act::Lock.kind());
            return Ok(());
        }
        // A node that left the cluster would report forever that the client is still waiting.
        if !has_answer || step == Step::Wait {
            self.change_seat(number, cx);
        }
        if is_final && !is_new && !has_answer {
            self.back_off(number, cx);
        } else {
            self.go_on(number, is_new, has_answer, checks, cx);
        }
        Ok(())
    }

    /// A client of the calm phase never gives up, so its retries alone could keep a slow cluster from catching up.
    fn back_off(&mut self, number: usize, cx: &mut Context<KvRequest>) {
        let most = PAUSE_MAX * u64::from(self.clients[number].tries.clamp(1, 10));
        let pause = cx.rng().below(most);
        self.pause(number, 1 + pause, cx);
    }

    /// Takes the next step, mostly after a pause.
    fn go_on(
        &mut self,
        number: usize,
        is_new: bool,
        has_answer: bool,
        checks: &mut Checks,
        cx: &mut Context<KvRequest>,
    ) {
        let client = &mut self.clients[number];
        let is_held = client.since.is_some();
        if client.step == Step::Release {
            checks.stops_relying(&client.held());
        } else if is_held && client.op.dies {
            // The process restarts and asks for its lock again, with the owner that it had before.
            cx.struck(FaultKind::Clients);
            checks.stops_relying(&client.held());
            if client.numbers_calls() {
                client.call += NUMBERS;
            }
            client.op.dies = false;
            client.since = None;
            client.step = Step::Acquire;
            let down = cx.rng().below(client.ttl);
            client.began = cx.time() + down;
            return self.pause(number, down, cx);
        } else if is_held && client.op.stall_ms > 0 {
            // The process is paused, so it extends nothing. Then it goes on as if it held the lock.
            cx.struck(FaultKind::Clients);
            let stall = u64::from(std::mem::take(&mut client.op.stall_ms)) * MILLISECOND;
            client.step = Step::Write;
            return self.pause(number, stall, cx);
        }
        if is_new && client.step != Step::Write {
            return self.ask(number, cx);
        }
        // A holder works for a while between its writes.
        let is_working = client.step == Step::Write && has_answer;
        let most = if is_working { client.ttl / 4 } else { PAUSE_MAX };
        let pause = cx.rng().below(most);
        self.pause(number, 1 + pause, cx);
    }
}

impl LockClient {
    /// The lock, the ticket and the call by which the client holds it.
    fn held(&self) -> HeldBy {
        HeldBy { name: self.name.clone(), ticket: self.ticket, call: self.call }
    }

    /// Whether the client uses the lock operations that tell the calls of an owner apart.
    const fn numbers_calls(&self) -> bool {
        self.call != UNNUMBERED_CALL
    }

    /// The simulated time in which the client's clock advances by `nanos`.
    const fn lasts(&self, nanos: u64) -> u64 {
        nanos.saturating_add_signed(nanos as i64 / 1_000_000 * self.slowness)
    }

    /// Whether the time to wait for the lock is over.
    const fn is_late(&self, now: u64) -> bool {
        now - self.began >= self.op.wait_ms as u64 * MILLISECOND
    }

    fn request(&self, now: u64, value: Bytes) -> Option<Request> {
        let HeldBy { name, ticket, call } = self.held();
        let op = match self.step {
            Step::Acquire => {
                let owner = self.owner.clone();
                let ttl_ms = self.ttl / MILLISECOND;
                let waited = (now - self.began) / MILLISECOND;
                let wait_ms = u64::from(self.op.wait_ms).saturating_sub(waited);
                Op::Lock(if self.numbers_calls() {
                    LockOp::AcquireCall { name, owner, call, ttl_ms, wait_ms }
                } else {
                    LockOp::Acquire { name, owner, ttl_ms, wait_ms }
                })
            }
            Step::Wait => {
                let query = Query::Ticket { name, ticket };
                return Some(Request::Read { query, level: ReadLevel::Local });
            }
            Step::Extend if self.numbers_calls() => {
                Op::Lock(LockOp::ExtendCall { name, ticket, call })
            }
            Step::Extend => Op::Lock(LockOp::Extend { name, ticket }),
            Step::Write => {
                let key = Bytes::from([b"under ".as_slice(), &name].concat());
                let write = || vec![Op::Set { key: key.clone(), value: value.clone() }];
                let is_first = Condition::Key { key: key.clone(), expected: Expected::Absent };
                Op::Txn {
                    conditions: vec![Condition::Lock { name, ticket }, is_first],
                    then: write(),
                    otherwise: write(),
                }
            }
            Step::Release if self.numbers_calls() => {
                Op::Lock(LockOp::ReleaseCall { name, ticket, call })
            }
            Step::Release => Op::Lock(LockOp::Release { name, ticket }),
            Step::Done => return None,
        };
        let command = Command { tag: None, op };
        Some(Request::Write { command, level: ConsistencyLevel::Quorum })
    }

    fn lock_answered(
        &mut self,
        reply: LockReply,
        at: LogIndex,
        checks: &mut Checks,
        cx: &mut Context<KvRequest>,
    ) -> Result<Step, Violation> {
        let now = cx.time();
        Ok(match reply {
            LockReply::Acquired { ticket, holds } => {
                self.ticket = ticket;
                if !holds {
                    cx.mark("a client waited for a lock");
                    return Ok(Step::Wait);
                }
                // Without numbers, an older ticket may expire soon: its owner has restarted, or it was a waiter
                // when an earlier try created it. After a slow answer the lock may end soon, too.
                let is_new = ticket.0 == at.0 || self.numbers_calls();
                if self.numbers_calls() && ticket.0 != at.0 {
                    cx.mark("a client joined a lock of its owner");
                }
                if !is_new || now - self.began > self.lasts(self.ttl / 3) {
                    return Ok(Step::Extend);
                }
                self.relies_since(self.began, checks, now)?;
                self.next_use(now)
            }
            LockReply::Extended { extended: true } => {
                cx.mark("a client extended a lock");
                self.relies_since(self.asked, checks, now)?;
                self.next_use(now)
            }
            LockReply::Extended { .. } => {
                cx.mark("a client could not extend a lock");
                Step::Release
            }
            LockReply::Released { .. } => {
                checks.released_lock(self.held());
                Step::Done
            }
            _ => Step::Done,
        })
    }

    /// The client relies on the lock for 0.8 of its TTL, by its own clock.
    fn relies_since(&mut self, since: u64, checks: &mut Checks, now: u64) -> Result<(), Violation> {
        self.since = Some(since);
        let until = since + self.lasts(self.ttl / 5 * 4);
        checks.relies_on_lock(self.held(), now, until)
    }

    /// What a holder does next: it extends its lock at a third of its TTL.
    const fn next_use(&mut self, now: u64) -> Step {
        let Some(since) = self.since else { return Step::Extend };
        if now - since >= self.lasts(self.ttl / 3) {
            return Step::Extend;
        }
        if self.writes >= self.op.retries {
            return Step::Release;
        }
        self.writes += 1;
        Step::Write
    }

    /// The last request failed or has an unknown outcome.
    fn after_failure(&mut self, now: u64) -> Step {
        let is_lost = self.since.is_none_or(|since| now > since + self.lasts(self.ttl));
        match self.step {
            // The client may have a place in the queue, which expires.
            Step::Acquire if self.is_late(now) => Step::Done,
            Step::Wait if self.is_late(now) => Step::Release,
            Step::Write => self.next_use(now),
            Step::Extend if is_lost && self.is_late(now) => Step::Done,
            Step::Release if self.tries >= RELEASES_MAX => Step::Done,
            step => step,
        }
    }
}
