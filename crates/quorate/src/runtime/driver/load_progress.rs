//! Shows how far a node is with loading a large state, in its log and its status.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant};

/// What a starting node is loading, for its API, which has no node to ask yet.
#[derive(Debug, Clone, Default)]
pub struct LoadProgress(Arc<Mutex<Option<String>>>);

impl LoadProgress {
    /// Such as "loading the snapshot: 40 %"; `None` unless the node has begun to load a large state.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        self.0.lock().clone()
    }

    /// The node begins to check a journal of `bytes`, which precedes the loading.
    pub(super) fn checking(&self, bytes: u64) {
        if bytes >= CHECKED_SILENTLY_MAX {
            let text = format!("checking a journal of {} MiB", bytes >> 20);
            tracing::info!(event = "state.loading", "{text}");
            self.set(text);
        }
    }

    pub(super) fn set(&self, text: String) {
        *self.0.lock() = Some(text);
    }
}

/// Turns the many reports of a loader into a text for each percent, and a log line now and then.
pub(super) struct Reporter<F> {
    publish: F,
    published: Option<(&'static str, u64)>,
    logged_at: Instant,
}

impl<F: FnMut(String)> Reporter<F> {
    pub(super) fn new(publish: F) -> Self {
        Self { publish, published: None, logged_at: BootClock.now() }
    }

    /// `done` of `total` units of `what` are loaded.
    pub(super) fn report(&mut self, what: &'static str, done: u64, total: u64) {
        let percent = (done * 100).checked_div(total).unwrap_or(100);
        if self.published.replace((what, percent)) == Some((what, percent)) {
            return;
        }
        let text = format!("loading the {what}: {percent} %");
        let now = BootClock.now();
        if now.since(self.logged_at) >= LOG_EVERY {
            self.logged_at = now;
            tracing::info!(event = "state.loading", "{text}");
        }
        (self.publish)(text);
    }
}

/// A journal up to this size, in bytes, is checked in about a second.
const CHECKED_SILENTLY_MAX: u64 = 256 << 20;

const LOG_EVERY: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_check_of_a_large_journal_is_shown() {
        let progress = LoadProgress::default();
        progress.checking(32 << 20);
        assert_eq!(progress.text(), None);
        progress.checking(3 << 30);
        assert_eq!(progress.text().as_deref(), Some("checking a journal of 3072 MiB"));
    }

    #[test]
    fn each_percent_of_each_part_is_published_once() {
        let mut texts = Vec::new();
        let mut reporter = Reporter::new(|text| texts.push(text));
        for done in [0, 5, 400, 405] {
            reporter.report("snapshot", done, 1_000);
        }
        reporter.report("log", 2, 5);
        let expected = ["the snapshot: 0 %", "the snapshot: 40 %", "the log: 40 %"];
        assert_eq!(texts, expected.map(|text| format!("loading {text}")));
    }
}
