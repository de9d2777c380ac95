//! The promises of quorate about locks, jobs, watches and failover, checked in services under faults. For each
//! promise there is a seeded bug that breaks it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate::{Config, Revision, Watched};
use quorate_core::choose_mutant;
use quorate_dist_state::running::{Link, State};
use quorate_sim::service::{Me, Outside, Simulation};
use quorate_sim::{Hunt, service};
use quorate_testnet::seeds;
use tokio::time::sleep;

use crate::support::scene::{correct_wall_clock, drift_max, wall_clock};

const SECOND: Duration = Duration::from_secs(1);

/// The work that needs a lock.
#[derive(Debug, Default)]
struct Work {
    /// The token of the newest holder.
    newest: u64,
    /// Whether an earlier holder worked after it.
    is_late: bool,
    has_worked: bool,
    runs: Runs,
}

/// The runs of a periodic job.
#[derive(Debug, Default)]
struct Runs {
    latest: Option<Attempt>,
    /// Whether a wall clock has been set wrong. The period is only promised between clocks that agree.
    has_wrong_clock: bool,
    /// Whether a run began less than a period after the one before it.
    is_early: bool,
    /// Whether a run was repeated although its holder had kept the lock.
    is_repeated: bool,
    has_new_run: bool,
}

/// One call of a periodic job's work. Times are in milliseconds, by the clock of its process.
#[derive(Debug, Clone, Copy)]
struct Attempt {
    /// When the first attempt of its run began, which also identifies the run.
    due: u64,
    number: u32,
    token: u64,
    called: u64,
    /// The most by which another process's clock can differ from this one's.
    drift: u64,
}

impl Runs {
    const fn add(&mut self, attempt: Attempt) {
        let Some(previous) = self.latest.replace(attempt) else {
            self.has_new_run = true;
            return;
        };
        let is_same_holder = attempt.token == previous.token;
        if attempt.due == previous.due {
            // This work never fails, so only a new holder has a reason to retry it.
            self.is_repeated |= is_same_holder;
            return;
        }
        self.has_new_run = true;
        let is_same_clock = is_same_holder && previous.number == 1;
        let drift = if is_same_clock { 0 } else { attempt.drift };
        // A due time is rounded up to an odd millisecond.
        let earliest = previous.due - 1 + PERIOD_MS - drift;
        self.is_early |= attempt.called < earliest && !self.has_wrong_clock;
    }
}

const PERIOD_MS: u64 = 5_000;

/// Works as long as the holder of the lock may.
async fn work(work: Outside<Work>, token: u64) {
    for _ in 0..30 {
        work.tell(move |work| {
            work.is_late |= token < work.newest;
            work.newest = work.newest.max(token);
            work.has_worked = true;
        });
        sleep(SECOND / 20).await;
    }
}

async fn locks(me: Me<Work>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let state = node.state().within(20 * SECOND);
    loop {
        if let Ok(lock) = state.lock("lock", SECOND).await {
            lock.run(|lock| work(me.outside(), lock.token().0)).await;
        }
        sleep(SECOND / 10).await;
    }
}

/// As [`locks`], through another node or the own one.
async fn remote_locks(me: Me<Work>) -> anyhow::Result<()> {
    let _node = me.node(Config::builder().enable_state().build()?).await?;
    let client = quorate_client::Client::connect(me.seeds()).await?.within(20 * SECOND);
    loop {
        if let Ok(lock) = client.lock("lock", SECOND).await {
            lock.run(|lock| work(me.outside(), lock.token().0)).await;
        }
        sleep(SECOND / 10).await;
    }
}

async fn jobs(me: Me<Work>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    periodic(&me, node.state()).await
}

async fn remote_jobs(me: Me<Work>) -> anyhow::Result<()> {
    let _node = me.node(Config::builder().enable_state().build()?).await?;
    periodic(&me, quorate_client::Client::connect(me.seeds()).await?).await
}

async fn periodic(me: &Me<Work>, state: State<impl Link>) -> anyhow::Result<()> {
    // A clock that the simulator will set wrong is wrong from the start.
    if wall_clock() != correct_wall_clock() {
        me.outside().tell(|work| work.runs.has_wrong_clock = true);
    }
    let job = state.job("job").takeover(SECOND).every(Duration::from_millis(PERIOD_MS));
    job.run(|lock| {
        let token = lock.token().0;
        let state = &state;
        async move {
            tokio::join!(biased; report_attempt(me, state, token), work(me.outside(), token));
        }
    })
    .await?;
    Ok(())
}

/// Reports the attempt that has just begun. Only the job's status says which run it belongs to.
async fn report_attempt(me: &Me<Work>, state: &State<impl Link>, token: u64) {
    let called = wall_clock();
    let drift = drift_max();
    let status = loop {
        match state.jobs().get("job").await {
            Ok(status) => break status,
            Err(_) => sleep(SECOND / 10).await,
        }
    };
    // Only a holder that has outlived its lock finds no open run.
    let Some(run) = status.run else { return };
    let attempt = Attempt { due: run.due_ms, number: run.attempt, token, called, drift };
    me.outside().tell(move |work| work.runs.add(attempt));
}

async fn failover(me: Me<Work>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_failover().build()?).await?;
    node.failover().run(|primary| work(me.outside(), primary.token().0)).await?;
    Ok(())
}

fn holders<R>(run: impl Fn(Me<Work>) -> R + Send + 'static) -> Simulation<Work>
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    service(3, Work::default, run)
        .always("a holder works only before the next one", |work| !work.is_late)
        .after_faults(|work| work.has_worked = false)
        .finally("somebody works again", |work| work.has_worked)
        .minimise_runs(minimise_runs())
}

fn one_holder<R>(run: impl Fn(Me<Work>) -> R + Send + 'static, seeds: Range<u64>) -> Hunt<()>
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    holders(run).seeds(seeds)
}

fn once_in_each_period<R>(
    run: impl Fn(Me<Work>) -> R + Send + 'static,
    seeds: Range<u64>,
) -> Hunt<()>
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    holders(run)
        .always("a job waits for its period", |work| !work.runs.is_early)
        .always("only a new holder repeats a run", |work| !work.runs.is_repeated)
        .after_faults(|work| work.runs.has_new_run = false)
        .finally("a new run begins", |work| work.runs.has_new_run)
        .seeds(seeds)
}

/// What the watches of all processes have reported, and what they should have.
#[derive(Debug, Default)]
struct Watches {
    /// The first broken promise.
    broken: Option<String>,
    /// The newest known revision when the faults ended.
    newest_in_faults: u64,
    /// How many writes of each process have been acknowledged since then.
    acknowledged: BTreeMap<usize, u32>,
    /// The revision up to which each process's current watch has reported changes or gaps.
    positions: BTreeMap<usize, u64>,
    /// Every change that was acknowledged to its writer or reported by a watch, by its revision.
    changes: BTreeMap<u64, Change>,
    /// The revisions that a watch has passed without a report, and the process of that watch.
    passed: BTreeMap<u64, usize>,
}

#[derive(Debug, PartialEq, Eq)]
struct Change {
    key: String,
    number: u32,
}

impl Watches {
    /// Notes that `change` has happened at `revision`.
    fn learn(&mut self, revision: u64, change: Change) {
        if self.changes.get(&revision).is_some_and(|known| *known != change) {
            self.fail(format!("revision {revision} is reported as two different changes"));
        }
        self.changes.insert(revision, change);
        self.check(revision);
    }

    /// Notes that the watch of `process` has reported a change or a gap for `first..=last`.
    fn report(&mut self, process: usize, first: u64, last: u64) {
        let position = self.positions.insert(process, last).unwrap_or(0);
        if first <= position {
            self.fail(format!("n{process} got revision {first} after {position}"));
        }
        for revision in position + 1..first {
            self.passed.insert(revision, process);
            self.check(revision);
        }
    }

    /// A watch may pass a revision in silence only if that has changed none of its keys.
    fn check(&mut self, revision: u64) {
        if let Some(process) = self.passed.get(&revision)
            && self.changes.contains_key(&revision)
        {
            self.fail(format!("n{process} missed revision {revision} without a gap"));
        }
    }

    fn fail(&mut self, why: String) {
        self.broken.get_or_insert(why);
    }

    fn end_faults(&mut self) {
        self.newest_in_faults = self.changes.keys().last().copied().unwrap_or(0);
        self.acknowledged.clear();
    }

    /// Whether a majority of the processes can write again, and all of their watches have moved on.
    fn have_caught_up(&self) -> bool {
        // A process that stays partitioned may still get the one response that was on its way.
        let writers = self.acknowledged.iter().filter(|(_, writes)| **writes > 1);
        let positions: Vec<u64> =
            writers.map(|(process, _)| self.positions.get(process).copied().unwrap_or(0)).collect();
        positions.len() >= 2 && positions.iter().all(|position| *position > self.newest_in_faults)
    }
}

/// Keeps writing the key of this process. The values are large, so that the nodes take snapshots.
async fn write(me: Me<Watches>, state: State<impl Link>) {
    let process = me.index();
    let key = format!("watched/{process}");
    for number in 0..u32::MAX {
        // An error is an unknown outcome. If the write has happened, other watches report it.
        if let Ok(written) = state.set(key.clone(), format!("{number:0>1000}")).await {
            let revision = written.mod_revision.expect("the write was applied");
            let change = Change { key: key.clone(), number };
            me.outside().tell(move |watches| {
                watches.learn(revision.0, change);
                *watches.acknowledged.entry(process).or_default() += 1;
            });
        }
        sleep(SECOND / 5).await;
    }
}

/// Writes one key, and watches the keys of all processes from the very first revision.
async fn watch(me: &Me<Watches>, state: State<impl Link>) -> anyhow::Result<()> {
    let process = me.index();
    me.outside().tell(move |watches| _ = watches.positions.remove(&process));
    tokio::spawn(write(me.clone(), state.clone()));
    let mut changes = state.changes("watched/", Revision::ZERO);
    while let Some(next) = changes.next().await {
        match next {
            Ok(Watched::Changed(change)) => {
                let revision = change.revision.0;
                let value = change.value.expect("no key is deleted");
                let change = Change {
                    key: String::from_utf8_lossy(&change.key).into_owned(),
                    number: String::from_utf8_lossy(&value).parse().expect("a number"),
                };
                me.outside().tell(move |watches| {
                    watches.report(process, revision, revision);
                    watches.learn(revision, change);
                });
            }
            Ok(Watched::Gap { from, to }) => {
                me.outside().tell(move |watches| watches.report(process, from.0 + 1, to.0));
            }
            Ok(other) => panic!("this test does not know {other:?}"),
            // The stream continues after an outage.
            Err(_) => {}
        }
    }
    Ok(())
}

fn watches(is_remote: bool, seeds: Range<u64>) -> Hunt<()> {
    let process = move |me: Me<Watches>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        match is_remote {
            true => watch(&me, quorate_client::Client::connect(me.seeds()).await?).await,
            false => watch(&me, node.state()).await,
        }
    };
    service(3, Watches::default, process)
        .always("each change is reported once and in order, or lies in a gap", |watches| {
            watches.broken.is_none()
        })
        .after_faults(Watches::end_faults)
        .finally("the watches catch up", Watches::have_caught_up)
        .minimise_runs(minimise_runs())
        .seeds(seeds)
}

/// A seeded bug only has to be found. A real one is worth a small plan.
fn minimise_runs() -> u64 {
    if quorate_core::chosen_mutant().is_some() { 0 } else { 1_000 }
}

/// The promise holds, and the seeded bugs break it.
fn check(hunt: impl Fn(Range<u64>) -> Hunt<()>, bugs: &[&str]) {
    let held = hunt(seeds(40));
    println!("{held}");
    assert!(held.found.is_none(), "{held}");
    for bug in bugs {
        choose_mutant(Some(bug));
        let found = hunt(0..1_000);
        choose_mutant(None);
        println!("{bug}: {found}");
        assert!(found.found.is_some(), "{bug} is not found");
    }
}

#[test]
fn one_holder_of_a_lock_works_at_a_time() {
    check(|seeds| one_holder(locks, seeds), &["guard-outlives-lock", "work-outlives-lock"]);
}

#[test]
fn one_remote_holder_of_a_lock_works_at_a_time() {
    check(|seeds| one_holder(remote_locks, seeds), &["work-outlives-lock"]);
}

#[test]
fn one_process_runs_a_job_once_in_each_period() {
    check(|seeds| once_in_each_period(jobs, seeds), &["job-outlives-lock", "job-not-recorded"]);
}

#[test]
fn one_client_runs_a_job_once_in_each_period() {
    check(|seeds| once_in_each_period(remote_jobs, seeds), &[]);
}

#[test]
fn there_is_one_primary_at_a_time() {
    check(|seeds| one_holder(failover, seeds), &["program-outlives-role"]);
}

#[test]
fn a_watch_reports_each_change_or_a_gap() {
    check(|seeds| watches(false, seeds), &["watch-without-gap"]);
}

#[test]
fn a_remote_watch_reports_each_change_or_a_gap() {
    check(|seeds| watches(true, seeds), &[]);
}
