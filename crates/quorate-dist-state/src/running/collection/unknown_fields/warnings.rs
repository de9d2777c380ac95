//! [`FieldWarnings`]: limits how often a collection warns that it has inferred the place of an unknown field.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::Instant;

/// When each prefix has last warned. Programs often create a collection for each call, so the link keeps this.
#[derive(Debug, Default)]
pub(in crate::running) struct FieldWarnings(Mutex<BTreeMap<Arc<str>, Instant>>);

impl FieldWarnings {
    pub(in crate::running) fn admit(&self, prefix: &Arc<str>, now: Instant) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|_, warned| now.since(*warned) < WARN_EVERY);
        let is_due = recent.len() < PREFIXES_MAX && !recent.contains_key(prefix);
        if is_due {
            recent.insert(Arc::clone(prefix), now);
        }
        is_due
    }
}

const WARN_EVERY: Duration = Duration::from_secs(60);

/// A program may have a prefix for each of its customers.
const PREFIXES_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_prefixes_warn_once_a_minute_each() {
        let warnings = FieldWarnings::default();
        let admit = |prefix: &str, ms| warnings.admit(&prefix.into(), Instant::from_millis(ms));
        assert_eq!([0, 59_000, 60_000].map(|ms| admit("a/", ms)), [true, false, true]);
        assert_eq!((0..100).filter(|n| admit(&n.to_string(), 60_000)).count(), 15);
    }
}
