//! Judges how well this node can serve as the primary, from its data, its quorum and its critical checks.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_config::Config;
use quorate_core::{BootClock, BoxFuture, Clock as _, FencingToken};
use quorate_failover::internal::{Assessment, Fitness, Host, ProgramHistory};
#[cfg(feature = "health")]
use quorate_health::internal::{has_primary_checks, is_primary_unknown};
#[cfg(feature = "health")]
use quorate_health::{ComponentHealth, Health, HealthStatus};

use crate::runtime::inner::Inner;

/// The node, as its failover agent sees it.
pub(super) struct NodeHost {
    node: Weak<Inner>,
    /// Whether the role is kept in an outside store.
    is_outside: bool,
    /// `failover.stop_timeout`, if this node runs `failover.command`.
    stop_timeout: Option<Duration>,
    is_primary: bool,
    /// What the checks have shown.
    program: ProgramHistory,
}

impl NodeHost {
    pub(super) fn new(node: &Arc<Inner>, config: &Config, is_outside: bool) -> Self {
        Self {
            node: Arc::downgrade(node),
            is_outside,
            stop_timeout: config.failover.command.as_ref().map(|_| config.failover.stop_timeout),
            is_primary: false,
            program: ProgramHistory::default(),
        }
    }

    fn program(&self, node: &Inner) -> ProgramHistory {
        ProgramHistory {
            #[cfg(feature = "health")]
            has_checks: self.checks().as_ref().is_some_and(has_primary_checks),
            failed_in: self.program.failed_in.max(node.health.program_failed_in()),
            ..self.program
        }
    }

    /// Notes whether the program, which is the primary in `epoch`, serves or has failed.
    fn observe_program(&mut self, epoch: FencingToken) {
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks() {
            if checks.is_primary_unhealthy() {
                self.program.failed_in = epoch;
                return;
            }
            if is_primary_unknown(&checks) {
                return;
            }
        }
        self.program = ProgramHistory { served_in: epoch, ..ProgramHistory::default() };
    }

    fn assess_data(&self, node: &Inner, lease: Duration, has_other_primary: bool) -> Assessment {
        let mut assessment = Assessment::FIT;
        let now = BootClock.now();
        let mut has_data = node.published.lags_for(now) < lease;
        if self.is_outside && node.published.status().leader.is_none() {
            let lacks_quorum = node.published.leaderless_for(now) >= lease * 2;
            if lacks_quorum {
                assessment.lower_to(Fitness::Partitioned, "it could not reach a quorum");
            }
            // An outside store is there to keep a primary without a quorum. While another node is the primary, this one
            // can wait until it is clear that no election will succeed.
            has_data |= lacks_quorum || !has_other_primary;
        }
        if !has_data {
            assessment.lower_to(Fitness::Unfit, "its data was behind");
        }
        #[cfg(feature = "multi-master")]
        if let Some(data) = node.merged.get()
            && data.is_returning(node.published.has_caught_up_once())
            && data.merged().left_to_copy().is_some_and(|writes| writes > 0)
        {
            assessment.doubt("it was copying multi-master data");
        }
        assessment
    }

    #[cfg(feature = "health")]
    fn checks(&self) -> Option<Health> {
        self.node.upgrade()?.health.checks().get().cloned()
    }
}

impl Host for NodeHost {
    fn assess(&self, lease: Duration, has_other_primary: bool) -> Assessment {
        let Some(node) = self.node.upgrade() else {
            let mut assessment = Assessment::FIT;
            assessment.lower_to(Fitness::Unfit, "its node stopped");
            return assessment;
        };
        let mut assessment = self.assess_data(&node, lease, has_other_primary);
        #[cfg(feature = "health")]
        for (name, component) in self.checks().iter().flat_map(Health::checked) {
            if component.critical {
                assess_check(&mut assessment, &name, &component);
            }
        }
        assessment.set_program(self.program(&node), self.is_primary);
        assessment.with_report(!node.health.is_reported_unhealthy())
    }

    fn recheck(&self) -> BoxFuture<'static, ()> {
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks() {
            return Box::pin(async move { checks.recheck().await });
        }
        Box::pin(async {})
    }

    #[cfg_attr(not(feature = "health"), expect(unused_variables))]
    fn follow(&mut self, epoch: Option<FencingToken>, are_recoveries_paused: bool) {
        self.is_primary = epoch.is_some();
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks() {
            checks.set_primary(self.is_primary);
            checks.set_recoveries_paused(are_recoveries_paused);
        }
        if let Some(epoch) = epoch {
            self.observe_program(epoch);
        }
    }

    fn handover(&self, lease: Duration) -> Option<Duration> {
        // The steps before and after the timeout take less than a lease.
        Some(self.stop_timeout? + lease)
    }
}

/// A check's status lags behind its latest run. The worse of the two keeps a node from becoming primary, and the better one
/// decides whether a primary has to go.
#[cfg(feature = "health")]
fn assess_check(assessment: &mut Assessment, name: &str, component: &ComponentHealth) {
    assessment.set_has_checks();
    let [status, latest] = [component.status, component.latest].map(|status| match status {
        HealthStatus::Healthy => Fitness::Fit,
        HealthStatus::Degraded => Fitness::Impaired,
        HealthStatus::Unhealthy | HealthStatus::Unknown => Fitness::Unfit,
    });
    // The check's details stay out of this text, which probes show without a token.
    let cause = match component.latest {
        HealthStatus::Healthy => format!("its check {name:?} has yet to pass again"),
        HealthStatus::Degraded => format!("its check {name:?} was degraded"),
        HealthStatus::Unhealthy => format!("its check {name:?} failed"),
        HealthStatus::Unknown => format!("its check {name:?} had no result"),
    };
    if status.min(latest) == Fitness::Unfit {
        assessment.doubt(&cause);
    }
    if !component.is_pending {
        assessment.lower_to(status.max(latest), &cause);
    }
}
