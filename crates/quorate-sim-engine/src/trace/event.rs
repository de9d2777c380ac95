//! The records of a trace: text, NDJSON, timelines.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::fault_kind::FaultKind;
use crate::plan::DiskLoss;
use crate::seat::{Seat, SeatSet};

/// A record of a trace. As JSON it is one flat object, `{"at":..,"event":"crashed",..}`. A
/// `trace.ndjson` has one record per line, in order of time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceEvent {
    /// Simulated time in nanoseconds.
    pub at: u64,
    /// What happened.
    #[serde(flatten)]
    pub what: TraceKind,
}

/// The kinds of trace records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant's sentence names its fields")]
pub enum TraceKind {
    /// The process on `seat` starts. `life` counts its starts from 1.
    Started { seat: Seat, life: u32 },
    /// The process on `seat` cannot start now because of its disk; it will try again.
    CannotStart { seat: Seat, reason: String },
    /// The process on `seat` found its disk damaged and will not start again.
    Damaged { seat: Seat, reason: String },
    /// The process on `seat` crashed and restarts after `down` nanoseconds (`None`: never). `disk`
    /// is the effect on its disk.
    Crashed { seat: Seat, life: u32, disk: DiskLoss, down: Option<u64> },
    /// The process on `seat` stops itself; a `Crashed` record follows.
    Halted { seat: Seat, reason: String },
    /// The process on `seat` is paused until this time (`None`: for the rest of the run).
    Paused { seat: Seat, until: Option<u64> },
    /// The process on `seat` resumes.
    Resumed { seat: Seat },
    /// `from` sends a message. `number` identifies it; `label` is a short and `text` a long
    /// description.
    Sent {
        number: u64,
        from: Seat,
        to: Seat,
        way: String,
        label: String,
        text: String,
        routine: bool,
        fate: MessageFate,
    },
    /// The message `number`, sent at `sent`, arrives.
    Arrived { number: u64, from: Seat, to: Seat, sent: u64, label: String },
    /// The message `number`, sent at `sent`, is dropped on arrival: the process is down, restarted
    /// or partitioned.
    Missed { number: u64, from: Seat, to: Seat, sent: u64 },
    /// The stream from `from` to `to` is established.
    Connected { from: Seat, to: Seat },
    /// The stream from `from` to `to` is lost. `refused`: its live host refused or reset it;
    /// otherwise the stream timed out.
    Disconnected { from: Seat, to: Seat, refused: bool },
    /// A fault begins. `index` is its place in the plan, `seats` are the affected nodes, `until` is
    /// its end if it lasts.
    FaultBegan {
        index: u32,
        kind: FaultKind,
        name: String,
        seats: SeatSet,
        until: Option<u64>,
        text: String,
    },
    /// A fault ends.
    FaultEnded { index: u32, kind: FaultKind },
    /// The disk of `seat` finished a stage of its work.
    Disk { seat: Seat, did: DiskWork },
    /// A client's request reaches `seat`.
    Asked { seat: Seat, request: u64 },
    /// The client request fails, because no process runs on `seat`.
    Refused { seat: Seat, request: u64 },
    /// The answer from `seat` reaches the client.
    Answered { seat: Seat, request: u64 },
    /// `client` begins `operation`.
    Began { operation: u64, client: String, label: String },
    /// `operation` ends.
    Ended { operation: u64, outcome: OperationOutcome, label: String },
    /// Added after the run: `operation` may have taken effect at this time (its linearization
    /// point), as number `order` on `object`.
    TookEffect { operation: u64, order: u64, object: String },
    /// Added after the run: the history of `object` is not linearizable because of the answer to
    /// `operation`.
    NoOrder { operation: u64, object: String },
    /// The observed state of the node on `seat` changed.
    Observed {
        seat: Seat,
        #[serde(flatten)]
        now: Observation,
    },
    /// The calm phase begins: faults end inside `core`, a quorum that must make progress.
    Calm { core: SeatSet },
    /// The node on `seat` is outside the core of the calm phase and keeps a permanent fault.
    LeftOut { seat: Seat, text: String },
    /// An invariant is violated. `seat` is the node that violated it, if there is one.
    Violated { invariant: String, message: String, seat: Option<Seat> },
    /// The options that are on in this run.
    Options { names: Vec<String> },
    /// The run has a hazard that is not in the plan's list of faults, such as wrong clocks.
    Hazard { name: String },
    /// Any other event, as text.
    Note { text: String },
}

/// The network's decision about a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MessageFate {
    /// The message is in flight. It arrives at `at`, perhaps followed by a duplicate.
    Travels {
        /// The arrival time, unless a later fault delays the message.
        at: u64,
    },
    /// Held back until a partition ends.
    Held,
    /// Lost by a fault or a partition, or because there was no stream.
    Lost,
}

/// A stage of a disk's work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskWork {
    /// Records were written to the file system.
    Written,
    /// The records were synced.
    Synced,
    /// The node was notified that the records are durable.
    Told,
    /// A write or sync failed.
    Failed,
}

/// The outcome of a client operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperationOutcome {
    /// The operation succeeded.
    Ok,
    /// The operation had no effect.
    Failed,
    /// Unknown outcome: the operation may take effect, now or later.
    Unknown,
}

/// The state of a node for traces and timelines. A trace has a record for each change.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Observation {
    /// The role, such as `leader`. Timelines use it for colours.
    pub role: String,
    /// Whether the node believes that it is the leader.
    pub leads: bool,
    /// The term or epoch, if the protocol has one.
    pub term: Option<u64>,
    /// Other values, as pairs of name and value.
    pub state: Vec<(String, String)>,
}

/// A description of a message.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Label {
    /// One or two words, for the arrow in a timeline.
    pub short: String,
    /// The full description, for searching.
    pub text: String,
    /// Whether the message is routine traffic, such as a heartbeat.
    pub is_routine: bool,
}

impl Label {
    /// A label of a message that is not routine.
    #[must_use]
    pub fn new(short: impl Into<String>, text: impl Into<String>) -> Self {
        Self { short: short.into(), text: text.into(), is_routine: false }
    }
}

/// How a message travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carrier {
    /// On a stream.
    Stream,
    /// As a datagram.
    Datagram,
}

/// The trace as NDJSON: one JSON object per line.
///
/// # Panics
///
/// Never: all records can be written as JSON.
#[must_use]
pub fn to_ndjson(trace: &[TraceEvent]) -> String {
    let mut text = String::new();
    for event in trace {
        text.push_str(&serde_json::to_string(event).expect("records are plain data"));
        text.push('\n');
    }
    text
}

impl fmt::Display for TraceEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.at / 1_000_000_000;
        let micros = self.at % 1_000_000_000 / 1_000;
        write!(f, "{seconds:>4}.{micros:06} {}", self.what)
    }
}

impl fmt::Display for TraceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started { seat, life } => write!(f, "{seat} starts, life {life}"),
            Self::Damaged { seat, reason } => {
                write!(f, "{seat} rejects its damaged disk: {reason}")
            }
            Self::CannotStart { seat, reason } => write!(f, "{seat} cannot start yet: {reason}"),
            Self::Crashed { seat, disk, .. } => write!(f, "{seat} crashes, disk loses {disk:?}"),
            Self::Halted { seat, reason } => write!(f, "{seat} stops itself: {reason}"),
            Self::Paused { seat, .. } => write!(f, "{seat} is paused"),
            Self::Resumed { seat } => write!(f, "{seat} resumes"),
            Self::Sent { from, to, way, text, fate, .. } => {
                let end = match fate {
                    MessageFate::Travels { .. } => "",
                    MessageFate::Held => " (held)",
                    MessageFate::Lost => " (lost)",
                };
                write!(f, "{from} -> {to} {way} {text}{end}")
            }
            Self::Arrived { from, to, label, .. } => write!(f, "{to} <- {from} {label}"),
            Self::Missed { number, from, to, .. } => {
                write!(f, "message {number} from {from} to {to} is dropped")
            }
            Self::Connected { from, to } => write!(f, "{from} connects to {to}"),
            Self::Disconnected { from, to, refused } => {
                write!(f, "{from} loses the stream to {to}, refused: {refused}")
            }
            Self::FaultBegan { index, kind, text, .. } => {
                write!(f, "fault {index} ({}) begins: {text}", kind.id())
            }
            Self::FaultEnded { index, kind } => write!(f, "fault {index} ({}) ends", kind.id()),
            Self::Disk { seat, did } => write!(f, "{seat} disk {did:?}"),
            Self::Asked { seat, request } => write!(f, "{seat} receives request r{request}"),
            Self::Refused { seat, request } => write!(f, "{seat} is down and refuses r{request}"),
            Self::Answered { seat, request } => write!(f, "{seat} answers r{request}"),
            Self::Began { operation, client, label } => {
                write!(f, "{client} begins o{operation}: {label}")
            }
            Self::Ended { operation, outcome, label } => {
                write!(f, "o{operation} ends {outcome:?}: {label}")
            }
            Self::TookEffect { operation, order, object } => {
                write!(f, "o{operation} takes effect as number {order} on {object}")
            }
            Self::NoOrder { operation, object } => {
                write!(
                    f,
                    "the history of {object} is not linearizable: no order allows the answer to o{operation}"
                )
            }
            Self::Observed { seat, now } => write!(f, "{seat} is now {now}"),
            Self::Calm { core } => {
                write!(f, "the calm phase begins; its core is")?;
                for seat in core.iter() {
                    write!(f, " {seat}")?;
                }
                Ok(())
            }
            Self::Violated { invariant, message, .. } => {
                write!(f, "VIOLATED {invariant}: {message}")
            }
            Self::Options { names } if names.is_empty() => f.write_str("All options are off."),
            Self::Options { names } => write!(f, "Options: {}.", names.join(", ")),
            Self::Hazard { name } => write!(f, "the run has {name}"),
            Self::LeftOut { text, .. } | Self::Note { text } => f.write_str(text),
        }
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.role)?;
        if let Some(term) = self.term {
            write!(f, " term {term}")?;
        }
        for (name, value) in &self.state {
            write!(f, ", {name} {value}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_one_flat_object_and_can_be_read_back() {
        let now = Observation { role: "leader".to_owned(), leads: true, ..Observation::default() };
        let what = TraceKind::Observed { seat: Seat(1), now };
        let event = TraceEvent { at: 1_500_000, what };
        let line = serde_json::to_string(&event).unwrap();
        let expected = r#"{"at":1500000,"event":"observed","seat":"n1","role":"leader","leads":true,"term":null,"state":[]}"#;
        assert_eq!(line, expected);
        assert_eq!(serde_json::from_str::<TraceEvent>(&line).unwrap(), event);
        assert_eq!(event.to_string(), "   0.001500 n1 is now leader");
    }
}
