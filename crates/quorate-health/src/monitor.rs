//! The state machine that schedules checks and recoveries, and turns results into statuses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::{Instant, Machine, Outbox, Rng};

use crate::overall::ComponentHealth;
use crate::recovery_limit::{RecoveryId, RecoveryLimit};
use crate::settings::Settings;
use crate::status::{Finding, HealthStatus};
use crate::status_transitions::Component;

/// One run of a check or of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// The name of the component.
    pub component: Arc<str>,
    /// No other run of this monitor has the same number.
    pub number: u64,
}

/// An event for a [`Monitor`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Input {
    /// Add a component, or replace the component of this name together with its results.
    Add {
        /// The name of the component.
        component: Arc<str>,
        /// How it is checked.
        settings: Settings,
    },
    /// Remove a component.
    Remove {
        /// The name of the component.
        component: Arc<str>,
    },
    /// A run of a check has ended.
    Checked {
        /// The run, from [`Output::Check`].
        run: Run,
        /// Its result.
        finding: Finding,
    },
    /// A recovery has ended. Only the check shows whether it helped.
    Recovered {
        /// The run, from [`Output::Recover`].
        run: Run,
    },
    /// A recovery has failed.
    RecoveryFailed {
        /// The run, from [`Output::Recover`].
        run: Run,
        /// The reason, for operators.
        error: String,
    },
    /// Run the critical checks now, or right after their runs in progress. A failure of such an extra run doesn't count
    /// towards [`Settings::unhealthy_after`].
    Recheck,
    /// Whether recoveries are suspended. One that has begun continues.
    PauseRecoveries(bool),
}

/// An instruction of a [`Monitor`] for its driver.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Run the check of a component, and report the result with [`Input::Checked`].
    Check(Run),
    /// Run the recovery of a component, and report its end with [`Input::Recovered`].
    Recover(Run),
    /// The status of a component has changed, or a new component has turned out to get none.
    Changed {
        /// The name of the component.
        component: Arc<str>,
        /// The new status.
        status: HealthStatus,
        /// The reason.
        detail: String,
    },
}

/// Schedules checks and recoveries, and derives the status of each component from the results.
#[derive(Debug)]
pub struct Monitor {
    components: BTreeMap<Arc<str>, Component>,
    /// One for each recovery that a component has.
    recoveries: BTreeMap<RecoveryId, RecoveryLimit>,
    /// The deadline of each component that has one.
    deadlines: BTreeSet<(Instant, Arc<str>)>,
    rng: Rng,
    /// The number of the last run.
    last_run: u64,
    are_recoveries_paused: bool,
}

impl Monitor {
    /// A monitor without components. `rng` spreads the checks over time.
    #[must_use]
    pub const fn new(rng: Rng) -> Self {
        Self {
            components: BTreeMap::new(),
            recoveries: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            rng,
            last_run: 0,
            are_recoveries_paused: false,
        }
    }

    /// One component; `None` if there is none of this name.
    #[must_use]
    pub fn component(&self, name: &str) -> Option<ComponentHealth> {
        self.components.get(name).map(ComponentHealth::of)
    }

    /// All components by name.
    #[must_use]
    pub fn components(&self) -> BTreeMap<String, ComponentHealth> {
        let components = self.components.iter();
        components
            .map(|(name, component)| (name.to_string(), ComponentHealth::of(component)))
            .collect()
    }

    /// Whether a critical check has yet to finish a run that began after the last [`Input::Recheck`].
    #[must_use]
    pub fn is_rechecking(&self) -> bool {
        self.components.values().any(Component::is_rechecking)
    }

    /// Whether a critical component that runs only on the primary has this `status`.
    #[cfg(feature = "tokio")]
    pub(crate) fn has_primary_component(&self, status: HealthStatus) -> bool {
        let mut components = self.components.values().filter(|it| it.status == status);
        components.any(|it| it.settings.primary_only && it.settings.critical)
    }

    fn recheck(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let critical = self.components.iter().filter(|(_, component)| component.settings.critical);
        let names: Vec<_> = critical.map(|(name, _)| name.clone()).collect();
        for name in names {
            self.update(&name, out, |component| component.recheck(now));
        }
    }

    const fn next_number(&mut self) -> u64 {
        self.last_run += 1;
        self.last_run
    }

    /// Changes a component with `change`, reports its new status, and updates its deadline.
    fn update<T>(
        &mut self,
        name: &Arc<str>,
        out: &mut Outbox<Output>,
        change: impl FnOnce(&mut Component) -> T,
    ) -> Option<T> {
        let component = self.components.get_mut(name)?;
        let status = component.status;
        let was_pending = component.is_pending();
        let deadline = component.deadline();
        let result = change(component);
        if component.status != status || component.is_pending() != was_pending {
            out.push(Output::Changed {
                component: name.clone(),
                status: component.status,
                detail: component.detail.clone(),
            });
        }
        let next = component.deadline();
        if next != deadline {
            if let Some(deadline) = deadline {
                self.deadlines.remove(&(deadline, name.clone()));
            }
            if let Some(next) = next {
                self.deadlines.insert((next, name.clone()));
            }
        }
        Some(result)
    }

    fn add(&mut self, now: Instant, name: Arc<str>, settings: Settings) {
        let interval = (!settings.is_interval_implied).then_some(settings.interval);
        let component = Component::new(&name, settings, now);
        // A component that replaces another one must not reset the limit of their recovery.
        let limit =
            component.recovery.as_ref().and_then(|recovery| self.recoveries.remove(recovery));
        self.remove(&name);
        if let Some(recovery) = component.recovery.clone() {
            let mut limit = limit.unwrap_or_default();
            limit.add_component(now, interval);
            self.recoveries.insert(recovery, limit);
        }
        if let Some(due) = component.deadline() {
            self.deadlines.insert((due, name.clone()));
        }
        self.components.insert(name, component);
    }

    fn remove(&mut self, name: &Arc<str>) {
        let Some(removed) = self.components.remove(name) else { return };
        if let Some(deadline) = removed.deadline() {
            self.deadlines.remove(&(deadline, name.clone()));
        }
        if let Some(recovery) = removed.recovery
            && self.repaired_by(&recovery).next().is_none()
        {
            self.recoveries.remove(&recovery);
        }
    }

    /// The components that a recovery repairs.
    fn repaired_by<'a>(
        &'a self,
        recovery: &'a RecoveryId,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Component)> {
        self.components
            .iter()
            .filter(|(_, component)| component.recovery.as_ref() == Some(recovery))
    }

    /// Begins the recovery of a component that a run has found unhealthy, unless it must wait.
    fn recover(
        &mut self,
        now: Instant,
        name: Arc<str>,
        run_began: Instant,
        out: &mut Outbox<Output>,
    ) {
        let number = self.next_number();
        let recovery = self.components.get(&name).and_then(|component| component.recovery.as_ref());
        let limit = recovery.and_then(|recovery| self.recoveries.get_mut(recovery));
        if let Some(limit) = limit
            && !self.are_recoveries_paused
            && limit.allows(now, run_began)
        {
            limit.begin(now, number);
            out.push(Output::Recover(Run { component: name, number }));
        }
    }

    /// The run `number` of a recovery has ended, with this error if it failed.
    fn end_recovery(&mut self, now: Instant, number: u64, error: &str, out: &mut Outbox<Output>) {
        let ended = |(recovery, limit): (&RecoveryId, &mut RecoveryLimit)| {
            limit.end(now, number).then(|| recovery.clone())
        };
        let Some(recovery) = self.recoveries.iter_mut().find_map(ended) else { return };
        let repaired: Vec<_> = self.repaired_by(&recovery).map(|(name, _)| name.clone()).collect();
        for name in repaired {
            self.update(&name, out, |component| component.end_recovery(now, error));
        }
    }

    /// Ends the start-up grace period when all components of a recovery are healthy.
    fn end_grace_period(&mut self, name: &Arc<str>) {
        let recovery = self.components.get(name).and_then(|component| component.recovery.clone());
        if let Some(recovery) = recovery
            && self
                .repaired_by(&recovery)
                .all(|(_, component)| component.status == HealthStatus::Healthy)
            && let Some(limit) = self.recoveries.get_mut(&recovery)
        {
            limit.helped();
        }
    }
}

impl Machine for Monitor {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        match input {
            Input::Add { component, settings } => self.add(now, component, settings),
            Input::Remove { component } => self.remove(&component),
            Input::Checked { run: Run { component: name, number }, finding } => {
                let failed =
                    self.update(&name, out, |component| component.end_run(now, number, finding));
                match failed.flatten() {
                    Some(run_began) => self.recover(now, name, run_began, out),
                    None => self.end_grace_period(&name),
                }
            }
            Input::Recheck => self.recheck(now, out),
            Input::PauseRecoveries(are_paused) => self.are_recoveries_paused = are_paused,
            Input::Recovered { run } => self.end_recovery(now, run.number, "", out),
            Input::RecoveryFailed { run, error } => {
                self.end_recovery(now, run.number, &error, out);
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        while let Some((due, name)) = self.deadlines.first().cloned()
            && due <= now
        {
            let number = self.next_number();
            let mut rng = self.rng.fork();
            let begins = self.update(&name, out, |component| {
                component.expire(now);
                component.begin_run(now, number, &mut rng)
            });
            if begins == Some(true) {
                out.push(Output::Check(Run { component: name, number }));
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(due, _)| *due)
    }
}
