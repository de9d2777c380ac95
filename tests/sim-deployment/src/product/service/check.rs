//! The critical health check of a node that can be primary.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use quorate::health::{Check, ComponentType, Finding};

use super::Process;
use crate::product::options::{BROKEN_MACHINE, CLIENT, PRIMARY};
use crate::product::world::{Shared, seconds};

pub(crate) fn has_checks(world: &Shared) -> bool {
    world.has(PRIMARY) && world.has(BROKEN_MACHINE) && !world.has(CLIENT)
}

/// Reports what the operator has broken. Until the last phase, every fourth run fails too.
pub(super) fn critical_check(process: Process) -> Check {
    let runs = AtomicU32::new(0);
    let examine = move || {
        let world = process.world.lock();
        let is_blip = runs.fetch_add(1, Relaxed) % 4 == 3 && !world.conditions.is_resting();
        std::future::ready(match world.sick.get(&process.pod) {
            Some(status) => Finding::new(*status, "broken by the operator"),
            None if is_blip => Finding::unhealthy("a blip"),
            None => Finding::healthy(),
        })
    };
    // Longer than the lease, so that the nodes disagree for long enough to act on it.
    Check::from_fn("service", ComponentType::Service, examine).critical().every(seconds(4))
}
