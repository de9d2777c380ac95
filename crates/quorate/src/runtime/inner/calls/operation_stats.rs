//! Counts the reads and writes of the shared state, and the time that they took.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_kv::{Answer, Failure, Request, UnknownOutcome};
use quorate_tokio::internal::DurationHistogram;

/// The reads and writes of the shared state that a node has received.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct OperationStats {
    /// Reads.
    pub reads: OperationKindStats,
    /// Writes.
    pub writes: OperationKindStats,
    /// The time of all successful writes together, from the call to the response.
    pub write_time: Duration,
}

/// The outcomes of reads or writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct OperationKindStats {
    /// Successful ones.
    pub ok: u64,
    /// Those without any effect.
    pub failed: u64,
    /// Those that may have taken effect.
    pub unknown: u64,
}

/// An open read or write; `None` for other requests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Operation(Option<(Kind, Instant)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Write,
}

impl Operation {
    pub(crate) const fn read(began: Instant) -> Self {
        Self(Some((Kind::Read, began)))
    }

    pub(crate) const fn begin(request: &Request, now: Instant) -> Self {
        Self(match request {
            Request::Read { .. } => Some((Kind::Read, now)),
            Request::Write { .. } => Some((Kind::Write, now)),
            _ => None,
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct OperationCounts {
    reads: KindCounts,
    writes: KindCounts,
    write_nanos: AtomicU64,
}

#[derive(Debug, Default)]
struct KindCounts {
    ok: AtomicU64,
    failed: AtomicU64,
    unknown: AtomicU64,
    durations: DurationHistogram,
}

/// An operation of a handle. If its caller gives up, it counts as if its deadline had passed.
pub(crate) struct OpenOperation<'a> {
    counts: &'a OperationCounts,
    operation: Operation,
}

impl OpenOperation<'_> {
    pub(crate) fn end(&mut self, answer: &Answer) {
        self.counts.end(Operation(self.operation.0.take()), answer, BootClock.now());
    }
}

impl Drop for OpenOperation<'_> {
    fn drop(&mut self) {
        match self.operation.0 {
            Some((Kind::Write, _)) => self.end(&Answer::Unknown(UnknownOutcome::Deadline)),
            Some((Kind::Read, _)) => self.end(&Answer::Failed(Failure::Overloaded)),
            None => {}
        }
    }
}

impl OperationCounts {
    pub(crate) const fn open(&self, operation: Operation) -> OpenOperation<'_> {
        OpenOperation { counts: self, operation }
    }

    pub(crate) fn end(&self, Operation(operation): Operation, answer: &Answer, now: Instant) {
        let Some((kind, begun)) = operation else { return };
        let counts = if kind == Kind::Write { &self.writes } else { &self.reads };
        let count = match answer {
            Answer::Failed(_) => &counts.failed,
            Answer::Unknown(_) => &counts.unknown,
            _ => &counts.ok,
        };
        count.fetch_add(1, Ordering::Relaxed);
        counts.durations.record(now.since(begun));
        if kind == Kind::Write && !matches!(answer, Answer::Failed(_) | Answer::Unknown(_)) {
            let took = u64::try_from(now.since(begun).as_nanos()).unwrap_or(u64::MAX);
            self.write_nanos.fetch_add(took, Ordering::Relaxed);
        }
    }

    pub(crate) fn durations(&self) -> [(&'static str, DurationHistogram); 2] {
        [("read", self.reads.durations.clone()), ("write", self.writes.durations.clone())]
    }

    /// Counts a read that didn't wait. Timing it would take about as long as the read.
    pub(crate) fn count_read(&self) {
        self.reads.ok.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> OperationStats {
        let write_time = Duration::from_nanos(self.write_nanos.load(Ordering::Relaxed));
        OperationStats { reads: self.reads.stats(), writes: self.writes.stats(), write_time }
    }
}

impl KindCounts {
    fn stats(&self) -> OperationKindStats {
        OperationKindStats {
            ok: self.ok.load(Ordering::Relaxed),
            failed: self.failed.load(Ordering::Relaxed),
            unknown: self.unknown.load(Ordering::Relaxed),
        }
    }
}
