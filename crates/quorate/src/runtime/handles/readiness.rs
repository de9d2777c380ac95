//! Whether a node can serve its callers, and whether it needs a restart: one answer for probes, load balancers,
//! service managers and the program.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, mutant};

use super::node::Node;
use crate::runtime::inner::{Inner, StoreCheck};

/// Why a node is not ready.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotReady {
    /// It is stopping, or has stopped.
    #[error("draining")]
    Stopping,
    /// Its disk was lost or damaged.
    #[error("repairing: waiting for the data of the other nodes")]
    Repairing,
    /// It knows no leader: an election is under way, or it reaches no majority.
    #[error("no leader")]
    NoLeader,
    /// It lacks committed entries.
    #[error("catching up: committed entries are missing")]
    Behind,
    /// It takes no writes of multi-master data: it has not reached another master yet, it was removed, or its disk hangs.
    #[error("merged writes are refused now")]
    Merged,
    /// A critical component of the service is unhealthy, or was not checked yet.
    #[error("{0}")]
    Component(String),
    /// Its event loop hangs, or the program's state machine has made no progress for a minute.
    #[error("stuck")]
    Stuck,
    /// It is ephemeral, and could not take over a vote yet.
    #[error("joining: not a member of the cluster yet")]
    Joining,
    /// Its failover group keeps the role of the primary in another store, so it could never become primary.
    #[error("failover uses another store than on the other nodes")]
    FailoverStore,
}

impl<S> Node<S> {
    /// Whether load balancers should send requests to this process: see [`readiness`](Self::readiness).
    #[must_use]
    #[doc(hidden)]
    pub fn is_ready(&self) -> bool {
        self.readiness().is_ok()
    }

    /// Whether this node can serve its callers. `/readyz` and the health checks of the node give the same
    /// answer. The node is ready if it has the data, has caught up, knows a leader and is not stopping, and
    /// if the critical components of the service are healthy. With multi-master data, a node stays ready while it has no
    /// leader.
    ///
    /// # Errors
    ///
    /// The first reason why the node is not ready.
    pub fn readiness(&self) -> Result<(), NotReady> {
        self.inner.readiness()
    }

    /// Whether this process can continue without a restart. `/livez` and the systemd watchdog use this.
    ///
    /// # Errors
    ///
    /// [`NotReady::Stuck`], or [`NotReady::Component`] if a health check asks for a restart of the process.
    pub fn liveness(&self) -> Result<(), NotReady> {
        if self.since_last_turn() > TURN_MAX || self.inner.symptoms.apply_needs_restart() {
            return Err(NotReady::Stuck);
        }
        self.inner.check_components(Wanted::Alive)
    }
}

/// The question of [`Node::liveness`] or [`Node::readiness`] to the health checks.
#[derive(Debug, Clone, Copy)]
enum Wanted {
    Alive,
    Ready,
}

impl Inner {
    pub(crate) fn readiness(&self) -> Result<(), NotReady> {
        if self.stop.has_begun() || self.stop.ended().is_set() {
            return Err(NotReady::Stopping);
        }
        let takes_merged_writes = self.takes_merged_writes();
        if takes_merged_writes == Some(false) {
            return Err(NotReady::Merged);
        }
        self.check_components(Wanted::Ready)?;
        let status = self.published.status();
        // A restarted node must first find its cluster. Otherwise a rolling restart could stop a majority.
        let has_caught_up_once = self.published.has_caught_up_once();
        if status.leader.is_none() && takes_merged_writes == Some(true) && has_caught_up_once {
            return Ok(());
        }
        if status.is_repairing {
            return Err(NotReady::Repairing);
        }
        if status.leader.is_none() {
            return Err(NotReady::NoLeader);
        }
        let store_check = self.symptoms.store_check();
        if store_check == StoreCheck::Failed && !mutant!("other-store-is-ready") {
            return Err(NotReady::FailoverStore);
        }
        // A rollout stops the next node as soon as this one is ready.
        let is_joining = !status.is_member() || store_check == StoreCheck::Pending;
        if self.config.ephemeral.enabled && is_joining {
            return Err(NotReady::Joining);
        }
        if self.published.lags_for(BootClock.now()) >= BEHIND_MAX {
            return Err(NotReady::Behind);
        }
        Ok(())
    }

    /// `None` if this node has no multi-master data.
    #[cfg(feature = "multi-master")]
    fn takes_merged_writes(&self) -> Option<bool> {
        self.merged.get().map(|data| data.merged().is_ready() && !self.symptoms.disk().hangs())
    }

    #[cfg(not(feature = "multi-master"))]
    #[expect(clippy::unused_self, reason = "as with the feature")]
    const fn takes_merged_writes(&self) -> Option<bool> {
        None
    }

    #[cfg(feature = "health")]
    fn check_components(&self, wanted: Wanted) -> Result<(), NotReady> {
        let Some(health) = self.health.checks().get() else { return Ok(()) };
        let probe = match wanted {
            Wanted::Alive => quorate_health::Probe::Alive,
            Wanted::Ready => quorate_health::Probe::Ready,
        };
        match probe.answer(&health.checked()) {
            (true, _) => Ok(()),
            (false, why) => Err(NotReady::Component(why)),
        }
    }

    #[cfg(not(feature = "health"))]
    #[expect(clippy::unnecessary_wraps, clippy::unused_self, reason = "as with the feature")]
    const fn check_components(&self, _: Wanted) -> Result<(), NotReady> {
        Ok(())
    }
}

/// The longest pause between two turns of a healthy event loop. An idle loop turns every second.
const TURN_MAX: Duration = Duration::from_secs(5);

/// How long a ready node may lack committed entries.
const BEHIND_MAX: Duration = Duration::from_millis(500);
