//! The steps of a node in a small world: an event, and a crash before, during or after it.

use std::fmt;

use crate::names::name;

/// An event at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeEvent {
    /// The clock reaches the next deadline.
    Wake,
    /// The process stalls until every deadline has passed.
    Stall,
    /// The node gives up leadership, if it has it, and its election timeout fires.
    Campaign,
    /// A client proposes the command of this number.
    Propose(u8),
    /// A message arrives.
    Receive(u32),
    /// This many unsynced records are synced, in order, and reported to the node.
    Sync(u8),
}

impl NodeEvent {
    /// Whether the clock moves.
    pub(crate) const fn leaps(self) -> bool {
        matches!(self, Self::Wake | Self::Stall)
    }
}

/// A step of a node: an event, possibly interrupted by a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeStep {
    /// The node carries out all effects of the event.
    Complete(NodeEvent),
    /// The process crashes after some of the effects. Of the records that are unsynced then, the
    /// first `kept` are on the disk.
    Interrupted { event: NodeEvent, after: u8, kept: u8 },
    /// The process crashes between two events.
    Crash { kept: u8 },
}

impl NodeStep {
    pub(crate) const fn crashes(self) -> bool {
        !matches!(self, Self::Complete(_))
    }

    /// The event of the step, if there is one.
    pub(crate) const fn event(self) -> Option<NodeEvent> {
        match self {
            Self::Complete(event) | Self::Interrupted { event, .. } => Some(event),
            Self::Crash { .. } => None,
        }
    }

    /// The same step with another message number.
    pub(crate) fn with_packet(self, renumber: impl FnOnce(u32) -> u32) -> Self {
        match self {
            Self::Complete(NodeEvent::Receive(number)) => {
                Self::Complete(NodeEvent::Receive(renumber(number)))
            }
            Self::Interrupted { event: NodeEvent::Receive(number), after, kept } => {
                Self::Interrupted { event: NodeEvent::Receive(renumber(number)), after, kept }
            }
            other => other,
        }
    }

    /// Every crash during `event`. `writes` says which effects write to the disk; `writing` records
    /// are unsynced when the event begins.
    pub(crate) fn interruptions(
        event: NodeEvent,
        writing: u8,
        writes: &[bool],
    ) -> impl Iterator<Item = Self> {
        let synced = if let NodeEvent::Sync(records) = event { records } else { 0 };
        // A crash before the first effect equals a crash between two events, and after the last
        // effect the step is complete.
        (1..writes.len()).flat_map(move |after| {
            let written = writes[..after].iter().filter(|write| **write).count() as u8;
            let kept = 0..=writing - synced + written;
            kept.map(move |kept| Self::Interrupted { event, after: after as u8, kept })
        })
    }
}

impl fmt::Display for NodeEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wake => f.write_str("reaches its deadline"),
            Self::Stall => f.write_str("stalls until all deadlines have passed"),
            Self::Campaign => f.write_str("campaigns"),
            Self::Propose(command) => write!(f, "is asked to append command {command}"),
            Self::Receive(_) => f.write_str("receives"),
            Self::Sync(records) => write!(f, "has synced {records} record(s)"),
        }
    }
}

/// Describes a step as a line of a counterexample. `packet` describes the message with a number.
pub(crate) fn describe_step(
    seat: u8,
    node_step: NodeStep,
    packet: impl Fn(u32) -> String,
) -> String {
    let name = name(seat);
    let what = |event: NodeEvent| match event {
        NodeEvent::Receive(number) => format!("receives {}", packet(number)),
        other => other.to_string(),
    };
    match node_step {
        NodeStep::Complete(event) => format!("{name} {}", what(event)),
        NodeStep::Interrupted { event, after, kept } => format!(
            "{name} {}, crashes after {after} effect(s) with {kept} unsynced record(s) kept",
            what(event)
        ),
        NodeStep::Crash { kept } => {
            format!("{name} crashes with {kept} unsynced record(s) kept, and restarts")
        }
    }
}
