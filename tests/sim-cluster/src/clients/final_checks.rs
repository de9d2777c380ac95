//! The final checks in the calm phase: a write must succeed, and then a read of every key.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use quorate_core::LogId;
use quorate_kv::{Answer, Command, Found, Op, Query, ReadLevel, Request};
use quorate_lin::{Access, Answer as LinAnswer, Pending};
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::{Context, Seat, SeatSet, TraceKind};

use crate::checks::Acknowledged;
use crate::clients::describe::{describe_call, ended};
use crate::clients::key_value::{KvHistory, command_digest};
use crate::node::program::KvRequest;
use crate::settings::Settings;

/// A key that only the final checks write.
pub(crate) const FINAL_KEY: u8 = 200;
/// The request ids of the final checks begin here, far above those of clients.
pub(crate) const FIRST_ID: u64 = 1 << 48;
const WAIT_MS: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

/// A last client that sends requests only to the core.
#[derive(Debug)]
pub(crate) struct FinalChecks {
    settings: Rc<Settings>,
    /// All nodes that stay up.
    calm: SeatSet,
    /// The members among them.
    core: Vec<Seat>,
    /// The remaining tasks, the next one first.
    tasks: VecDeque<Task>,
    pending: Option<Pending>,
    /// The number of the current operation in the history.
    operation: u64,
    id: u64,
    /// The entry of the final write. Every node of the core must commit it.
    pub(crate) written: Option<LogId>,
    /// The final write, for the world to check.
    pub(crate) acknowledged: Option<Acknowledged>,
    /// The digest of the last command sent.
    command: u64,
}

#[derive(Debug, Clone, Copy)]
enum Task {
    Write,
    Read(u8),
}

impl FinalChecks {
    /// Plans a write, then a read of each of `keys`.
    pub(crate) fn new(
        settings: Rc<Settings>,
        core: SeatSet,
        keys: impl IntoIterator<Item = u8>,
    ) -> Self {
        let reads = keys.into_iter().map(Task::Read);
        let tasks = [Task::Write].into_iter().chain(reads).chain([Task::Read(FINAL_KEY)]);
        Self {
            settings,
            calm: core,
            core: core.iter().collect(),
            tasks: tasks.collect(),
            pending: None,
            operation: 0,
            id: FIRST_ID,
            written: None,
            acknowledged: None,
            command: 0,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Removes non-members from the core: they cannot answer, and need not have the data. A node
    /// that joins in the calm phase comes back in.
    pub(crate) fn set_members(&mut self, members: SeatSet) {
        self.core.clear();
        self.core.extend(self.calm.within(members).iter());
    }

    /// The nodes that must have the final write.
    pub(crate) fn core(&self) -> &[Seat] {
        &self.core
    }

    /// Sends the request of the next task.
    pub(crate) fn next_task(&mut self, history: &mut KvHistory, cx: &mut Context<KvRequest>) {
        let Some(task) = self.tasks.front().copied() else { return };
        self.id += 1;
        let (key, access, request) = match task {
            Task::Write => {
                // Every try writes a new value, so that the history can tell the tries apart.
                let op =
                    Op::Set { key: Settings::key(FINAL_KEY), value: self.settings.value(self.id) };
                let command = Command { tag: None, op };
                let request = Request::Write { command, level: ConsistencyLevel::Quorum };
                (FINAL_KEY, Access::Write(self.id), request)
            }
            Task::Read(key) => {
                let query = Query::Get { key: Settings::key(key) };
                let level = ReadLevel::Linearizable;
                (key, Access::Read, Request::Read { query, level })
            }
        };
        self.command = command_digest(&request);
        self.operation = history.operations().len() as u64;
        cx.note(|| TraceKind::Began {
            operation: self.operation,
            client: "check".to_owned(),
            label: describe_call(key, &access),
        });
        self.pending = Some(history.invoke(0, key, access));
        let seat = cx.rng().pick(&self.core).copied().unwrap_or(Seat(0));
        cx.ask(seat, self.id, KvRequest { request, wait: Duration::from_millis(WAIT_MS) });
        cx.after((WAIT_MS + 5) * MILLISECOND, self.id);
    }

    /// A node answered, or (`None`) the request timed out.
    pub(crate) fn answered(
        &mut self,
        id: u64,
        answer: Option<Answer>,
        history: &mut KvHistory,
        cx: &mut Context<KvRequest>,
    ) {
        if id != self.id {
            return;
        }
        let Some(pending) = self.pending.take() else { return };
        match answer {
            Some(Answer::Written { at, acked, .. }) => {
                cx.note(|| ended(self.operation, Some(&LinAnswer::Done), true));
                history.ok(pending, LinAnswer::Done);
                self.written = Some(at);
                let command = self.command;
                self.acknowledged = Some(Acknowledged { at, command, holders: acked });
                self.tasks.pop_front();
            }
            Some(Answer::Found { found: Found::Item(item), .. }) => {
                let value = item.map(|item| Settings::number(&item.value));
                cx.note(|| ended(self.operation, Some(&LinAnswer::Value(value)), true));
                history.ok(pending, LinAnswer::Value(value));
                self.tasks.pop_front();
            }
            Some(Answer::Failed(_)) => {
                cx.note(|| ended(self.operation, None, false));
                history.fail(pending);
                // Wait before the next try: the node may refuse again at once.
                self.id += 1;
                return cx.after(50 * MILLISECOND, self.id);
            }
            _ => {
                cx.note(|| ended(self.operation, None, true));
                history.info(pending);
            }
        }
        self.next_task(history, cx);
    }

    /// A timer of the final checks fired.
    pub(crate) fn timer(&mut self, id: u64, history: &mut KvHistory, cx: &mut Context<KvRequest>) {
        if id == self.id && self.pending.is_none() {
            self.next_task(history, cx);
        } else {
            self.answered(id, None, history, cx);
        }
    }
}
