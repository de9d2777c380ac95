//! `sim --scenario product`: simulates a whole service with its orchestrator and its operator.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::ProgressBar;
use quorate_core::choose_mutant;
use quorate_sim_deployment::MUTANTS;
use quorate_sim_deployment::product::{self, OPTIONS, Survey};
use quorate_sim_engine::{Plan, Timeline, Violation};
use xtask::{USAGE, say};
use xtask_tools::sim::{PRODUCT, RunningSeeds, SEEDS_END, Sim, SingleRun, is_of_product};

/// The seeds without `--seeds`, which must have every action.
const SEEDS: Range<u64> = 0..50;

/// Any campaign of this size must have every action too. A smaller one may miss a step by chance.
const RUNS_FOR_ALL_ACTIONS: u64 = 250;

/// The seeds within which each seeded bug must be found.
const SEEDS_FOR_BUGS: Range<u64> = 0..500;

/// A run takes about a second.
const MINIMISE_RUNS: u64 = 40;

fn main() -> ExitCode {
    xtask_tools::run(run_product)
}

fn run_product(sim: &Sim) -> ExitCode {
    if !cfg!(tokio_unstable) {
        say(
            "warning: this build lacks `--cfg tokio_unstable`, so runs may not replay. Add it to RUSTFLAGS",
        );
    }
    Product { sim }.run().unwrap_or_else(|error| {
        say(&error);
        ExitCode::from(USAGE)
    })
}

/// The simulation of the product, with the options of the command line.
struct Product<'a> {
    sim: &'a Sim,
}

impl Product<'_> {
    fn run(&self) -> Result<ExitCode, String> {
        self.check_options()?;
        choose_mutant(self.sim.mutant.as_deref());
        let holds = match (&self.sim.single_run, &self.sim.plan) {
            (Some(SingleRun::Replay { what }), _) => self.replay(&self.read_plan(what)?)?,
            (Some(SingleRun::Minimise { what }), _) => self.minimise(&self.read_plan(what)?)?,
            (Some(SingleRun::Exhaust { .. }), _) => {
                return Err("`exhaust` takes no scenario".to_owned());
            }
            (None, Some(file)) => self.replay(&self.read_plan(&file.to_string_lossy())?)?,
            (None, None) if self.sim.mutants => self.find_bugs(MUTANTS),
            (None, None) => match &self.sim.mutant {
                Some(name) => self.find_bugs(&[name]),
                None => self.campaign()?,
            },
        };
        Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn check_options(&self) -> Result<(), String> {
        if let Some(name) = self.sim.mutant.as_deref().filter(|name| !MUTANTS.contains(name)) {
            return Err(format!(
                "unknown seeded bug `{name}`; choose one of\n  {}",
                MUTANTS.join("\n  ")
            ));
        }
        if let Some(name) = self.sim.with.iter().find(|name| !OPTIONS.contains(&name.as_str())) {
            return Err(format!("unknown option `{name}`; choose among {}", OPTIONS.join(", ")));
        }
        if self.sim.nodes.is_some() || self.sim.minimise {
            return Err(format!(
                "--nodes and --minimise have no effect on `--scenario {PRODUCT}`; remove them"
            ));
        }
        self.sim.unused_option().map_or(Ok(()), Err)
    }

    fn plan_of(&self, seed: u64) -> Plan<()> {
        let with: Vec<&str> = self.sim.with.iter().map(String::as_str).collect();
        product::plan(seed, &with)
    }

    /// The plan of a seed, or the plan in a file.
    fn read_plan(&self, text: &str) -> Result<Plan<()>, String> {
        if let Some(seed) = text.parse().ok().filter(|seed| *seed < SEEDS_END) {
            return Ok(self.plan_of(seed));
        }
        let plan = fs::read_to_string(text).map_err(|error| {
            format!("`{text}` is neither a seed nor a readable plan file: {error}")
        })?;
        let plan = Plan::from_toml(&plan).map_err(|error| format!("{text}: {error}"))?;
        if !is_of_product(&plan) {
            return Err(format!("{text} is a plan of another simulation"));
        }
        if !self.sim.with.is_empty() {
            return Err("a plan file has its own options; remove --with".to_owned());
        }
        Ok(plan)
    }

    /// The command that repeats `what`, a seed or a file.
    fn command_line(&self, command: &str, what: &str, with: &[String]) -> String {
        let mut line = format!("cargo xtask sim {command} {what} --scenario {PRODUCT}");
        if !with.is_empty() {
            line += &format!(" --with {}", with.join(","));
        }
        if let Some(name) = &self.sim.mutant {
            line += &format!(" --mutant {name}");
        }
        line
    }

    /// Runs `seeds` on all threads. With a seeded bug, it runs none beyond the first that fails.
    fn survey_seeds(&self, seeds: &Range<u64>, mutant: Option<&str>) -> Totals {
        let next = AtomicU64::new(seeds.start);
        let bar = ProgressBar::new(seeds.end - seeds.start);
        let totals = Mutex::new(Totals::default());
        let work = |running: &RunningSeeds| {
            choose_mutant(mutant);
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if !seeds.contains(&seed) {
                    return;
                }
                running.begin(seed);
                let plan = self.plan_of(seed);
                let survey =
                    if mutant.is_some() { product::search(&plan) } else { product::survey(&plan) };
                running.end(seed);
                if mutant.is_some() && !survey.violations.is_empty() {
                    next.store(seeds.end, Ordering::Relaxed);
                }
                if self.sim.hashes {
                    bar.suspend(|| say(&format!("{seed} {:032x}", survey.report.hash)));
                }
                totals.lock().expect("no thread panics while it holds the lock").add(seed, survey);
                bar.inc(1);
            }
        };
        RunningSeeds::watch(|running| {
            std::thread::scope(|scope| {
                for _ in 0..self.sim.jobs {
                    scope.spawn(|| work(running));
                }
            });
        });
        bar.finish_and_clear();
        totals.into_inner().expect("all threads have ended")
    }

    /// Returns whether all invariants held, and every action occurred that should have.
    fn campaign(&self) -> Result<bool, String> {
        let seeds = self.sim.seeds.clone().unwrap_or(SEEDS);
        let totals = self.survey_seeds(&seeds, None);
        for (claim, Violated { seeds, message }) in &totals.violated {
            let listed: Vec<String> = seeds.iter().take(5).map(u64::to_string).collect();
            say(&format!(
                "VIOLATED {claim}\n  in {} runs, first with {}: {message}",
                seeds.len(),
                listed.join(", ")
            ));
            if let Some(seed) = seeds.first() {
                self.save_plan(&self.plan_of(*seed), &format!("product-{seed}.toml"))?;
            }
        }
        if let Some((seed, _)) = totals.first_failure() {
            say(&format!(
                "Next: {}",
                self.command_line("minimise", &seed.to_string(), &self.sim.with)
            ));
        } else {
            say("no invariant was violated");
        }
        say(&totals.summary());
        let mut missing = product::actions();
        missing.retain(|action| !totals.actions.contains_key(action));
        let is_large_enough = seeds == SEEDS || totals.runs >= RUNS_FOR_ALL_ACTIONS;
        let must_have_all = is_large_enough && self.sim.with.is_empty();
        if must_have_all && !missing.is_empty() {
            say(&format!("FAILED: these actions never occurred: {}", missing.join(", ")));
        }
        Ok(totals.violated.is_empty() && (missing.is_empty() || !must_have_all))
    }

    /// Writes `plan` to the directory of the report, and prints how to replay it.
    fn save_plan(&self, plan: &Plan<()>, name: &str) -> Result<(), String> {
        self.sim.create_folder()?;
        let file = self.sim.folder().join(name);
        let text = plan.to_toml().map_err(|error| error.to_string())?;
        fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
        let replay = self.command_line("replay", &file.to_string_lossy(), &[]);
        say(&format!("To replay it: {replay}"));
        Ok(())
    }

    /// Returns whether each of `bugs` is found.
    fn find_bugs(&self, bugs: &[&str]) -> bool {
        let seeds = self.sim.seeds.clone().unwrap_or(SEEDS_FOR_BUGS);
        let mut found = 0;
        for bug in bugs {
            match self.survey_seeds(&seeds, Some(bug)).first_failure() {
                Some((seed, claim)) => {
                    found += 1;
                    say(&format!("{bug:<32} seed {seed:>3}  {claim}"));
                }
                None => say(&format!("{bug:<32} NOT FOUND")),
            }
        }
        say(&format!("{found} of {} seeded bugs found", bugs.len()));
        found == bugs.len()
    }

    /// Prints the operator's view of a run, and writes its whole timeline. Returns whether the invariants held.
    fn replay(&self, plan: &Plan<()>) -> Result<bool, String> {
        self.sim.create_folder()?;
        let Survey { run, violations, report, .. } = product::trace(plan);
        if violations.is_empty() {
            say("no invariant was violated");
        }
        for violation in &violations {
            say(&format!("VIOLATED {violation}"));
        }
        say(&format!("\n{}\n", run.timeline.join("\n")));
        let file = self.sim.folder().join("timeline.txt");
        let text = Timeline::new(plan, &report.trace).to_text();
        fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
        say(&format!(
            "The calls and the logs are in {}. The hash is {:032x}.",
            file.display(),
            report.hash
        ));
        Ok(violations.is_empty())
    }

    /// Minimises the first violation of a run. Returns `false`, because there is one.
    fn minimise(&self, plan: &Plan<()>) -> Result<bool, String> {
        self.sim.create_folder()?;
        let violations = product::search(plan).violations;
        let Some(Violation { invariant, .. }) = violations.first() else {
            return Err("no violation, so there is nothing to minimise. If it was found with --with or --mutant, add that option".to_owned());
        };
        let found = product::minimise(plan, invariant, MINIMISE_RUNS)
            .ok_or("the run did not fail again")?;
        // The report ends with how to replay the run in a test.
        let report = found.to_string();
        say(report.rsplit_once('\n').map_or(&report, |(report, _)| report));
        self.save_plan(&found.small.plan, "plan.toml")?;
        Ok(false)
    }
}

/// The results of several runs.
#[derive(Default)]
struct Totals {
    runs: u64,
    nanos: u128,
    pods: usize,
    calls: u64,
    longest_pause: Duration,
    violated: BTreeMap<String, Violated>,
    actions: BTreeMap<&'static str, u64>,
}

/// The runs that have violated one claim.
#[derive(Default)]
struct Violated {
    seeds: std::collections::BTreeSet<u64>,
    /// What happened in the first of them.
    message: String,
}

impl Totals {
    fn add(&mut self, seed: u64, survey: Survey) {
        self.runs += 1;
        self.nanos += u128::from(survey.report.nanos);
        self.pods += survey.run.pods;
        self.calls += survey.run.calls;
        self.longest_pause = self.longest_pause.max(survey.run.longest_pause);
        for Violation { invariant, message } in survey.violations {
            let violated = self.violated.entry(invariant).or_default();
            violated.seeds.insert(seed);
            if violated.seeds.first() == Some(&seed) {
                violated.message = message;
            }
        }
        for (action, count) in survey.actions {
            *self.actions.entry(action).or_default() += count;
        }
    }

    /// The lowest seed that fails, and a claim that it violates.
    fn first_failure(&self) -> Option<(u64, &str)> {
        let firsts = self
            .violated
            .iter()
            .filter_map(|(claim, it)| Some((*it.seeds.first()?, claim.as_str())));
        firsts.min()
    }

    fn summary(&self) -> String {
        let Self { runs, pods, calls, longest_pause, .. } = self;
        let hours = self.nanos as f64 / 3.6e12;
        let actions: Vec<String> =
            self.actions.iter().map(|(action, count)| format!("{action} ({count})")).collect();
        format!(
            "{runs} runs, {hours:.1} simulated hours, {pods} pods, {calls} checked calls; writes paused for up to \
             {longest_pause:.2?} without a fault\nactions: {}",
            actions.join(", ")
        )
    }
}
