//! Logs the advice about the number of members.

use std::time::Duration;

use quorate_config::Config;
use quorate_core::{Configuration, Instant};
use quorate_status::internal::size_advice;

/// Logs the advice when it has stayed the same for a while, because the number of members changes step by
/// step while a cluster starts.
#[derive(Debug)]
pub(crate) struct SizeLog {
    checked_at: Instant,
    found: Vec<String>,
    found_at: Instant,
    is_logged: bool,
}

impl SizeLog {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { checked_at: now, found: Vec::new(), found_at: now, is_logged: true }
    }

    pub(crate) fn check(&mut self, now: Instant, config: &Config, members: &Configuration) {
        if now.since(self.checked_at) < CHECK_EVERY {
            return;
        }
        self.checked_at = now;
        let found = size_advice(config, members);
        if found != self.found {
            *self = Self { checked_at: now, found, found_at: now, is_logged: false };
        }
        // A new member becomes a voter after `cluster.stabilisation`.
        if !self.is_logged && now.since(self.found_at) >= config.cluster.stabilisation * 2 {
            self.is_logged = true;
            for advice in &self.found {
                tracing::warn!("{advice}");
            }
        }
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);
