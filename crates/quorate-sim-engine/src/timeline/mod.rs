//! [`Timeline`]: renders the trace of a run as an HTML page.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::trace::event::{DiskWork, TraceEvent, TraceKind};
use crate::trace::story::story;

/// A run to be rendered: see [`Timeline::to_html`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeline<'a> {
    /// The seed of the run.
    pub seed: u64,
    /// The number of nodes.
    pub nodes: u8,
    /// The number of faults in the plan.
    pub faults: usize,
    /// The number of client operations in the plan.
    pub operations: usize,
    /// An explanation of the violated invariant; empty if there is none.
    pub meaning: &'a str,
    /// The command that repeats the run; empty if there is none.
    pub replay: &'a str,
    /// All trace records of the run: see [`crate::Sim::with_trace`].
    pub trace: &'a [TraceEvent],
}

impl<'a> Timeline<'a> {
    /// The run of `plan` with its `trace`.
    #[must_use]
    pub const fn new<O>(plan: &Plan<O>, trace: &'a [TraceEvent]) -> Self {
        Self {
            seed: plan.seed,
            nodes: plan.nodes,
            faults: plan.faults.len(),
            operations: plan.operations.len(),
            meaning: "",
            replay: "",
            trace,
        }
    }

    /// Renders the run as text, with one line for each event.
    #[must_use]
    pub fn to_text(&self) -> String {
        story(self.trace).into_iter().map(|line| line.text + "\n").collect()
    }

    /// Renders the run as one self-contained HTML file: a lane per node with its faults, messages,
    /// client requests and state over time.
    ///
    /// A long trace is shortened: first heartbeats, gossip and disk work are left out, then the
    /// oldest messages. The page lists the omitted kinds.
    ///
    /// # Panics
    ///
    /// Never: all records can be written as JSON.
    #[must_use]
    pub fn to_html(&self) -> String {
        let data = serde_json::to_string(&Data::from(*self)).expect("records are plain data");
        // Escaped, so that no text can close the `<script>` element.
        let data = data.replace('<', "\\u003c");
        let mut page = PAGE.to_owned();
        // One script, because the three parts use each other's names.
        let script = [RECORDS, DRAW, MOVE].concat();
        let title = format!("seed {}: what happened", self.seed);
        // The data is inserted last, because it may contain these placeholders.
        for (mark, text) in
            [("{{title}}", title.as_str()), ("{{style}}", STYLE), ("{{script}}", script.as_str())]
        {
            page = page.replacen(mark, text, 1);
        }
        page.replacen("{{data}}", &data, 1)
    }
}

/// The data of the page, as JSON.
#[derive(Serialize, Deserialize)]
struct Data<T> {
    seed: String,
    nodes: u8,
    faults: usize,
    operations: usize,
    meaning: String,
    replay: String,
    /// A description of the omitted records; empty if there are none.
    left_out: String,
    trace: T,
}

impl<'a> From<Timeline<'a>> for Data<Vec<&'a TraceEvent>> {
    fn from(timeline: Timeline<'a>) -> Self {
        let (trace, left_out) = shortened(timeline.trace, RECORDS_MAX);
        Self {
            // As text, because JavaScript rounds large numbers.
            seed: timeline.seed.to_string(),
            nodes: timeline.nodes,
            faults: timeline.faults,
            operations: timeline.operations,
            meaning: timeline.meaning.to_owned(),
            replay: timeline.replay.to_owned(),
            left_out,
            trace,
        }
    }
}

/// Shortens the trace to `most` records if possible, and describes the omitted records. Records of
/// nodes and clients always stay.
fn shortened(trace: &[TraceEvent], most: usize) -> (Vec<&TraceEvent>, String) {
    let mut kept: Vec<&TraceEvent> = trace.iter().collect();
    if kept.len() <= most {
        return (kept, String::new());
    }
    let routine: BTreeSet<u64> = trace.iter().filter_map(routine_number).collect();
    kept.retain(|event| match &event.what {
        TraceKind::Disk { did, .. } => matches!(did, DiskWork::Failed),
        what => message_number(what).is_none_or(|number| !routine.contains(&number)),
    });
    let mut left_out = "heartbeats, gossip and disk work".to_owned();
    let surplus = kept.len().saturating_sub(most);
    if surplus > 0 {
        let number = |event: &&TraceEvent| message_number(&event.what);
        // The records are in order of time, so the first `surplus` messages are the oldest.
        let last = kept.iter().filter_map(number).take(surplus).max();
        let last_at = kept.iter().rfind(|event| number(event) == last).map_or(0, |event| event.at);
        kept.retain(|event| number(event).is_none_or(|number| Some(number) > last));
        left_out += &format!(", and messages of the first {:.1} s", last_at as f64 / 1e9);
    }
    let count = trace.len() - kept.len();
    (kept, format!("{count} of {} records: {left_out}", trace.len()))
}

/// The number of the message in a record.
const fn message_number(what: &TraceKind) -> Option<u64> {
    match what {
        TraceKind::Sent { number, .. }
        | TraceKind::Arrived { number, .. }
        | TraceKind::Missed { number, .. } => Some(*number),
        _ => None,
    }
}

const fn routine_number(event: &TraceEvent) -> Option<u64> {
    match &event.what {
        TraceKind::Sent { number, routine: true, .. } => Some(*number),
        _ => None,
    }
}

/// A page with more records exceeds 10 MB, which browsers handle badly.
const RECORDS_MAX: usize = 40_000;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const RECORDS: &str = include_str!("records.js");
const DRAW: &str = include_str!("draw.js");
const MOVE: &str = include_str!("move.js");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seat::Seat;
    use crate::trace::event::MessageFate;

    fn sent(number: u64, routine: bool) -> TraceEvent {
        let from = Seat(0);
        let to = Seat(1);
        let text = String::new();
        let way = text.clone();
        let label = text.clone();
        let fate = MessageFate::Lost;
        let what = TraceKind::Sent { number, from, to, way, label, text, routine, fate };
        TraceEvent { at: number * 1_000_000_000, what }
    }

    #[test]
    fn a_long_trace_is_shortened_with_a_notice() {
        let seat = Seat(1);
        let note = |at| TraceEvent { at, what: TraceKind::Note { text: String::new() } };
        let synced = TraceEvent { at: 0, what: TraceKind::Disk { seat, did: DiskWork::Synced } };
        let mut trace = vec![note(0), synced];
        trace.extend((1..=10).map(|number| sent(number, number % 2 == 0)));
        assert_eq!(shortened(&trace, 12), (trace.iter().collect(), String::new()));
        let numbers = |kept: &[&TraceEvent]| -> Vec<u64> {
            kept.iter().filter_map(|event| message_number(&event.what)).collect()
        };
        let (kept, left_out) = shortened(&trace, 11);
        assert_eq!((kept.len(), numbers(&kept)), (6, vec![1, 3, 5, 7, 9]));
        assert_eq!(left_out, "6 of 12 records: heartbeats, gossip and disk work");
        let (kept, left_out) = shortened(&trace, 4);
        assert_eq!((kept.len(), numbers(&kept)), (4, vec![5, 7, 9]));
        assert!(left_out.ends_with(", and messages of the first 3.0 s"), "{left_out}");
        // Records other than messages are never omitted.
        assert_eq!(shortened(&trace, 0).0, [&trace[0]]);
    }

    #[test]
    fn trace_texts_cannot_inject_html() {
        let text = "</script><script>alert(1)</script> {{script}}".to_owned();
        let trace = [TraceEvent { at: 5, what: TraceKind::Note { text: text.clone() } }];
        let plan: Plan<()> = crate::swarm::Swarm::default().plan(1);
        let page = Timeline::new(&plan, &trace).to_html();
        assert!(!page.contains("<script>alert"));
        let (_, rest) = page.split_once("type=\"application/json\">").unwrap();
        let (data, _) = rest.split_once("</script>").unwrap();
        let data: Data<Vec<TraceEvent>> = serde_json::from_str(data).unwrap();
        assert_eq!(data.trace[0].what, TraceKind::Note { text });
        for outside in ["http:", "https:", "//cdn", "@import", "src="] {
            assert!(
                !page.contains(outside),
                "the page must need nothing from elsewhere: {outside}"
            );
        }
    }
}
