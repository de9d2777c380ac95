//! Carries out the instructions of the monitor.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Instant, Machine as _, Outbox, Rng};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OnceCell, watch};
use tokio::task::JoinSet;
use tokio::time;

use super::Check;
use crate::monitor::{Input, Monitor, Output, Run};
use crate::status::{Finding, HealthStatus};

/// The monitor together with its checks. The results of all checks arrive under one lock, which is
/// never held while something waits.
pub(super) struct Driver {
    state: Mutex<State>,
    /// Wakes the timer when an earlier deadline was set, and when the driver is dropped.
    earlier: Arc<Notify>,
    changes: watch::Sender<()>,
    /// Notified after each input of the monitor.
    progress: Notify,
    /// The runtime of the checks, for callers outside of any runtime.
    runtime: Handle,
    started: time::Instant,
}

struct State {
    monitor: Monitor,
    /// All checks. The monitor has those of the primary only while `is_primary` is set.
    checks: BTreeMap<Arc<str>, Arc<RunningCheck>>,
    is_primary: bool,
    out: Outbox<Output>,
    /// The deadline that the timer waits for.
    wakes_at: Option<Instant>,
}

struct RunningCheck {
    check: Check,
    /// Locked during a run. A run that blocks its thread outlives its timeout, and the next run
    /// waits for it.
    busy: Arc<tokio::sync::Mutex<()>>,
    /// The result of the latest run; empty while that run is in progress.
    latest: Mutex<Arc<OnceCell<Finding>>>,
}

impl RunningCheck {
    fn new(check: Check) -> Self {
        Self { check, busy: Arc::default(), latest: Mutex::default() }
    }
}

/// Starts a driver without checks.
pub(super) fn start() -> Arc<Driver> {
    let started = time::Instant::now();
    // The seed differs between processes that start together. It only spreads the checks.
    let seed = quorate_core::entropy();
    let state = State {
        monitor: Monitor::new(Rng::seeded(seed)),
        checks: BTreeMap::new(),
        is_primary: false,
        out: Outbox::new(),
        wakes_at: None,
    };
    let driver = Arc::new(Driver {
        state: Mutex::new(state),
        earlier: Arc::default(),
        changes: watch::Sender::new(()),
        progress: Notify::new(),
        runtime: Handle::current(),
        started,
    });
    tokio::spawn(wake_in_time(Arc::downgrade(&driver), driver.earlier.clone()));
    driver
}

/// Wakes the monitor at its deadlines, until the driver is dropped.
async fn wake_in_time(driver: Weak<Driver>, earlier: Arc<Notify>) {
    loop {
        let Some(due) = driver.upgrade().map(|driver| driver.wake()) else { return };
        tokio::select! {
            biased;
            () = earlier.notified() => {}
            () = time::sleep_until(due) => {}
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.earlier.notify_one();
    }
}

impl Driver {
    pub(super) fn add(self: &Arc<Self>, check: Check) {
        let mut state = self.state.lock();
        let input = input_for(&check, state.is_primary);
        state.checks.insert(check.name.clone(), Arc::new(RunningCheck::new(check)));
        self.apply_to(&mut state, Some(input));
    }

    pub(super) fn remove(self: &Arc<Self>, component: Arc<str>) {
        let mut state = self.state.lock();
        state.checks.remove(&component);
        self.apply_to(&mut state, Some(Input::Remove { component }));
    }

    pub(super) fn set_primary(self: &Arc<Self>, is_primary: bool) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.is_primary, is_primary) == is_primary {
            return;
        }
        let checks = state.checks.values().map(|running| &running.check);
        let of_primary = checks.filter(|check| check.settings.primary_only);
        let inputs: Vec<Input> = of_primary.map(|check| input_for(check, is_primary)).collect();
        for input in inputs {
            self.apply_to(&mut state, Some(input));
        }
    }

    pub(super) fn has_primary_checks(&self) -> bool {
        !self.primary_checks().is_empty()
    }

    /// Runs the critical checks of the primary, whatever the role, and returns whether one of them passes.
    pub(super) async fn passes_primary_check(&self) -> bool {
        let mut runs = JoinSet::new();
        for running in self.primary_checks() {
            runs.spawn(async move { passes_in_time(&running).await });
        }
        while let Some(passes) = runs.join_next().await {
            if matches!(passes, Ok(true)) {
                return true;
            }
        }
        false
    }

    fn primary_checks(&self) -> Vec<Arc<RunningCheck>> {
        let is_of_program = |running: &&Arc<RunningCheck>| {
            running.check.settings.primary_only && running.check.settings.critical
        };
        self.state.lock().checks.values().filter(is_of_program).cloned().collect()
    }

    pub(super) async fn recheck(self: &Arc<Self>) {
        self.apply(Input::Recheck);
        loop {
            let progress = self.progress.notified();
            if !self.read(Monitor::is_rechecking) {
                return;
            }
            progress.await;
        }
    }

    pub(super) fn apply(self: &Arc<Self>, input: Input) {
        self.apply_to(&mut self.state.lock(), Some(input));
    }

    /// Reads the monitor. It is woken first, so that an old status never looks like a new one, even
    /// if the timer is late.
    pub(super) fn read<T>(self: &Arc<Self>, read: impl FnOnce(&Monitor) -> T) -> T {
        let mut state = self.state.lock();
        self.apply_to(&mut state, None);
        read(&state.monitor)
    }

    pub(super) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.started.elapsed()
    }

    /// Wakes the monitor. Returns when to do so again.
    fn wake(self: &Arc<Self>) -> time::Instant {
        let mut state = self.state.lock();
        // Set first, so that this call sees no earlier deadline to report.
        state.wakes_at = Some(Instant::ZERO);
        self.apply_to(&mut state, None);
        let now = self.now();
        let due = state.monitor.deadline().map_or(now + IDLE, |due| due.min(now + IDLE));
        state.wakes_at = Some(due);
        self.started + due.max(now + BATCH).since(Instant::ZERO)
    }

    fn apply_to(self: &Arc<Self>, state: &mut State, input: Option<Input>) {
        let now = self.now();
        let State { monitor, checks, out, wakes_at, .. } = state;
        let mut has_changed = matches!(input, Some(Input::Add { .. } | Input::Remove { .. }));
        if let Some(input) = input {
            monitor.handle(now, input, out);
            self.progress.notify_waiters();
        }
        monitor.wake(now, out);
        for output in out.drain() {
            has_changed |= matches!(output, Output::Changed { .. });
            self.perform(checks, output);
        }
        if monitor.deadline().is_some_and(|due| wakes_at.is_none_or(|wakes_at| due < wakes_at)) {
            self.earlier.notify_one();
        }
        if has_changed {
            self.changes.send_replace(());
        }
    }

    fn perform(self: &Arc<Self>, checks: &BTreeMap<Arc<str>, Arc<RunningCheck>>, output: Output) {
        let find = |run: &Run| checks.get(&run.component).cloned();
        let driver = Arc::downgrade(self);
        match output {
            Output::Check(run) => {
                let Some(check) = find(&run) else { return };
                self.runtime.spawn(async move {
                    let finding = examine(&check).await;
                    report(&driver, Input::Checked { run, finding });
                });
            }
            Output::Recover(run) => {
                let Some(check) = find(&run) else { return };
                self.runtime.spawn(async move {
                    let ended = match recover(&check, &driver).await {
                        Ok(()) => Input::Recovered { run },
                        Err(error) => Input::RecoveryFailed { run, error },
                    };
                    report(&driver, ended);
                });
            }
            Output::Changed { component, status, detail } => match status {
                HealthStatus::Healthy => tracing::info!(%component, "healthy"),
                status => tracing::warn!(%component, %status, detail, "not healthy"),
            },
        }
    }
}

/// The longest sleep of an idle timer. Any time works, because an earlier deadline wakes the timer.
const IDLE: Duration = Duration::from_secs(3_600);

/// The shortest sleep of the timer. Checks that are due within it begin together, which costs less.
const BATCH: Duration = Duration::from_millis(5);

/// Adds `check` to the monitor if it applies to a node in this role, and removes it otherwise.
fn input_for(check: &Check, is_primary: bool) -> Input {
    let component = check.name.clone();
    if is_primary || !check.settings.primary_only {
        Input::Add { component, settings: check.settings.clone() }
    } else {
        Input::Remove { component }
    }
}

fn report(driver: &Weak<Driver>, input: Input) {
    if let Some(driver) = driver.upgrade() {
        driver.apply(input);
    }
}

/// Runs a check, or joins the run in progress. Otherwise the runs of a recovery and the scheduled ones would use up each
/// other's timeouts.
async fn examine(running: &RunningCheck) -> Finding {
    let run = {
        let mut latest = running.latest.lock();
        if latest.initialized() {
            *latest = Arc::default();
        }
        latest.clone()
    };
    run.get_or_init(|| run_check(running)).await.clone()
}

/// Runs a check in a task of its own, so that a panic or a blocked thread ends only that task. The task is aborted at the
/// timeout, and when this future is dropped.
async fn run_check(running: &RunningCheck) -> Finding {
    let busy = running.busy.clone();
    let checker = running.check.checker.clone();
    let mut task = JoinSet::new();
    task.spawn(async move {
        let _busy = busy.lock_owned().await;
        checker.check().await
    });
    let timeout = running.check.settings.timeout;
    match time::timeout(timeout, task.join_next()).await.ok().flatten() {
        Some(Ok(finding)) => finding,
        Some(Err(error)) => Finding::unhealthy(format!("the check itself failed: {error}")),
        None => Finding::unhealthy(format!("no response within {timeout:?}")),
    }
}

/// Whether a check passes before it has failed often enough to make its component unhealthy.
async fn passes_in_time(running: &RunningCheck) -> bool {
    let settings = &running.check.settings;
    let mut failures = 0;
    while !is_up(examine(running).await.status) {
        failures += 1;
        if failures >= settings.unhealthy_after {
            return false;
        }
        time::sleep(settings.interval().min(REPEAT_MAX)).await;
    }
    true
}

/// The longest pause between those runs, for which the next primary waits.
const REPEAT_MAX: Duration = Duration::from_secs(1);

const fn is_up(status: HealthStatus) -> bool {
    matches!(status, HealthStatus::Healthy | HealthStatus::Degraded)
}

/// Whether a recovery has helped. The status counts too, so that one failed run doesn't kill a repaired server.
async fn works(running: &RunningCheck, driver: &Weak<Driver>) -> bool {
    if is_up(examine(running).await.status) {
        return true;
    }
    let Some(driver) = driver.upgrade() else { return false };
    let component = driver.read(|monitor| monitor.component(&running.check.name));
    component.is_some_and(|component| is_up(component.status))
}

async fn recover(running: &RunningCheck, driver: &Weak<Driver>) -> Result<(), String> {
    let Check { name, recovery, .. } = &running.check;
    let Some(recovery) = recovery else { return Ok(()) };
    tracing::warn!(component = %name, "recovering");
    let result = recovery.run(|| works(running, driver)).await;
    if let Err(reason) = &result {
        tracing::warn!(component = %name, reason, "a recovery failed");
    }
    result
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::ComponentType;

    /// A check with a timeout of 5 s, and the number of seconds that its next runs take.
    fn slow_check(seconds: u64) -> (Check, Arc<AtomicU64>) {
        let seconds = Arc::new(AtomicU64::new(seconds));
        let shared = seconds.clone();
        let check = Check::from_fn("service", ComponentType::Service, move || {
            let time = Duration::from_secs(shared.load(Ordering::Relaxed));
            async move {
                time::sleep(time).await;
                Finding::new(HealthStatus::Healthy, "")
            }
        });
        (check.timeout(Duration::from_secs(5)), seconds)
    }

    #[tokio::test(start_paused = true)]
    async fn overlapping_runs_of_a_slow_check_both_pass() {
        let running = RunningCheck::new(slow_check(4).0);
        let (first, second) = tokio::join!(examine(&running), examine(&running));
        assert_eq!([first.status, second.status], [HealthStatus::Healthy; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_run_that_a_recovery_drops_does_not_block_later_runs() {
        let (check, seconds) = slow_check(3_600);
        let running = RunningCheck::new(check);
        time::timeout(Duration::from_secs(1), examine(&running)).await.unwrap_err();
        seconds.store(0, Ordering::Relaxed);
        assert_eq!(examine(&running).await.status, HealthStatus::Healthy);
    }

    #[tokio::test(start_paused = true)]
    async fn a_program_counts_as_gone_only_after_three_failed_runs() {
        for (failures, passes) in [(0, true), (2, true), (3, false)] {
            let runs = AtomicU64::new(0);
            let check = Check::from_fn("program", ComponentType::Service, move || {
                let has_failed = runs.fetch_add(1, Ordering::Relaxed) < failures;
                std::future::ready(if has_failed { Err("down") } else { Ok(()) })
            });
            let driver = start();
            driver.add(check.critical().primary_only());
            driver.add(slow_check(0).0.critical());
            assert_eq!(driver.passes_primary_check().await, passes, "{failures}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_healthy_component_works_until_enough_runs_have_failed() {
        let (check, seconds) = slow_check(0);
        let driver = start();
        driver.add(check.every(Duration::from_secs(10)));
        let running = driver.state.lock().checks["service"].clone();
        time::sleep(Duration::from_secs(60)).await;
        seconds.store(3_600, Ordering::Relaxed);
        assert!(works(&running, &Arc::downgrade(&driver)).await);
        time::sleep(Duration::from_secs(60)).await;
        assert!(!works(&running, &Arc::downgrade(&driver)).await);
    }
}
