//! Sequence numbers of the writes in a session.

use std::collections::BTreeMap;

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quorate_kv::UnknownOutcome;

use crate::error::Error;

/// Assigns sequence numbers to the writes of one session, and tracks their attempts. Once any attempt of a write may
/// have taken effect, the failure of another attempt no longer means that the write failed.

#[derive(Debug, Default)]
pub(super) struct SequenceNumbers {
    given: AtomicU64,
    tried: Mutex<BTreeMap<u64, Tried>>,
}

#[derive(Debug, Default)]
struct Tried {
    /// The attempts that have not ended. A cancelled attempt never ends.
    open: u32,
    /// Why an attempt may have taken effect.
    reason: Option<UnknownOutcome>,
}

impl SequenceNumbers {
    /// The next unused number, from 1.
    pub(super) fn next(&self) -> u64 {
        self.given.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Runs `attempt`, an attempt of write `seq`, and forgets all writes up to `acked`. Its error becomes unknown if
    /// another attempt may have taken effect. If the future is dropped, the outcome of the number counts as unknown.
    pub(super) async fn run<T>(
        &self,
        seq: u64,
        acked: u64,
        attempt: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        self.begin(seq, acked);
        let ended = attempt.await;
        // After a success, a later failed attempt must not count as a failure of the write either.
        let reason = match &ended {
            Ok(_) => Some(UnknownOutcome::Deadline),
            Err(error) => error.unknown_outcome().cloned(),
        };
        match (ended, self.end(seq, reason)) {
            (Err(_), Some(reason)) => Err(reason.into()),
            (ended, _) => ended,
        }
    }

    fn begin(&self, seq: u64, acked: u64) {
        let mut tried = self.tried.lock();
        *tried = tried.split_off(&acked.saturating_add(1));
        tried.entry(seq).or_default().open += 1;
    }

    /// Ends an attempt that may have taken effect because of `reason`. Returns why any attempt of
    /// this number may have.
    fn end(&self, seq: u64, reason: Option<UnknownOutcome>) -> Option<UnknownOutcome> {
        let mut all = self.tried.lock();
        let tried = all.get_mut(&seq)?;
        tried.open -= 1;
        if reason.is_some() {
            tried.reason = reason;
        }
        let why =
            tried.reason.clone().or_else(|| (tried.open > 0).then_some(UnknownOutcome::Deadline));
        if why.is_none() {
            all.remove(&seq);
        }
        why
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_failed_only_if_no_attempt_may_have_taken_effect() {
        let numbers = SequenceNumbers::default();
        let late = Some(UnknownOutcome::Deadline);
        let lost = Some(UnknownOutcome::ForwardLost);
        assert_eq!([numbers.next(), numbers.next()], [1, 2]);
        numbers.begin(1, 0);
        assert_eq!(numbers.end(1, None), None);

        // Two attempts at once, one of them with an unknown outcome.
        numbers.begin(1, 0);
        numbers.begin(1, 0);
        assert_eq!(numbers.end(1, lost.clone()), lost);
        assert_eq!(numbers.end(1, None), lost);
        numbers.begin(1, 0);
        assert_eq!(numbers.end(1, None), lost);

        // An attempt that was cancelled.
        numbers.begin(2, 1);
        numbers.begin(2, 1);
        assert_eq!(numbers.end(2, None), late);

        numbers.begin(3, 2);
        assert_eq!(numbers.tried.lock().len(), 1, "the others were acknowledged");
    }
}
