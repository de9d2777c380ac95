//! Whether a node can serve its callers, and whether it needs a restart: one answer for probes, load balancers,
//! service managers and the program.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_machine::NodeStatus;
use quorate_status::NotReady;
use quorate_status::internal::{MultiMasterState, Readiness};

use super::node::Node;
use crate::runtime::inner::Inner;

impl<S> Node<S> {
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
        self.inner.check_components(Wanted::Alive).map_err(NotReady::Component)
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
        self.readiness_facts(&self.published.status()).check().map_err(|(_, why)| why)
    }

    pub(crate) fn readiness_facts<'a>(&self, status: &'a NodeStatus) -> Readiness<'a> {
        Readiness {
            status,
            is_stopping: self.stop.has_begun() || self.stop.ended().is_set(),
            is_ephemeral: self.config.cluster.ephemeral,
            failed_check: self.check_components(Wanted::Ready).err(),
            multi_master: self.multi_master_state(),
            multi_master_level: self.config.multi_master_consistency(),
            store_check: self.symptoms.store_check(),
            lags_for: self.published.lags_for(BootClock.now()),
            has_caught_up_once: self.published.has_caught_up_once(),
        }
    }

    #[cfg(feature = "multi-master")]
    pub(crate) fn multi_master_state(&self) -> MultiMasterState {
        let Some(data) = self.merged.get() else { return MultiMasterState::Off };
        if !data.merged().is_ready() || self.symptoms.disk().hangs() {
            MultiMasterState::Refusing
        } else if data.is_returning(self.published.has_caught_up_once()) {
            MultiMasterState::Returning
        } else {
            MultiMasterState::Serving
        }
    }

    #[cfg(not(feature = "multi-master"))]
    #[expect(clippy::unused_self, reason = "as with the feature")]
    pub(crate) const fn multi_master_state(&self) -> MultiMasterState {
        MultiMasterState::Off
    }

    #[cfg(feature = "health")]
    fn check_components(&self, wanted: Wanted) -> Result<(), String> {
        let Some(health) = self.health.checks().get() else { return Ok(()) };
        let probe = match wanted {
            Wanted::Alive => quorate_health::Probe::Alive,
            Wanted::Ready => quorate_health::Probe::Ready,
        };
        match probe.answer(&health.checked()) {
            (true, _) => Ok(()),
            (false, why) => Err(why),
        }
    }

    #[cfg(not(feature = "health"))]
    #[expect(clippy::unnecessary_wraps, clippy::unused_self, reason = "as with the feature")]
    const fn check_components(&self, _: Wanted) -> Result<(), String> {
        Ok(())
    }
}

/// The longest pause between two turns of a healthy event loop. An idle loop turns every second.
const TURN_MAX: Duration = Duration::from_secs(5);
