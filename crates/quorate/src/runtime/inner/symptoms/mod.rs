//! [`Symptoms`]: the signs of trouble that the driver notices, for the diagnosis.

mod disk_progress;
mod refusals;
mod stalls;
mod udp_loss;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::FailingJob;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_lock::JobStatus;
use quorate_lock::internal::JobJudge;
use quorate_machine::internal::{
    apply_needs_restart, expiry_lag, is_limit_reached, journal_bytes_max, limit_problem,
    limit_usages, memory_usage,
};
use quorate_machine::{LimitUsage, NodeMachine};
use quorate_status::Problem;
use quorate_status::internal::StoreCheck;

use self::disk_progress::DiskProgress;
use self::refusals::Refusals;
use self::stalls::Stalls;
use self::udp_loss::GossipHeard;

const EXPIRY_LAG_MAX: Duration = Duration::from_secs(300);

/// The signs of trouble that the status does not show.
pub(crate) struct Symptoms {
    disk: DiskProgress,
    gossip: GossipHeard,
    refusals: Refusals,
    /// The seeds that have not responded, while this node is in no cluster.
    silent_seeds: Mutex<Vec<String>>,
    /// The problems that last until a task clears them, each with its next step.
    lasting: Mutex<BTreeMap<Problem, String>>,
    /// The newest incident of each kind, and until when the health summary shows it.
    incidents: Mutex<BTreeMap<Problem, (String, Instant)>>,
    failing_jobs: Mutex<Vec<FailingJob>>,
    paused_jobs: Mutex<Vec<String>>,
    job_judge: Mutex<JobJudge>,
    stalls: Mutex<Stalls>,
    limits: Mutex<Option<[LimitUsage; 3]>>,
    memory: Mutex<Option<LimitUsage>>,
    journal_bytes_max: AtomicU64,
    expiry_lag: Mutex<Duration>,
    /// Whether the crate `quorate-api` serves this node.
    has_api: AtomicBool,
    /// Whether failover is only enabled in case the program wants a primary.
    is_primary_optional: AtomicBool,
    /// Whether an outside store has the primary role.
    has_failover_store: AtomicBool,
    store_check: Mutex<StoreCheck>,
    /// Whether the program's state machine has made no progress for a minute.
    apply_needs_restart: AtomicBool,
}

impl Symptoms {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            disk: DiskProgress::default(),
            gossip: GossipHeard::new(now),
            refusals: Refusals::default(),
            silent_seeds: Mutex::default(),
            lasting: Mutex::default(),
            incidents: Mutex::default(),
            failing_jobs: Mutex::default(),
            paused_jobs: Mutex::default(),
            job_judge: Mutex::default(),
            stalls: Mutex::new(Stalls::new(now)),
            limits: Mutex::default(),
            memory: Mutex::default(),
            journal_bytes_max: AtomicU64::new(0),
            expiry_lag: Mutex::default(),
            has_api: AtomicBool::new(false),
            is_primary_optional: AtomicBool::new(false),
            has_failover_store: AtomicBool::new(false),
            store_check: Mutex::new(StoreCheck::Passed),
            apply_needs_restart: AtomicBool::new(false),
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

    pub(crate) fn is_primary_optional(&self) -> bool {
        self.is_primary_optional.load(Ordering::Relaxed)
    }

    pub(crate) fn set_primary_optional(&self) {
        self.is_primary_optional.store(true, Ordering::Relaxed);
    }

    pub(crate) fn store_check(&self) -> StoreCheck {
        *self.store_check.lock()
    }

    pub(crate) fn set_store_check(&self, check: StoreCheck) {
        *self.store_check.lock() = check;
    }

    pub(crate) fn silent_seeds(&self) -> Vec<String> {
        self.silent_seeds.lock().clone()
    }

    pub(crate) fn set_silent_seeds(&self, seeds: Vec<String>) {
        *self.silent_seeds.lock() = seeds;
    }

    pub(crate) fn problems(&self) -> Vec<(Problem, String)> {
        let mut incidents = self.incidents.lock();
        incidents.retain(|_, (_, until)| BootClock.now() < *until);
        let incidents = incidents.iter().map(|(problem, (step, _))| (*problem, step.clone()));
        self.lasting
            .lock()
            .clone()
            .into_iter()
            .chain(incidents)
            .chain(self.expiry_problem())
            .collect()
    }

    fn expiry_problem(&self) -> Option<(Problem, String)> {
        let step = "expired keys have not been deleted for over 5 minutes, so mirrors still have them: check that this \
                    node follows a leader, or write fewer keys with a TTL";
        (self.expiry_lag() >= EXPIRY_LAG_MAX).then(|| (Problem::ExpiryBehind, step.to_owned()))
    }

    pub(crate) fn expiry_lag(&self) -> Duration {
        *self.expiry_lag.lock()
    }

    /// Shows `text` in the health summary for a while. Of consecutive incidents of one kind, only the first is logged.
    pub(crate) fn incident(&self, kind: Problem, text: &str, shown_for: Duration) {
        let now = BootClock.now();
        let before = self.incidents.lock().insert(kind, (text.to_owned(), now + shown_for));
        if before.is_none_or(|(_, until)| until <= now) {
            tracing::warn!("{text}");
        }
    }

    pub(crate) fn end_incident(&self, kind: Problem) {
        self.incidents.lock().remove(&kind);
    }

    pub(crate) fn has_incident(&self, kind: Problem) -> bool {
        self.incidents.lock().get(&kind).is_some_and(|(_, until)| BootClock.now() < *until)
    }

    pub(crate) fn failing_jobs(&self) -> Vec<FailingJob> {
        self.failing_jobs.lock().clone()
    }

    pub(crate) fn paused_jobs(&self) -> Vec<String> {
        self.paused_jobs.lock().clone()
    }

    /// Notes which of all `jobs` are failing or paused. The listing must be current.
    pub(crate) fn judge_jobs(&self, jobs: &[JobStatus], now: Instant, wall_ms: u64) {
        let failing = self.job_judge.lock().judge(jobs, now, wall_ms);
        *self.failing_jobs.lock() = failing;
        let paused = jobs.iter().filter(|job| job.is_paused).map(|job| job.name.clone());
        *self.paused_jobs.lock() = paused.collect();
    }

    pub(crate) fn limits(&self) -> Vec<LimitUsage> {
        let memory = *self.memory.lock();
        self.limits.lock().iter().flatten().copied().chain(memory).collect()
    }

    pub(crate) fn is_memory_limit_near(&self) -> bool {
        self.memory.lock().is_some_and(|usage| limit_problem(&usage).is_some())
    }

    pub(crate) fn is_memory_limit_reached(&self) -> bool {
        self.memory.lock().is_some_and(|usage| is_limit_reached(&usage))
    }

    pub(crate) fn journal_bytes_max(&self) -> u64 {
        self.journal_bytes_max.load(Ordering::Relaxed)
    }

    /// Records a turn of the node's loop.
    pub(crate) fn turned(&self, now: Instant, machine: &NodeMachine) {
        *self.limits.lock() = Some(limit_usages(machine.store()));
        *self.memory.lock() = memory_usage(machine);
        self.journal_bytes_max.store(journal_bytes_max(machine), Ordering::Relaxed);
        *self.expiry_lag.lock() = expiry_lag(machine, now);
        self.apply_needs_restart.store(apply_needs_restart(machine), Ordering::Relaxed);
        self.stalls.lock().turned(now, machine.voter().clock().skipped());
    }

    pub(crate) fn time_stalled(&self) -> Duration {
        self.stalls.lock().total()
    }

    pub(crate) fn apply_needs_restart(&self) -> bool {
        self.apply_needs_restart.load(Ordering::Relaxed)
    }

    /// Whether the node's loop has run without a stall during the last `span`.
    pub(crate) fn has_loop_run_for(&self, span: Duration) -> bool {
        self.stalls.lock().has_run_for(BootClock.now(), span)
    }

    /// Sets the next step for `problem`, or clears the problem. Returns whether it has begun or ended.
    pub(crate) fn set_problem(&self, problem: Problem, step: Option<String>) -> bool {
        match step {
            Some(step) => self.lasting.lock().insert(problem, step).is_none(),
            None => self.lasting.lock().remove(&problem).is_some(),
        }
    }

    pub(crate) fn has_problem(&self, problem: Problem) -> bool {
        self.lasting.lock().contains_key(&problem)
    }

    pub(crate) fn has_failover_store(&self) -> bool {
        self.has_failover_store.load(Ordering::Relaxed)
    }

    pub(crate) fn set_has_failover_store(&self, has_store: bool) {
        self.has_failover_store.store(has_store, Ordering::Relaxed);
    }

    pub(crate) fn has_api(&self) -> bool {
        self.has_api.load(Ordering::Relaxed)
    }

    pub(crate) fn set_api_served(&self) {
        self.has_api.store(true, Ordering::Relaxed);
    }
}
