//! Records the trace of a run.

use std::collections::VecDeque;

use crate::seat::Seat;
use crate::trace::event::{Observation, TraceEvent, TraceKind};
use crate::world::World;

/// The trace of a run: all records, or the last `max`.
#[derive(Debug)]
pub(crate) struct Recorder {
    events: VecDeque<TraceEvent>,
    max: usize,
    /// The last observation of each node.
    seen: Vec<Observation>,
}

impl Recorder {
    pub(crate) fn new(nodes: u8, max: usize) -> Self {
        let seen = vec![Observation::default(); nodes.into()];
        Self { events: VecDeque::new(), max: max.max(1), seen }
    }

    pub(crate) fn add(&mut self, at: u64, what: TraceKind) {
        if self.events.len() >= self.max {
            self.events.pop_front();
        }
        self.events.push_back(TraceEvent { at, what });
    }

    /// Records an observation of a node if it differs from the last one.
    pub(crate) fn observe(&mut self, at: u64, seat: Seat, now: Observation) {
        let seen = &mut self.seen[seat.index()];
        if *seen != now {
            seen.clone_from(&now);
            self.add(at, TraceKind::Observed { seat, now });
        }
    }

    /// Forgets the last observation of a node, because a new process has started.
    pub(crate) fn forget(&mut self, seat: Seat) {
        self.seen[seat.index()] = Observation::default();
    }

    /// All records in order of time, with those that `world` can add only after the run.
    pub(crate) fn into_events<W: World>(self, world: &W) -> Vec<TraceEvent> {
        let mut events: Vec<TraceEvent> = self.events.into();
        events.extend(world.hindsight(&events));
        events.sort_by_key(|event| event.at);
        events
    }
}

/// The longest message text in a record, in bytes.
const TEXT_MAX: usize = 400;

/// Truncates `text` to 400 bytes.
pub fn shorten(mut text: String) -> String {
    if text.len() > TEXT_MAX {
        let end = (0..=TEXT_MAX).rev().find(|end| text.is_char_boundary(*end));
        text.truncate(end.unwrap_or(0));
        text.push_str(" ..");
    }
    text
}
