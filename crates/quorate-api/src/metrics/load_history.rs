//! The load and the lag of the last minutes, from the memory of this node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate::state::Revision;
use quorate::status::OperationStats;
use quorate::{Node, NodeId};
use quorate_core::{BootClock, Clock as _, Instant};
use serde::Serialize;
use tokio::time::sleep;

use super::event_buffer::wall_clock_ms;

/// The samples of the last minutes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<VecDeque<Sample>>);

/// The load since the previous sample, and the lag at its end.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Sample {
    time_ms: u64,
    /// Changes of the shared state, from all nodes.
    writes_per_second: f64,
    /// Multi-master writes that have reached this node; left out without such data.
    #[serde(skip_serializing_if = "Option::is_none")]
    merged_writes_per_second: Option<f64>,
    /// The mean time of the writes that this node received; `null` if there were none.
    write_ms: Option<f64>,
    /// How far each replica is behind the leader; empty without a leader.
    lag_seconds: BTreeMap<NodeId, f64>,
}

/// The counters of a node at one moment.
#[derive(Debug, Clone, Copy)]
struct Counters {
    at: Instant,
    /// `None` until the node has a state. Its first snapshot may begin at any revision.
    revision: Option<Revision>,
    merged_writes: Option<u64>,
    operations: OperationStats,
}

impl Counters {
    fn of(node: &Node) -> Self {
        let operations = node.stats().operations;
        let status = node.status();
        let revision = (status.applied.index.0 > 0).then_some(status.revision);
        let merged_writes = node.merged().map(|data| data.writes());
        Self { at: BootClock.now(), revision, merged_writes, operations }
    }
}

impl History {
    /// The samples, oldest first.
    pub(crate) fn samples(&self) -> Vec<Sample> {
        self.0.lock().iter().cloned().collect()
    }

    /// Takes samples periodically until the node has stopped.
    pub(crate) async fn record(self: Arc<Self>, node: Node) {
        let mut before = Counters::of(&node);
        loop {
            tokio::select! {
                biased;
                () = sleep(EVERY) => {}
                _ = node.stopped() => return,
            }
            let lag_seconds = match node.replication().status(LAG_WAIT).await {
                Ok(status) => {
                    status.nodes.into_iter().map(|(id, lag)| (id, lag.lag_seconds)).collect()
                }
                Err(_) => BTreeMap::new(),
            };
            let now = Counters::of(&node);
            let sample = Sample::between(&before, &now, lag_seconds);
            before = now;
            let mut samples = self.0.lock();
            samples.push_back(sample);
            if samples.len() > SAMPLES_MAX {
                samples.pop_front();
            }
        }
    }
}

impl Sample {
    fn between(before: &Counters, now: &Counters, lag_seconds: BTreeMap<NodeId, f64>) -> Self {
        let seconds = now.at.since(before.at).as_secs_f64().max(f64::MIN_POSITIVE);
        let rate = |before: u64, now: u64| rounded(now.saturating_sub(before) as f64 / seconds);
        let revisions = before.revision.zip(now.revision);
        let merged_writes = before.merged_writes.zip(now.merged_writes);
        let writes = now.operations.writes.ok - before.operations.writes.ok;
        let took = now.operations.write_time.saturating_sub(before.operations.write_time);
        Self {
            time_ms: wall_clock_ms(),
            writes_per_second: revisions.map_or(0.0, |(before, now)| rate(before.0, now.0)),
            merged_writes_per_second: merged_writes.map(|(before, now)| rate(before, now)),
            write_ms: (writes > 0).then(|| rounded(took.as_secs_f64() * 1e3 / writes as f64)),
            lag_seconds,
        }
    }
}

/// Rounds to two decimals.
fn rounded(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

/// The time between two samples. All samples together cover five minutes.
pub(crate) const EVERY: Duration = Duration::from_secs(2);
const SAMPLES_MAX: usize = 150;

/// How long a sample waits for the lag, which the leader knows.
const LAG_WAIT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_has_the_rate_and_the_mean_time_since_the_previous_one() {
        let counters = |seconds: u64, revision, writes: u64, took| {
            let mut operations = OperationStats::default();
            operations.writes.ok = writes;
            operations.write_time = Duration::from_millis(took);
            let at = Instant::from_nanos(seconds * 1_000_000_000);
            Counters {
                at,
                revision: Some(Revision(revision)),
                merged_writes: Some(writes * 10),
                operations,
            }
        };
        let before = counters(10, 100, 5, 50);
        let busy = Sample::between(&before, &counters(12, 130, 9, 56), BTreeMap::new());
        assert_eq!((busy.writes_per_second, busy.write_ms), (15.0, Some(1.5)));
        assert_eq!(busy.merged_writes_per_second, Some(20.0));
        // A node that installed an older backup begins again.
        let idle = Sample::between(&before, &counters(12, 3, 5, 50), BTreeMap::new());
        assert_eq!((idle.writes_per_second, idle.write_ms), (0.0, None));
    }
}
