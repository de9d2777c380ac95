//! [`Symptoms`]: the signs of trouble that the driver notices, for the diagnosis.

mod disk_progress;
mod gossip_heard;
mod refusals;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quorate_core::Instant;

use self::disk_progress::DiskProgress;
use self::gossip_heard::GossipHeard;
use self::refusals::Refusals;

pub(crate) use self::refusals::RecentRefusal;

/// What the status does not show.
pub(crate) struct Symptoms {
    disk: DiskProgress,
    gossip: GossipHeard,
    refusals: Refusals,
    /// The seeds that have not answered, while this node is in no cluster.
    silent_seeds: Mutex<Vec<String>>,
    /// The problems of the parts that the program has plugged in, by part.
    outside: Mutex<BTreeMap<&'static str, String>>,
    /// Whether the crate `quorate-api` serves this node.
    has_api: AtomicBool,
}

impl Symptoms {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            disk: DiskProgress::default(),
            gossip: GossipHeard::new(now),
            refusals: Refusals::default(),
            silent_seeds: Mutex::default(),
            outside: Mutex::default(),
            has_api: AtomicBool::new(false),
        }
    }

    pub(crate) const fn disk(&self) -> &DiskProgress {
        &self.disk
    }

    pub(crate) const fn gossip(&self) -> &GossipHeard {
        &self.gossip
    }

    pub(crate) const fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    pub(crate) fn silent_seeds(&self) -> Vec<String> {
        self.silent_seeds.lock().clone()
    }

    pub(crate) fn set_silent_seeds(&self, seeds: Vec<String>) {
        *self.silent_seeds.lock() = seeds;
    }

    pub(crate) fn outside_problems(&self) -> Vec<String> {
        self.outside.lock().values().cloned().collect()
    }

    /// Returns whether `part` has begun or ceased to have a problem.
    pub(crate) fn set_outside_problem(&self, part: &'static str, problem: Option<String>) -> bool {
        match problem {
            Some(problem) => self.outside.lock().insert(part, problem).is_none(),
            None => self.outside.lock().remove(part).is_some(),
        }
    }

    pub(crate) fn has_api(&self) -> bool {
        self.has_api.load(Ordering::Relaxed)
    }

    pub(crate) fn set_api_served(&self) {
        self.has_api.store(true, Ordering::Relaxed);
    }
}
