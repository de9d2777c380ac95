//! Clients of the key-value store: their requests, timeouts, retries, and the operation history.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{LogId, Payload, RolledBackEntries};
use quorate_kv::{
    Answer, Command, Expected, Op, Query, ReadLevel, Reply, Request, Revision, SessionId, Tag,
    UnknownOutcome,
};
use quorate_lin::{Access, Answer as LinAnswer, History, Pending};
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::internal::digest;
use quorate_sim_engine::{Context, FaultKind, Plan, Seat, SeatSet, TraceKind, Violation};

use crate::checks::{Acknowledged, Checks};
use crate::clients::describe::{describe_call, ended};
use crate::clients::operation::{Act, KINDS, KvOperation};
use crate::clients::revision_swaps;
use crate::clients::second_writes::SecondWrite;
use crate::clients::side_requests::{self, SideRequest, SideRequests};
use crate::clients::try_outcome::{TryOutcome, outcome};
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// The history for the linearizability checker.
pub(crate) type KvHistory = History<u8, Access<u64>, LinAnswer<u64>>;

/// All clients of a run.
#[derive(Debug)]
pub(crate) struct Clients {
    settings: Rc<Settings>,
    pub(crate) history: KvHistory,
    clients: Vec<Client>,
    /// Tries that may still be answered, by request id.
    tries: BTreeMap<u64, Try>,
    next_id: u64,
    /// How many client processes the history has. A client that dies is replaced by a new process.
    processes: u64,
    /// The first answer to each tagged write. Later answers to the same write must equal it.
    answers: BTreeMap<(SessionId, u64), Reply>,
    /// Acknowledged writes that the world has still to check.
    pub(crate) acknowledged: Vec<Acknowledged>,
    /// Writes that were acknowledged and are not known to be applied yet.
    accepted: Vec<(LogId, Pending)>,
    /// Writes beside another one of the same session, by request id.
    pub(crate) second_writes: BTreeMap<u64, SecondWrite>,
    is_draining: bool,
    side_requests: SideRequests,
    /// The keys that the operations of the run use.
    keys: BTreeSet<u8>,
    /// The highest revision that any node has applied. A read that begins now must not return an
    /// older one.
    pub(crate) revision: u64,
    /// Earlier values of `revision`, each with its time; the latest is last.
    past: VecDeque<(u64, u64)>,
}

#[derive(Debug)]
struct Client {
    process: u64,
    session: Option<Session>,
    waiting: VecDeque<(u32, KvOperation)>,
    current: Option<CurrentOperation>,
    /// The value that it last saw under each key.
    last_seen: BTreeMap<u8, Option<u64>>,
    /// The revision of the last answer that showed one, with its key.
    last_revision: Option<(u8, Revision)>,
    favourite: Seat,
    /// The timer that ends its pause before a retry. Any other timer is outdated.
    pause: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
struct Session {
    id: SessionId,
    seq: u64,
}

/// The operation that a client is working on.
#[derive(Debug)]
struct CurrentOperation {
    op: KvOperation,
    request: Request,
    tag: Option<Tag>,
    /// Its entry in the history; `None` while the client opens a session first.
    pending: Option<Pending>,
    /// Its number in the history.
    operation: u64,
    /// The value that it writes.
    value: u64,
    /// The request id of the latest try.
    id: u64,
    tries: u32,
    /// Whether an earlier try may have had an effect.
    unknown_outcome: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Try {
    pub(crate) client: u8,
    pub(crate) tag: Option<Tag>,
    /// The highest revision that any node had applied when the try was sent.
    pub(crate) revision: u64,
    /// The digest of the command; zero for a read.
    pub(crate) command: u64,
    /// Whether the write asks for consistency level strong.
    pub(crate) strong: bool,
}

/// A timer's token is the id of a try. This bit marks the end of a pause before a retry.
const PAUSE: u64 = 1 << 63;
const MILLISECOND: u64 = 1_000_000;
/// The maximum age of the state that a bounded read accepts.
const MAX_AGE_MS: u64 = 200;
/// How often a client tries to open a session before it goes on without one.
const OPEN_TRIES_MAX: u32 = 5;
/// How many rolled-back writes a client submits again at once. They may be rolled back again, so without a limit
/// their number could grow with each new leader.
const RESUBMITTED_MAX: usize = 50;
/// The number of `open` among the kinds of operations.
const OPEN_KIND: usize = KINDS.len() - 1;

impl Clients {
    pub(crate) fn new(settings: Rc<Settings>, plan: &Plan<KvOperation>) -> Self {
        Self {
            settings,
            history: History::new(),
            clients: Vec::new(),
            tries: BTreeMap::new(),
            next_id: 1,
            processes: 0,
            answers: BTreeMap::new(),
            acknowledged: Vec::new(),
            accepted: Vec::new(),
            second_writes: BTreeMap::new(),
            is_draining: false,
            side_requests: SideRequests::default(),
            keys: plan.operations.iter().filter_map(|planned| planned.operation.key()).collect(),
            revision: 0,
            past: VecDeque::new(),
        }
    }

    /// From now on clients begin no new operation.
    pub(crate) const fn drain(&mut self) {
        self.is_draining = true;
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// A new request id.
    pub(crate) const fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    pub(crate) fn add_try(&mut self, id: u64, tried: Try) {
        self.tries.insert(id, tried);
    }

    /// The bytes of a value.
    pub(crate) fn value(&self, number: u64) -> Bytes {
        self.settings.value(number)
    }

    pub(crate) const fn new_process(&mut self) -> u64 {
        self.processes += 1;
        self.processes
    }

    /// Begins an operation, or queues it while the client is busy.
    pub(crate) fn begin(&mut self, index: u32, op: &KvOperation, cx: &mut Context<KvRequest>) {
        while self.clients.len() <= usize::from(op.client) {
            let process = self.new_process();
            let favourite = self.some_seat(cx);
            self.clients.push(Client {
                process,
                session: None,
                waiting: VecDeque::new(),
                current: None,
                last_seen: BTreeMap::new(),
                last_revision: None,
                favourite,
                pause: None,
            });
        }
        self.past.push_back((cx.time(), self.revision));
        if op.act.is_side_request() {
            return self.send_side_request(op, cx);
        }
        if op.burst {
            cx.struck(FaultKind::Burst);
        }
        let client = &mut self.clients[usize::from(op.client)];
        client.waiting.push_back((index, op.clone()));
        self.begin_next(op.client, cx);
    }

    /// Sends a request beside the client's current operation.
    fn send_side_request(&mut self, op: &KvOperation, cx: &mut Context<KvRequest>) {
        let session = self.clients[usize::from(op.client)].session.map(|session| session.id);
        let ids = &self.settings.ids;
        let mut least = self.revision;
        let request = match op.act {
            Act::ReadBounded => {
                let (request, seen) = self.bounded_read(op.key, cx.time());
                least = seen;
                Some(request)
            }
            Act::List => Some(side_requests::read_of_many(op.client, op.key, &self.keys)),
            act => side_requests::request(act, op.key, session, ids),
        };
        let Some(request) = request else { return };
        if op.act == Act::TransferLeadership {
            cx.struck(FaultKind::Transfer);
        }
        let mut reads = Vec::new();
        if let Request::Read { query: Query::Range { .. }, .. } = request {
            let process = self.new_process();
            for key in &self.keys {
                reads.push((*key, self.history.invoke(process, *key, Access::Read)));
            }
        }
        self.send_to_some_node(request, SideRequest { act: op.act, reads, least }, op.wait_ms, cx);
    }

    /// Sends a request about the outcome of earlier writes. Plans don't contain these requests.
    fn send_follow_up(&mut self, request: Request, wait_ms: u32, cx: &mut Context<KvRequest>) {
        let side = SideRequest { act: Act::QueryOutcome, reads: Vec::new(), least: self.revision };
        self.send_to_some_node(request, side, wait_ms, cx);
    }

    fn send_to_some_node(
        &mut self,
        request: Request,
        side: SideRequest,
        wait_ms: u32,
        cx: &mut Context<KvRequest>,
    ) {
        let id = self.next_id();
        let seat = self.some_seat(cx);
        self.side_requests.send(id, seat, request, side, wait_ms, cx);
    }

    /// A read of `key` that any node may answer from its own state, and the least revision that the
    /// answer must have.
    fn bounded_read(&mut self, key: u8, now: u64) -> (Request, u64) {
        let query = Query::Get { key: Settings::key(key) };
        if key.is_multiple_of(2) || !self.settings.is_steady {
            let level = ReadLevel::Session { seen: Revision(self.revision) };
            return (Request::Read { query, level }, self.revision);
        }
        // Clocks may differ in speed by up to a tenth.
        let before = now.saturating_sub(MAX_AGE_MS * MILLISECOND * 11 / 10);
        while self.past.get(1).is_some_and(|(at, _)| *at <= before) {
            self.past.pop_front();
        }
        let seen = self.past.front().filter(|(at, _)| *at <= before);
        let max_entries = u64::from(key) / 2 % 3;
        let level = ReadLevel::Bounded { max_age_ms: MAX_AGE_MS, max_entries };
        let least = seen.map_or(0, |(_, revision)| revision.saturating_sub(max_entries));
        (Request::Read { query, level }, least)
    }

    /// Begins the client's next operation, unless the client is busy.
    fn begin_next(&mut self, number: u8, cx: &mut Context<KvRequest>) {
        let client = &mut self.clients[usize::from(number)];
        if client.current.is_some() || client.pause.is_some() || self.is_draining {
            return;
        }
        let Some((index, op)) = client.waiting.pop_front() else { return };
        let changes = op.act != Act::Get;
        if op.tagged && changes && client.session.is_none() {
            client.waiting.push_front((index, op.clone()));
            return self.open_session(number, op, cx);
        }
        if op.eventual && cx.rng().chance(200_000) {
            self.read_rolled_back(cx);
        }
        // Each operation writes a value of its own: its index plus one. Zero is never written.
        let value = u64::from(index) + 1;
        let (request, tag) = self.request(number, &op, value);
        let client = &mut self.clients[usize::from(number)];
        let access = match op.act {
            Act::Get => Access::Read,
            Act::Set => Access::Write(value),
            Act::Delete => Access::Delete,
            Act::Cas => {
                let expected = client.last_seen.get(&op.key).copied().flatten();
                Access::Cas { expected, new: Some(value) }
            }
            Act::ReadLocal
            | Act::ReadBounded
            | Act::List
            | Act::KeepAlive
            | Act::Close
            | Act::TransferLeadership
            | Act::QueryOutcome
            | Act::Lock => return,
        };
        let operation = self.history.operations().len() as u64;
        cx.note(|| TraceKind::Began {
            operation,
            client: format!("c{number}"),
            label: describe_call(op.key, &access),
        });
        let pending = Some(self.history.invoke(client.process, op.key, access));
        cx.began(op.act.kind());
        let current = CurrentOperation {
            op,
            request,
            tag,
            pending,
            operation,
            value,
            id: 0,
            tries: 0,
            unknown_outcome: false,
        };
        let op = current.op.clone();
        let first = current.tag;
        client.current = Some(current);
        self.try_now(number, cx);
        if let Some(first) = first
            && Self::has_second(&op)
        {
            self.send_second(number, &op, first, value, cx);
        }
    }

    fn open_session(&mut self, number: u8, op: KvOperation, cx: &mut Context<KvRequest>) {
        let open = Op::OpenSession { ttl_ms: self.settings.session_ttl_ms };
        let command = Command { tag: None, op: open };
        let request = Request::Write { command, level: ConsistencyLevel::Quorum };
        cx.began(OPEN_KIND);
        self.clients[usize::from(number)].current = Some(CurrentOperation {
            op: KvOperation { dies: false, stall_ms: 0, ..op },
            request,
            tag: None,
            pending: None,
            operation: 0,
            value: 0,
            id: 0,
            tries: 0,
            unknown_outcome: false,
        });
        self.try_now(number, cx);
    }

    fn request(&mut self, number: u8, op: &KvOperation, value: u64) -> (Request, Option<Tag>) {
        let client = &mut self.clients[usize::from(number)];
        let key = Settings::key(op.key);
        let op_of = match op.act {
            // Side requests are sent by `send_side_request`.
            Act::Get
            | Act::ReadLocal
            | Act::ReadBounded
            | Act::List
            | Act::KeepAlive
            | Act::Close
            | Act::TransferLeadership
            | Act::QueryOutcome
            | Act::Lock => {
                // Half of the clients read by the leader's lease, if it has one.
                let level =
                    if op.client % 2 == 1 { ReadLevel::Lease } else { ReadLevel::Linearizable };
                return (Request::Read { query: Query::Get { key }, level }, None);
            }
            Act::Set => Op::Set { key, value: self.settings.value(value) },
            Act::Delete => Op::Delete { key },
            Act::Cas => {
                let last_seen = client.last_seen.get(&op.key).copied().flatten();
                let revision =
                    client.last_revision.filter(|(key, _)| op.by_revision && *key == op.key);
                let expected = match (last_seen, revision) {
                    (None, _) => Expected::Absent,
                    (Some(_), Some((_, revision))) => Expected::Revision(revision),
                    (Some(seen), None) => Expected::Value(self.settings.value(seen)),
                };
                let new = Some(self.settings.value(value));
                Op::CompareAndSwap { key, expected, new }
            }
        };
        let tag = match &mut client.session {
            Some(session) if op.tagged => {
                session.seq += 1;
                let seq = session.seq;
                // Earlier writes are answered or given up, except second ones.
                let open = self.second_writes.values().map(SecondWrite::tag);
                let open = open.filter(|tag| tag.session == session.id).map(|tag| tag.seq).min();
                let acked = open.unwrap_or(seq).min(seq) - 1;
                // The second write has the next number.
                session.seq += u64::from(Self::has_second(op));
                Some(Tag { session: session.id, seq, acked })
            }
            _ => None,
        };
        let level = match op {
            KvOperation { strong: true, .. } => ConsistencyLevel::Strong,
            KvOperation { eventual: true, .. } => ConsistencyLevel::Eventual,
            _ => ConsistencyLevel::Quorum,
        };
        (Request::Write { command: Command { tag, op: op_of }, level }, tag)
    }

    /// Sends the current request: first to the client's favourite node, in retries also to others.
    fn try_now(&mut self, number: u8, cx: &mut Context<KvRequest>) {
        let seat = self.some_seat(cx);
        let client = &mut self.clients[usize::from(number)];
        let Some(current) = &mut client.current else { return };
        if current.tries > 0 {
            // Half of the retries go to the same node again.
            if cx.rng().chance(500_000) {
                client.favourite = seat;
            }
            cx.mark("a client retried");
        }
        current.tries += 1;
        current.id = self.next_id;
        self.next_id += 1;
        let wait = Duration::from_millis(current.op.wait_ms.into());
        let request = KvRequest { request: current.request.clone(), wait };
        let command = command_digest(&current.request);
        let strong =
            matches!(current.request, Request::Write { level: ConsistencyLevel::Strong, .. });
        let tag = current.tag;
        let revision = self.revision;
        let tried = Try { client: number, tag, revision, command, strong };
        self.tries.insert(current.id, tried);
        cx.ask(client.favourite, current.id, request);
        // The client waits 5 ms longer than the node, because an answer tells more than a timeout.
        cx.after((u64::from(current.op.wait_ms) + 5) * MILLISECOND, current.id);
        if current.op.dies && current.tries == 1 {
            cx.struck(FaultKind::Clients);
            self.replace_client(number, cx);
        }
    }

    pub(crate) fn some_seat(&self, cx: &mut Context<KvRequest>) -> Seat {
        let all = SeatSet::first(self.settings.ids.len() as u8);
        // Clients mostly know which nodes are down, but not always.
        let among = if cx.rng().chance(800_000) { cx.alive() } else { all };
        let seats: Vec<Seat> = among.iter().collect();
        cx.rng().pick(&seats).copied().unwrap_or(Seat(0))
    }

    /// The client dies, and a new client process takes its place.
    fn replace_client(&mut self, number: u8, cx: &mut Context<KvRequest>) {
        let process = self.new_process();
        let client = &mut self.clients[usize::from(number)];
        client.process = process;
        client.session = None;
        client.last_seen.clear();
        self.end_operation(number, None, true, cx);
    }

    /// Ends the current operation and records its outcome in the history.
    fn end_operation(
        &mut self,
        number: u8,
        answer: Option<LinAnswer<u64>>,
        may_have_happened: bool,
        cx: &mut Context<KvRequest>,
    ) {
        let client = &mut self.clients[usize::from(number)];
        let Some(current) = client.current.take() else { return };
        cx.ended(if current.pending.is_some() { current.op.act.kind() } else { OPEN_KIND });
        if let Some(pending) = current.pending {
            cx.note(|| ended(current.operation, answer.as_ref(), may_have_happened));
            match answer {
                Some(answer) => {
                    update_last_seen(&mut client.last_seen, &current.op, current.value, &answer);
                    self.history.ok(pending, answer);
                }
                None if may_have_happened => {
                    client.last_seen.remove(&current.op.key);
                    self.history.info(pending);
                }
                None => self.history.fail(pending),
            }
        }
        self.begin_next(number, cx);
    }

    /// A timer fired: a try timed out, or a pause before a retry is over.
    pub(crate) fn timer(&mut self, token: u64, cx: &mut Context<KvRequest>) {
        if token & PAUSE == 0 {
            self.side_requests.answered(token, None, &mut self.history, cx);
            if let Some(tried) = self.tries.get(&token).copied() {
                self.finish_try(tried, token, TryOutcome::Unknown, cx);
            }
            return;
        }
        let number = (token & 0xff) as u8;
        let client = &mut self.clients[usize::from(number)];
        if client.pause == Some(token) {
            client.pause = None;
            if client.current.is_some() {
                self.try_now(number, cx);
            } else {
                self.begin_next(number, cx);
            }
        }
    }

    /// The connection was refused, so the request had no effect.
    pub(crate) fn refused(&mut self, id: u64, cx: &mut Context<KvRequest>) {
        self.side_requests.answered(id, None, &mut self.history, cx);
        if let Some(tried) = self.tries.remove(&id) {
            self.finish_try(tried, id, TryOutcome::NoEffect, cx);
        }
    }

    /// A node answered.
    pub(crate) fn answered(
        &mut self,
        id: u64,
        answer: Answer,
        checks: &Checks,
        cx: &mut Context<KvRequest>,
    ) -> Result<(), Violation> {
        if let Answer::Rejected(tails) = &answer {
            self.resubmit(tails, cx);
        }
        let side_request =
            self.side_requests.answered(id, Some((&answer, checks)), &mut self.history, cx);
        if let Some(result) = side_request {
            return result;
        }
        let Some(tried) = self.tries.remove(&id) else { return Ok(()) };
        let client = &mut self.clients[usize::from(tried.client)];
        if let Some(current) = client.current.as_ref().filter(|current| current.id == id) {
            revision_swaps::check(&current.request, &answer)?;
            client.last_revision =
                revision_swaps::revision_in(&answer).map(|revision| (current.op.key, revision));
        }
        if let Answer::Written { at, reached, .. } = &answer
            && tried.strong
        {
            cx.mark("a strong write was confirmed");
            if *reached != ConsistencyLevel::Strong {
                let message = format!("the strong write {at} was acknowledged as {reached} only");
                return Err(Violation::new("X8", message));
            }
        }
        self.query_outcome(&answer, cx);
        if let Answer::Written { reply: Reply::Pending, at, .. } = &answer {
            cx.mark("an eventual write was confirmed");
            self.accept_eventual(tried.client, id, *at, cx);
            return Ok(());
        }
        if let Answer::Written { reply, at, acked, .. } = &answer {
            let at = *at;
            let command = tried.command;
            let holders = acked.clone();
            self.acknowledged.push(Acknowledged { at, command, holders });
            self.check_same_answer(tried.tag, reply)?;
        }
        if let Answer::Found { revision, .. } = &answer
            && revision.0 < tried.revision
        {
            let message = format!(
                "a read returned revision {}, although a node had applied revision {} before it began",
                revision.0, tried.revision
            );
            return Err(Violation::new("K1", message));
        }
        let outcome = outcome(answer, cx);
        self.finish_try(tried, id, outcome, cx);
        Ok(())
    }

    /// The write at `at` was acknowledged with level eventual, so it may still be lost. The client
    /// goes on. The history keeps the write open until it is applied.
    fn accept_eventual(&mut self, number: u8, id: u64, at: LogId, cx: &mut Context<KvRequest>) {
        let client = &mut self.clients[usize::from(number)];
        let Some(current) = client.current.take_if(|current| current.id == id) else { return };
        cx.ended(current.op.act.kind());
        cx.note(|| ended(current.operation, None, true));
        client.last_seen.remove(&current.op.key);
        if let Some(pending) = current.pending {
            self.accepted.push((at, pending));
        }
        self.begin_next(number, cx);
    }

    /// Closes acknowledged writes in the history that are applied by now.
    pub(crate) fn mark_applied(&mut self, acted: impl Fn(LogId) -> bool) {
        for (_, pending) in self.accepted.extract_if(.., |(at, _)| acted(*at)) {
            self.history.ok(pending, LinAnswer::Done);
        }
    }

    /// Clients that write with level eventual sometimes read a node's rolled-back writes.
    fn read_rolled_back(&mut self, cx: &mut Context<KvRequest>) {
        self.send_follow_up(Request::Rejected { settled: None }, 1_000, cx);
    }

    /// Submits the newest rolled-back writes again through random nodes, some of them twice.
    fn resubmit(&mut self, tails: &[RolledBackEntries], cx: &mut Context<KvRequest>) {
        let entries = tails.iter().flat_map(|tail| &tail.entries);
        let older = entries.clone().count().saturating_sub(RESUBMITTED_MAX);
        for entry in entries.skip(older) {
            let Payload::Command(bytes) = &entry.payload else { continue };
            let Ok(Command { tag, op }) = quorate_wire::decode(bytes) else { continue };
            cx.mark("a rolled-back write was submitted again");
            let tag = Some(tag.unwrap_or_else(|| Tag::of_rolled_back(entry.id)));
            for _ in 0..=cx.rng().below(2) {
                let command = Command { tag, op: op.clone() };
                let request = Request::Write { command, level: ConsistencyLevel::Quorum };
                self.send_follow_up(request, 1_000, cx);
            }
        }
    }

    /// After an unknown outcome the client asks for the status of its write, or waits for a level.
    fn query_outcome(&mut self, answer: &Answer, cx: &mut Context<KvRequest>) {
        let (Answer::Unknown(UnknownOutcome::Indeterminate { log_id, .. })
        | Answer::Unknown(UnknownOutcome::Deposed { at: Some(log_id) })) = answer
        else {
            return;
        };
        let log_id = *log_id;
        cx.mark(match answer {
            Answer::Unknown(UnknownOutcome::Deposed { .. }) => {
                "a leader was deposed during a write"
            }
            _ => "a write did not reach its level in time",
        });
        if self.is_draining {
            return;
        }
        let request = match cx.rng().below(3) {
            0 => Request::WriteStatus { log_id },
            1 => Request::AwaitLevel { log_id, level: ConsistencyLevel::Quorum },
            _ => Request::AwaitLevel { log_id, level: ConsistencyLevel::Strong },
        };
        let wait_ms = [100, 1_000, 3_000][cx.rng().index(3)];
        self.send_follow_up(request, wait_ms, cx);
    }

    /// A tagged write is applied once, so all answers to it must equal the first one.
    fn check_same_answer(&mut self, tag: Option<Tag>, reply: &Reply) -> Result<(), Violation> {
        let Some(tag) = tag else { return Ok(()) };
        let first = self.answers.entry((tag.session, tag.seq)).or_insert_with(|| reply.clone());
        if first == reply {
            return Ok(());
        }
        let message =
            format!("the write {tag:?} was answered {first:?} at first and {reply:?} later");
        Err(Violation::new("X1", message))
    }

    /// Ends or retries the client's operation after a try, if the client still waits for it.
    fn finish_try(
        &mut self,
        tried: Try,
        id: u64,
        outcome: TryOutcome,
        cx: &mut Context<KvRequest>,
    ) {
        let number = tried.client;
        if let Some(second) = self.second_writes.remove(&id) {
            return self.second_ended(number, second, &outcome, cx);
        }
        let client = &mut self.clients[usize::from(number)];
        let Some(current) = &mut client.current else { return };
        // An answer to an earlier try of the same tagged write counts as well.
        let same = tried.tag.is_some() && tried.tag == current.tag;
        if current.id != id && !(same && matches!(outcome, TryOutcome::Done(_))) {
            return;
        }
        match outcome {
            // Another write of the same value may have given the key another revision.
            TryOutcome::Done(LinAnswer::Swapped(false))
                if revision_swaps::compared(&current.request).is_some() =>
            {
                self.end_operation(number, None, false, cx);
            }
            TryOutcome::Done(answer) => self.end_operation(number, Some(answer), true, cx),
            TryOutcome::Opened(id) => {
                client.session = Some(Session { id, seq: 0 });
                self.end_operation(number, None, false, cx);
            }
            TryOutcome::SessionLost => {
                client.session = None;
                // In the first try no earlier one can have been applied.
                let may_have_happened = current.unknown_outcome || current.tries > 1;
                cx.mark("a session was lost");
                self.end_operation(number, None, may_have_happened, cx);
            }
            TryOutcome::NoEffect => self.retry_or_end(number, cx),
            TryOutcome::Unknown => {
                let changes = current.op.act != Act::Get && current.pending.is_some();
                if changes {
                    current.unknown_outcome = true;
                    if current.tag.is_none() {
                        return self.end_operation(number, None, true, cx);
                    }
                }
                self.retry_or_end(number, cx);
            }
        }
    }

    /// Retries after a pause, or gives up.
    fn retry_or_end(&mut self, number: u8, cx: &mut Context<KvRequest>) {
        let client = &mut self.clients[usize::from(number)];
        let Some(current) = &mut client.current else { return };
        let opens = current.pending.is_none();
        let tries_max = if opens { OPEN_TRIES_MAX } else { current.op.retries.into() };
        if self.is_draining || current.tries > tries_max {
            let unknown_outcome = current.unknown_outcome;
            if opens && let Some((_, next)) = client.waiting.front_mut() {
                next.tagged = false;
            }
            return self.end_operation(number, None, unknown_outcome, cx);
        }
        if current.op.stall_ms > 0 {
            cx.struck(FaultKind::Clients);
        }
        let least = 1 + u64::from(current.op.stall_ms);
        let wait = least * MILLISECOND + cx.rng().below(50 * MILLISECOND);
        let token = PAUSE | current.id << 8 | u64::from(number);
        client.pause = Some(token);
        cx.after(wait, token);
    }
}

/// The digest of the command in a request, as in the log; zero for a read.
pub(crate) fn command_digest(request: &Request) -> u64 {
    match request {
        Request::Write { command, .. } => {
            digest(&quorate_wire::encode(command).unwrap_or_default())
        }
        Request::Read { .. }
        | Request::Change(_)
        | Request::TransferLeadership { .. }
        | Request::AwaitLevel { .. }
        | Request::Replicas
        | Request::Rejected { .. }
        | Request::WriteStatus { .. } => 0,
    }
}

/// Updates the value that the client knows under the key.
fn update_last_seen(
    last_seen: &mut BTreeMap<u8, Option<u64>>,
    op: &KvOperation,
    value: u64,
    answer: &LinAnswer<u64>,
) {
    let seen = match (op.act, answer) {
        (Act::Get, LinAnswer::Value(seen)) => *seen,
        (Act::Set, _) | (Act::Cas, LinAnswer::Swapped(true)) => Some(value),
        (Act::Delete, _) => None,
        _ => {
            last_seen.remove(&op.key);
            return;
        }
    };
    last_seen.insert(op.key, seen);
}
