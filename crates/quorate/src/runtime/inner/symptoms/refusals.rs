//! Remembers why this node and others refuse each other, because an operator sees only that a node does not respond.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Instant, NodeId};
use quorate_status::internal::RecentRefusal;

/// The newest refusal of each kind.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<&'static str, (RecentRefusal, Instant)>>);

impl Refusals {
    pub(crate) fn note(
        &self,
        kind: &'static str,
        node: Option<&NodeId>,
        text: String,
        now: Instant,
    ) {
        self.0.lock().insert(kind, (RecentRefusal { node: node.cloned(), text }, now));
    }

    /// There is a connection to `node` now, so the reason is gone.
    pub(crate) fn forget(&self, node: &NodeId) {
        self.0.lock().retain(|_, (refusal, _)| refusal.node.as_ref() != Some(node));
    }

    /// The refusals of the last minute and a half.
    pub(crate) fn recent(&self, now: Instant) -> Vec<RecentRefusal> {
        let mut refusals = self.0.lock();
        refusals.retain(|_, (_, at)| now.since(*at) < REMEMBERED);
        refusals.values().map(|(refusal, _)| refusal.clone()).collect()
    }
}

/// Nodes that refuse each other try again more often.
const REMEMBERED: Duration = Duration::from_secs(90);
