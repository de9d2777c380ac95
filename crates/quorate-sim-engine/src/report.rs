//! [`Report`]: the result of a run.

use crate::context::Tally;
use crate::trace::event::TraceEvent;
use crate::world::Violation;

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// A hash of all events in order. Equal runs have equal hashes.
    pub hash: u128,
    /// The number of events.
    pub events: u64,
    /// The length of the run in nanoseconds of simulated time.
    pub nanos: u64,
    /// The counters of the run.
    pub tally: Tally,
    /// The violated invariant, if any.
    pub violation: Option<Violation>,
    /// Whether the run ended early because it lost more than the invariants cover: see
    /// [`World::is_beyond`](crate::World::is_beyond).
    pub is_beyond: bool,
    /// The recorded trace: all records, the last ones, or none.
    pub trace: Vec<TraceEvent>,
}
