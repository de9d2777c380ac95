//! [`Log`]: observes the processes through their `tracing` events and the spans of quorate's calls.

use std::collections::BTreeMap;
use std::fmt::{Debug, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::internal::reserved_names;
use quorate_sim_engine::{OperationOutcome, Seat};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// The subscriber of the simulation's thread.
#[derive(Debug, Clone, Default)]
pub(super) struct Log(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The process that is running.
    seat: Option<Seat>,
    /// Whether lines and labels are needed. Formatting them would slow down the other runs.
    is_traced: bool,
    spans: u64,
    /// The calls in progress, by the ID of their span.
    open: BTreeMap<u64, OpenCall>,
    seen: Vec<(Seat, Seen)>,
}

/// A call to quorate that has not ended yet.
#[derive(Debug)]
struct OpenCall {
    seat: Seat,
    fields: Fields,
    /// The number of handles to its span.
    handles: usize,
}

/// Something that a process has done.
#[derive(Debug)]
pub(super) enum Seen {
    Line(String),
    Elected,
    JobRun(String),
    /// Something that only counts for the coverage.
    Counted(&'static str),
    /// A call to quorate has ended. It has a label if it belongs in the timeline.
    Call {
        outcome: OperationOutcome,
        holds_lock: bool,
        label: Option<String>,
    },
}

impl Log {
    /// Counts `what` for the process that is running.
    pub(super) fn count(what: &'static str) {
        tracing::dispatcher::get_default(|subscriber| {
            if let Some(log) = subscriber.downcast_ref::<Self>() {
                log.push(Seen::Counted(what));
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin_run(&self, is_traced: bool) {
        let mut state = self.lock();
        *state = State { is_traced, spans: state.spans, ..State::default() };
    }

    pub(super) fn step(&self, seat: Seat) {
        self.lock().seat = Some(seat);
    }

    pub(super) fn take(&self) -> Vec<(Seat, Seen)> {
        std::mem::take(&mut self.lock().seen)
    }

    fn push(&self, seen: Seen) {
        let state = &mut *self.lock();
        if let Some(seat) = state.seat {
            state.seen.push((seat, seen));
        }
    }
}

/// The fields of a span of quorate.
#[derive(Debug, Default)]
struct Fields {
    needs_key: bool,
    op: String,
    /// The key or name, as the timeline shows it.
    key: String,
    is_reserved: bool,
    /// Every candidate for the primary role holds a lock that only says that it is ready.
    is_candidacy: bool,
    /// The value that was read or written.
    value: Option<String>,
    has_conflict: bool,
    outcome: Option<OperationOutcome>,
    numbers: Vec<(&'static str, u64)>,
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        match (field.name(), value) {
            ("op", _) => {
                value.clone_into(&mut self.op);
                self.needs_key |= value == "extend_lock";
            }
            ("outcome", "ok") => self.outcome = Some(OperationOutcome::Ok),
            ("outcome", "unknown") => self.outcome = Some(OperationOutcome::Unknown),
            ("outcome", _) => self.outcome = Some(OperationOutcome::Failed),
            ("key" | "name", _) if self.needs_key => {
                self.is_reserved = value.starts_with(reserved_names::PREFIX);
                self.is_candidacy = self.is_reserved && value.contains("/ready/");
                self.record_debug(field, &value);
            }
            _ => {}
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        if field.name() != "attempts" {
            self.numbers.push((field.name(), value));
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.has_conflict |= field.name() == "swapped" && !value;
    }

    fn record_bytes(&mut self, field: &Field, value: &[u8]) {
        if self.needs_key && field.name() == "value" {
            self.value = Some(show_value(value));
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if self.needs_key && matches!(field.name(), "key" | "name") {
            self.key = format!("{value:?}");
        }
    }
}

/// The beginning of a value, on one line.
fn show_value(value: &[u8]) -> String {
    const SHOWN_MAX: usize = 120;
    let shown = &value[..value.len().min(SHOWN_MAX)];
    let text = String::from_utf8_lossy(shown).replace(char::is_control, "\u{fffd}");
    match value.len() {
        0 => "(empty)".to_owned(),
        1..=SHOWN_MAX => text,
        bytes => format!("{text}... ({bytes} bytes)"),
    }
}

impl Fields {
    fn ended(self, is_traced: bool) -> Seen {
        let Self { op, key, value, numbers, .. } = self;
        let unfinished =
            if op == "read" { OperationOutcome::Failed } else { OperationOutcome::Unknown };
        let outcome = self.outcome.unwrap_or(unfinished);
        let holds_lock = outcome == OperationOutcome::Ok
            && ["lock", "extend_lock"].contains(&&*op)
            && !self.is_candidacy;
        let is_routine = ["session", "extend_lock"].contains(&&*op)
            || self.is_reserved
            || op == "read" && key.is_empty();
        let label = (is_traced && !is_routine).then(|| {
            let numbers: String =
                numbers.iter().map(|(name, number)| format!(", {name} {number}")).collect();
            let cancelled = if self.outcome.is_none() { ", cancelled" } else { "" };
            let value = value.map_or_default(|value| format!(" = {value}"));
            let conflict = if self.has_conflict { ", not swapped" } else { "" };
            format!("{}{value}{conflict}{numbers}{cancelled}", format!("{op} {key}").trim_end())
        });
        Seen::Call { outcome, holds_lock, label }
    }
}

/// The text of an event: its message, and then its other fields.
#[derive(Default)]
struct Line {
    is_wanted: bool,
    is_election: bool,
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.is_election |= field.name() == "event" && value == "became_leader";
        self.record_debug(field, &value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if !self.is_wanted {
            return;
        }
        // Writing to a string never fails.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        if metadata.is_span() {
            matches!(
                metadata.name(),
                "quorate.read" | "quorate.write" | "quorate.lock" | "quorate.job"
            )
        } else {
            *metadata.level() <= Level::INFO
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = Line { is_wanted: self.lock().is_traced, ..Line::default() };
        event.record(&mut line);
        if line.is_election {
            self.push(Seen::Elected);
        }
        if line.is_wanted {
            self.push(Seen::Line(
                format!("{}{}", line.message, line.fields).trim_start().to_owned(),
            ));
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let op = span.metadata().name().trim_start_matches("quorate.");
        let mut fields = Fields {
            needs_key: ["job", "lock"].contains(&op) || self.lock().is_traced,
            op: op.to_owned(),
            ..Fields::default()
        };
        span.record(&mut fields);
        if op == "job" {
            self.push(Seen::JobRun(std::mem::take(&mut fields.key)));
        }
        let state = &mut *self.lock();
        state.spans += 1;
        if op != "job"
            && let Some(seat) = state.seat
        {
            state.open.insert(state.spans, OpenCall { seat, fields, handles: 1 });
        }
        Id::from_u64(state.spans)
    }

    fn record(&self, id: &Id, values: &Record<'_>) {
        if let Some(call) = self.lock().open.get_mut(&id.into_u64()) {
            values.record(&mut call.fields);
        }
    }

    fn clone_span(&self, id: &Id) -> Id {
        if let Some(call) = self.lock().open.get_mut(&id.into_u64()) {
            call.handles += 1;
        }
        id.clone()
    }

    fn try_close(&self, id: Id) -> bool {
        let state = &mut *self.lock();
        let Some(call) = state.open.get_mut(&id.into_u64()) else { return false };
        call.handles -= 1;
        if call.handles == 0
            && let Some(OpenCall { seat, fields, .. }) = state.open.remove(&id.into_u64())
        {
            state.seen.push((seat, fields.ended(state.is_traced)));
        }
        false
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
