//! The operator: installs the service, plays some [`STEPS`], and checks that everything comes to rest.
//!
//! Apart from disasters, the steps stay within the documented limits. The operator knows nothing of the plan's faults,
//! so a step that meets one may not reach its goal. It must still be possible to repair the service afterwards, by
//! following the advice of the status.

mod advice;
mod disasters;
mod ephemeral;
mod failing_checks;
mod fixed;
mod mistakes;
mod orchestrator;
mod partitions;
mod planned_stops;
mod rest;
mod steps;

use std::time::Duration;

use quorate::offline::Backup;
use quorate::status::ClusterId;
use quorate_core::Rng;
use tokio::time::sleep;

use super::options::{CLIENT, DISASTERS, FIXED, REGISTRY};
use super::world::data::Totals;
use super::world::pods::{Kind, Template};
use super::world::{Invariant, Shared, World, millis, seconds};
use steps::Step;
pub(super) use steps::{STEPS, first_step};

/// Plays the whole run.
pub(super) async fn play(world: Shared) {
    let mut operator = Operator::new(world);
    if let Err(failed) = operator.play().await {
        operator.report(&failed);
    }
    operator.world.lock().is_finished = true;
}

/// Something that should have happened by now.
struct FailedCheck {
    invariant: Invariant,
    claim: &'static str,
}

type Checked = Result<(), FailedCheck>;

struct Operator {
    world: Shared,
    rng: Rng,
    template: Template,
    is_installed: bool,
    /// The cluster whose majority the current step is meant to cost. Its successor must survive.
    doomed_cluster: Option<ClusterId>,
    step_began: Duration,
    /// Summaries from before this time are out of date.
    advice_from: Duration,
    /// What the next recovery must keep.
    survives: Totals,
    /// The backup to restore in place of an empty cluster, and what it must contain.
    backup: Option<(Backup, Totals)>,
}

/// The number of pods with a node, between steps.
const REPLICAS: usize = 3;

/// The number of pods with the service, if that is a remote client.
const APPS: usize = 2;

const STEPS_PER_RUN: usize = 3;

impl Operator {
    fn new(world: Shared) -> Self {
        let mut rng = Rng::stream(world.lock().conditions.seed(), "operator");
        let has_registry = world.has(REGISTRY);
        let template = Template {
            is_ephemeral: !world.has(FIXED),
            has_seeds: !has_registry,
            registry: has_registry.then_some(0),
            has_five_voters: rng.chance(600_000),
            ..Template::default()
        };
        Self {
            world,
            rng,
            template,
            is_installed: false,
            doomed_cluster: None,
            step_began: Duration::ZERO,
            advice_from: Duration::ZERO,
            survives: Totals::default(),
            backup: None,
        }
    }

    async fn play(&mut self) -> Checked {
        let steps = self.choose_steps();
        if steps.first().is_some_and(|step| step.begins_with_ordinary_nodes) {
            self.template.is_ephemeral = false;
        }
        self.install().await?;
        self.replace_many_pods().await?;
        for step in steps {
            self.play_step(step).await?;
        }
        self.note("STEP: rest");
        self.step_began = self.world.now();
        rest::come_to_rest(self).await
    }

    /// A few seeds show that nothing piles up as pods come and go.
    async fn replace_many_pods(&mut self) -> Checked {
        if self.world.lock().conditions.seed() % 500 != 250 || !self.template.is_ephemeral {
            return Ok(());
        }
        self.note("STEP: 200 replacements");
        while self.world.lock().pods.created() < 200 {
            self.roll_out(Kind::Node, 1, 0).await?;
        }
        Ok(())
    }

    /// Turning an option off removes its steps, and keeps the others in their order.
    fn choose_steps(&mut self) -> Vec<&'static Step> {
        let conditions = &self.world.lock().conditions;
        let first = first_step(conditions.seed());
        let mut others: Vec<&Step> = STEPS.iter().collect();
        self.rng.shuffle(&mut others);
        // Long steps would take most of the time of a campaign.
        others.retain(|step| {
            step.name != first.name && !step.is_long && !step.needs.contains(&DISASTERS)
        });
        let all = std::iter::once(first).chain(others);
        all.filter(|step| step.is_possible(conditions)).take(STEPS_PER_RUN).collect()
    }

    async fn install(&mut self) -> Checked {
        self.note("STEP: the installation");
        let needs_init = self.template.is_ephemeral && self.template.has_seeds;
        if !needs_init {
            self.world.lock().clusters.permit_one();
        }
        self.fill(Kind::Node, REPLICAS);
        if self.world.has(CLIENT) {
            self.fill(Kind::App, APPS);
        }
        if needs_init {
            self.wait(seconds(1), seconds(4)).await;
            self.init_first_cluster().await;
        }
        self.settle(REPLICAS).await?;
        self.is_installed = true;
        self.world.lock().conditions.set_disaster(false);
        self.join_from_now_on();
        Ok(())
    }

    /// The manual says to add `join` on all ordinary nodes once their cluster exists.
    fn join_from_now_on(&mut self) {
        if self.template.is_ephemeral {
            return;
        }
        self.template.joins = true;
        let pods = &mut self.world.lock().pods;
        for pod in pods.running(Kind::Node) {
            pods[pod].template = self.template;
        }
    }

    async fn play_step(&mut self, step: &Step) -> Checked {
        self.rng = Rng::stream(self.world.lock().conditions.seed(), step.name);
        // Only then can the step show that it costs nothing.
        self.until(seconds(20), |world| {
            !world.conditions.is_calm() || world.conditions.is_quiet_since(world.conditions.now())
        })
        .await;
        self.wait(Duration::ZERO, seconds(3)).await;
        self.note(format_args!("STEP: {}", step.name));
        self.step_began = self.world.now();
        let result = (step.play)(self).await;
        let has_missed = self.world.lock().trap.is_some();
        match result {
            Ok(()) if has_missed => {
                self.note("the moment that the step was waiting for has not come");
            }
            Ok(()) => self.world.lock().findings.count(step.name),
            Err(failed) => self.report_unless_faulted(&failed),
        }
        self.clean_up();
        self.scale(REPLICAS).await?;
        self.doomed_cluster = None;
        let mut world = self.world.lock();
        world.pods.bring_machines_back();
        world.conditions.set_disaster(false);
        Ok(())
    }

    /// Reports `failed` as a violation, unless a fault during this step can explain it.
    fn report_unless_faulted(&self, failed: &FailedCheck) {
        if self.has_met_fault() {
            self.note(format_args!("a fault keeps the step from showing that {}", failed.claim));
        } else {
            self.report(failed);
        }
    }

    /// Undoes what a step may have left behind.
    fn clean_up(&mut self) {
        self.partition(&[]);
        let World { pods, findings, trap, .. } = &mut *self.world.lock();
        *trap = None;
        for pod in pods.down() {
            pods.start(pod, findings);
        }
    }

    fn has_met_fault(&self) -> bool {
        self.world.lock().conditions.has_faulted_since(self.step_began)
    }

    fn report(&self, failed: &FailedCheck) {
        let pods = format!("{:?}", self.world);
        self.world.violate(failed.invariant, failed.claim, pods);
    }

    fn note(&self, text: impl std::fmt::Display) {
        self.world.lock().findings.note(text);
    }

    /// The step leaves the documented limits for a moment, so that requests may fail.
    fn disturb(&self) {
        self.world.lock().conditions.disturb();
    }

    async fn wait(&mut self, low: Duration, high: Duration) {
        sleep(self.rng.duration(low, high)).await;
    }

    /// Waits until `condition` holds, for at most `limit`. Returns whether it does.
    async fn until(&self, limit: Duration, condition: impl Fn(&World) -> bool) -> bool {
        let end = self.world.now() + limit;
        while !condition(&self.world.lock()) {
            if self.world.now() >= end {
                return false;
            }
            sleep(POLL).await;
        }
        true
    }

    /// Fails unless `condition` holds within `limit`.
    async fn expect(
        &self,
        (invariant, claim): (Invariant, &'static str),
        limit: Duration,
        condition: impl Fn(&World) -> bool,
    ) -> Checked {
        if self.until(limit, condition).await {
            Ok(())
        } else {
            Err(FailedCheck { invariant, claim })
        }
    }

    /// Waits for the end of the plan's faults, before a command that is unsafe during a partition.
    async fn await_calm(&mut self) {
        let is_over = |world: &World| {
            world.conditions.is_calm()
                && !world.conditions.has_faulted_since(world.conditions.now())
        };
        self.until(seconds(120), is_over).await;
        self.step_began = self.world.now();
    }
}

const POLL: Duration = millis(20);
