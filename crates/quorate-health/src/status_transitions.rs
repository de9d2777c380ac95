//! The state of one component: its next check, its last results and its status.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Instant, Rng};

use crate::recovery_limit::{RecoveryId, START_MIN};
use crate::settings::Settings;
use crate::status::{Finding, HealthStatus};

#[derive(Debug)]
pub(crate) struct Component {
    pub(crate) settings: Settings,
    /// `None` if nothing repairs the component.
    pub(crate) recovery: Option<RecoveryId>,
    pub(crate) status: HealthStatus,
    /// The result of the latest run that had one, unless it has expired. The status follows it with a delay.
    pub(crate) latest: HealthStatus,
    /// Why the component has this status, or why its last run failed.
    pub(crate) detail: String,
    /// Why the last recovery failed; empty if it did not, and once the component is healthy.
    pub(crate) recovery_error: String,
    /// The number of failed runs since the component was added.
    pub(crate) failed_runs: u64,
    /// Until when the first status may take; `None` once there has been one, or it is clear that none is coming.
    pending_until: Option<Instant>,
    successes_in_a_row: u32,
    failures_in_a_row: u32,
    run: Option<RunInProgress>,
    next_run: Instant,
    /// When an early run is due. Its only purpose is to notice sooner that the component works.
    early_run: Option<Instant>,
    /// When an extra run was requested, until the next run begins.
    recheck_at: Option<Instant>,
    /// The pause before the next early run of a component without a status.
    early_pause: Duration,
    /// The end of the start-up grace period of a component that can restart the process, or that starts with the
    /// primary role.
    starts_until: Instant,
    /// When the last result arrived.
    heard_at: Instant,
    /// Why the last runs had no result; empty if they had one.
    no_result: String,
}

#[derive(Debug)]
struct RunInProgress {
    number: u64,
    began: Instant,
    is_early: bool,
    is_recheck: bool,
    /// Whether it has made the component unhealthy by not ending.
    is_stuck: bool,
}

impl Component {
    /// A component that is checked at once.
    pub(crate) fn new(name: &Arc<str>, settings: Settings, now: Instant) -> Self {
        let starts_until =
            if settings.alive || settings.primary_only { now + settings.start_period } else { now };
        Self {
            recovery: RecoveryId::of(name, &settings),
            starts_until,
            pending_until: Some(starts_until + settings.valid_for()),
            settings,
            status: HealthStatus::Unknown,
            latest: HealthStatus::Unknown,
            detail: "not checked yet".to_owned(),
            recovery_error: String::new(),
            failed_runs: 0,
            successes_in_a_row: 0,
            failures_in_a_row: 0,
            run: None,
            next_run: now,
            early_run: None,
            recheck_at: None,
            early_pause: EARLY_MIN,
            heard_at: now,
            no_result: String::new(),
        }
    }

    /// Whether the status is unknown only because the component is new.
    pub(crate) const fn is_pending(&self) -> bool {
        self.pending_until.is_some()
    }

    pub(crate) const fn recheck(&mut self, now: Instant) {
        self.recheck_at = Some(now);
    }

    pub(crate) fn is_rechecking(&self) -> bool {
        self.recheck_at.is_some() || self.run.as_ref().is_some_and(|run| run.is_recheck)
    }

    /// When the next run is due or the status becomes unknown.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let is_known = self.status != HealthStatus::Unknown;
        let expires = is_known.then(|| self.heard_at + self.settings.valid_for());
        if let Some(run) = &self.run {
            let next = [expires, self.stuck_at()].into_iter().flatten().min();
            return if run.is_stuck { None } else { next };
        }
        [Some(self.next_run), self.early_run, self.recheck_at, expires].into_iter().flatten().min()
    }

    /// Begins the run `number` if it is due.
    pub(crate) fn begin_run(&mut self, now: Instant, number: u64, rng: &mut Rng) -> bool {
        let is_early = self.next_run > now;
        let is_recheck = self.recheck_at.is_some();
        let is_due = !is_early || is_recheck || self.early_run.is_some_and(|due| due <= now);
        if self.run.is_some() || !is_due {
            return false;
        }
        if !is_early {
            let interval = self.settings.interval();
            self.next_run = now + rng.duration(interval * 9 / 10, interval * 11 / 10);
        }
        self.early_run = None;
        self.recheck_at = None;
        self.run =
            Some(RunInProgress { number, began: now, is_early, is_recheck, is_stuck: false });
        true
    }

    /// When the run of an `alive` component counts as deadlocked. Its timeout can't end it if the runtime is blocked.
    fn stuck_at(&self) -> Option<Instant> {
        let run = self.run.as_ref()?;
        self.settings.alive.then(|| run.began + self.settings.valid_for().max(START_MIN))
    }

    /// Makes the status unknown if there was no result for too long, or unhealthy if the run is deadlocked.
    pub(crate) fn expire(&mut self, now: Instant) {
        if self.stuck_at().is_some_and(|at| at <= now)
            && let Some(run) = &mut self.run
        {
            run.is_stuck = true;
            self.status = HealthStatus::Unhealthy;
            self.latest = HealthStatus::Unhealthy;
            "the check can't finish, because the runtime is blocked".clone_into(&mut self.detail);
            self.pending_until = None;
            self.successes_in_a_row = 0;
            return;
        }
        let valid_for = self.settings.valid_for();
        if self.status != HealthStatus::Unknown && self.heard_at + valid_for <= now {
            self.status = HealthStatus::Unknown;
            self.latest = HealthStatus::Unknown;
            self.detail = format!("no result for {valid_for:?}");
            if !self.no_result.is_empty() {
                self.detail = format!("{}: {}", self.detail, self.no_result);
            }
            self.successes_in_a_row = 0;
            self.failures_in_a_row = 0;
            self.early_pause = EARLY_MIN;
        }
    }

    /// Applies the result of the run `number`. A result of any other run is ignored.
    ///
    /// If the run has found the component unhealthy, returns when it began.
    pub(crate) fn end_run(
        &mut self,
        now: Instant,
        number: u64,
        finding: Finding,
    ) -> Option<Instant> {
        let run = self.run.take_if(|run| run.number == number)?;
        let result = finding.status;
        self.count(now, finding, run.is_early);
        let is_on_its_way = self.status == HealthStatus::Unknown && result != HealthStatus::Unknown;
        self.pending_until.take_if(|until| !is_on_its_way || *until <= now);
        if is_on_its_way {
            self.repeat_early(now, result);
        }
        // After a success the component may be about to become healthy, and a restart would disturb
        // it.
        let is_unhealthy = self.status == HealthStatus::Unhealthy;
        (is_unhealthy && result == HealthStatus::Unhealthy).then_some(run.began)
    }

    /// Schedules the next early run of a component without a status. The pauses grow, so that a check with a long
    /// interval runs only a few times more.
    fn repeat_early(&mut self, now: Instant, result: HealthStatus) {
        if result == HealthStatus::Healthy {
            self.early_pause = EARLY_MIN;
        }
        self.early_run = Some(now + self.early_pause);
        self.early_pause = self.early_pause.saturating_mul(2);
    }

    fn count(&mut self, now: Instant, finding: Finding, is_early: bool) {
        let Finding { status, detail } = finding;
        if status == HealthStatus::Unknown {
            self.no_result.clone_from(&detail);
            if self.status == HealthStatus::Unknown {
                self.detail = detail;
            }
            return;
        }
        self.heard_at = now;
        self.latest = status;
        self.detail = detail;
        self.no_result.clear();
        let is_success = status == HealthStatus::Healthy;
        let is_failure = status == HealthStatus::Unhealthy;
        self.successes_in_a_row =
            if is_success { self.successes_in_a_row.saturating_add(1) } else { 0 };
        if is_failure {
            self.failed_runs += 1;
            // Early runs don't count. Otherwise a component that is still starting would be unhealthy within seconds.
            if !is_early {
                self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
            }
        } else {
            self.failures_in_a_row = 0;
        }
        let is_starting = self.status == HealthStatus::Unknown && now < self.starts_until;
        let is_broken = self.failures_in_a_row >= self.settings.unhealthy_after;
        if is_success && self.successes_in_a_row >= self.settings.healthy_after {
            self.status = HealthStatus::Healthy;
            self.recovery_error.clear();
        } else if is_failure && is_broken && !is_early && !is_starting {
            self.status = HealthStatus::Unhealthy;
        } else if status == HealthStatus::Degraded && !(is_starting && self.settings.primary_only) {
            self.status = HealthStatus::Degraded;
        }
    }

    /// A recovery has ended, with this error if it failed. The next runs show whether it helped.
    pub(crate) fn end_recovery(&mut self, now: Instant, error: &str) {
        error.clone_into(&mut self.recovery_error);
        self.early_run = Some(now + EARLY_MIN);
    }
}

/// The first early run comes after this pause, so that a new component becomes healthy within about a second.
const EARLY_MIN: Duration = Duration::from_secs(1);
