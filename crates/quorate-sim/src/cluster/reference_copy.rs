//! Compares each replica of a state machine with a reference copy, command by command.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_core::{Applied, LogId, LogIndex, RawStateMachine, RestoreError};
use quorate_sim_engine::Violation;

/// A state machine that reports each command to the [`Audit`] of its cluster.
#[derive(Debug)]
pub(super) struct Audited<S> {
    state: S,
    audit: Arc<Mutex<Audit<S>>>,
    /// The entry of the last applied command, and the number of commands so far.
    at: (LogId, u64),
}

impl<S> Audited<S> {
    pub(super) const fn new(state: S, audit: Arc<Mutex<Audit<S>>>) -> Self {
        Self { state, audit, at: (LogId::ZERO, 0) }
    }

    pub(super) const fn state(&self) -> &S {
        &self.state
    }

    fn audit(&self) -> MutexGuard<'_, Audit<S>> {
        lock(&self.audit)
    }
}

/// Locks the audit, even if the state machine has panicked.
pub(super) fn lock<S>(audit: &Mutex<Audit<S>>) -> MutexGuard<'_, Audit<S>> {
    audit.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<S: RawStateMachine> RawStateMachine for Audited<S> {
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes {
        let answer = self.state.apply(at, command);
        self.at = (at.id, self.at.1 + 1);
        self.audit().applied(at, self.at.1, command, &answer, &self.state);
        answer
    }

    fn snapshot(&self) -> Bytes {
        let content = (self.at, self.state.snapshot());
        quorate_wire::encode(&content).expect("a simulated state is small").into()
    }

    fn try_snapshot(&self) -> Option<Bytes> {
        let Some(state) = self.state.try_snapshot() else {
            let text =
                "the state cannot be saved and read back, so a node would never compact its log";
            self.audit().report("restore", text.to_owned());
            return None;
        };
        Some(quorate_wire::encode(&(self.at, state)).expect("a simulated state is small").into())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let content = quorate_wire::decode::<((LogId, u64), Bytes)>(snapshot);
        let (at, state) = content.map_err(|error| RestoreError(error.to_string()))?;
        let restored = self.state.restore(&state);
        if let Err(error) = &restored {
            self.audit().report("restore", error.to_string());
        } else {
            self.at = at;
            self.audit().restored(at.0, &self.state);
        }
        restored
    }

    fn digest(&self) -> u64 {
        self.state.digest()
    }
}

/// A reference copy of the state machine: it applies every command once, and never restores a snapshot.
#[derive(Debug)]
pub(super) struct Audit<S> {
    state: S,
    digest: fn(&S) -> u64,
    check_reply: CheckReply,
    known: BTreeMap<LogIndex, KnownCommand>,
    pub(super) wrong: Option<Violation>,
}

/// Fails if a caller could not decode this reply.
pub(super) type CheckReply = fn(&[u8]) -> Result<(), String>;

#[derive(Debug)]
struct KnownCommand {
    id: LogId,
    /// How many commands there were, this one included.
    number: u64,
    answer: Bytes,
    digest: u64,
}

impl<S: RawStateMachine> Audit<S> {
    pub(super) const fn new(state: S, digest: fn(&S) -> u64, check_reply: CheckReply) -> Self {
        Self { state, digest, check_reply, known: BTreeMap::new(), wrong: None }
    }

    fn applied(&mut self, at: Applied, number: u64, command: &[u8], answer: &Bytes, state: &S) {
        let id = at.id;
        let digest = (self.digest)(state);
        let newest = self.known.last_key_value().map_or(LogIndex::ZERO, |(index, _)| *index);
        // The first replica that applies a command has applied, or restored, all commands before it.
        if id.index > newest {
            let answer = self.state.apply(at, command);
            if let Err(why) = (self.check_reply)(&answer) {
                self.report("callers can read the replies", why);
            }
            let number = self.known.len() as u64 + 1;
            let known = KnownCommand { id, number, answer, digest: (self.digest)(&self.state) };
            self.known.insert(id.index, known);
        }
        let (invariant, text) = match self.known.get(&id.index) {
            None => ("R3", format!("{id} was applied, but no command is at its index elsewhere")),
            Some(known) if known.id != id => {
                ("R3", format!("{id} was applied at the index of {}", known.id))
            }
            Some(known) if known.number != number => (
                "R6",
                format!("{id} was applied as command {number}, but is command {}", known.number),
            ),
            Some(KnownCommand { answer: known, .. }) if known != answer => {
                let text =
                    format!("{id} was answered {answer:?}, but {known:?} by the reference copy");
                ("K5", text)
            }
            Some(KnownCommand { digest: known, .. }) if *known != digest => {
                let text = format!(
                    "after {id} the digest is {digest:x}, but {known:x} for the reference copy"
                );
                ("K5", text)
            }
            Some(_) => return,
        };
        self.report(invariant, text);
    }

    fn restored(&mut self, last: LogId, state: &S) {
        let digest = (self.digest)(state);
        let known = self.known.get(&last.index).filter(|known| known.id == last);
        match known {
            Some(known) if known.digest == digest => {}
            Some(known) => {
                let text = format!(
                    "the snapshot {last} was restored with the digest {digest:x}; the reference copy has {:x}",
                    known.digest
                );
                self.report("restore", text);
            }
            // A snapshot before the first command.
            None if last == LogId::ZERO => {}
            None => {
                let text =
                    format!("restored a snapshot up to {last}, which no replica has applied");
                self.report("R6", text);
            }
        }
    }

    fn report(&mut self, invariant: &str, text: String) {
        self.wrong.get_or_insert_with(|| Violation::new(invariant, text));
    }
}
