//! The promises of quorate about locks, jobs, watches and failover, checked in services under faults. For each
//! promise there is a seeded bug that breaks it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{Config, Watched};
use quorate_core::choose_mutant;
use quorate_dist_state::running::{Link, State};
use quorate_sim::service::{Me, Outside};
use quorate_sim::{Hunt, service};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// The work that needs a lock.
#[derive(Debug, Default)]
struct Work {
    /// The token of the newest holder.
    newest: u64,
    /// Whether an earlier holder worked after it.
    is_late: bool,
    /// How often a run of a job began too early after the last one, and when the last one began.
    early: u32,
    began: u64,
    has_worked: bool,
}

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
    let job = state.job("job").takeover(SECOND).every(5 * SECOND);
    job.run(|lock| {
        let now = quorate_core::since_1970().as_millis() as u64;
        me.outside().tell(move |work| {
            work.early += u32::from(now < work.began + 3_000);
            work.began = now;
        });
        work(me.outside(), lock.token().0)
    })
    .await?;
    Ok(())
}

async fn failover(me: Me<Work>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_failover().build()?).await?;
    node.failover().run(|primary| work(me.outside(), primary.token().0)).await?;
    Ok(())
}

fn one_holder<R>(run: impl Fn(Me<Work>) -> R + Send + 'static, seeds: u64) -> Hunt<()>
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    service(3, Work::default, run)
        .always("a holder works only before the next one", |work| !work.is_late)
        // After a crash a run may be repeated.
        .always("a job waits for its period", |work| work.early < 10)
        .after_faults(|work| work.has_worked = false)
        .finally("somebody works again", |work| work.has_worked)
        .minimise_runs(minimise_runs())
        .seeds(0..seeds)
}

/// The keys that each process knows from its watch.
type Mirrors = BTreeMap<usize, BTreeMap<String, String>>;

/// Writes its own key 100 times, and mirrors the keys of all.
async fn mirror(me: &Me<Mirrors>, state: State<impl Link>) -> anyhow::Result<()> {
    let (state, index) = (state.within(60 * SECOND), me.index());
    let writer = state.clone();
    tokio::spawn(async move {
        for number in 0..100 {
            // An error is an unknown outcome.
            let _ = writer.set(format!("mirrored/{index}"), format!("{number:0>1000}")).await;
        }
    });
    let mut known = BTreeMap::new();
    let mut watch = state.changes("mirrored/", quorate::Revision::ZERO);
    while let Some(change) = watch.next().await {
        let Ok(change) = change else { continue };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_start_matches('0').to_owned();
        if let Watched::Changed(change) = change {
            known.insert(text(&change.key), text(&change.value.unwrap_or_default()));
        } else {
            let listing = state.list("mirrored/").await?;
            known =
                listing.items.iter().map(|(key, item)| (text(key), text(&item.value))).collect();
        }
        let known = known.clone();
        me.outside().tell(move |mirrors| _ = mirrors.insert(index, known));
    }
    Ok(())
}

fn mirrors(is_remote: bool, seeds: u64) -> Hunt<()> {
    let process = move |me: Me<Mirrors>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        match is_remote {
            true => mirror(&me, quorate_client::Client::connect(me.seeds()).await?).await,
            false => mirror(&me, node.state()).await,
        }
    };
    service(3, Mirrors::new, process)
        .finally("two processes know the same", |mirrors| {
            let mut all = mirrors.values().filter(|known| known.len() > 1);
            let (a, b, c) = (all.next(), all.next(), all.next());
            a.is_some() && (a == b || a == c) || b.is_some() && b == c
        })
        .minimise_runs(minimise_runs())
        .seeds(0..seeds)
}

/// A seeded bug only has to be found. A real one is worth a small plan.
fn minimise_runs() -> u64 {
    if quorate_core::chosen_mutant().is_some() { 0 } else { 1_000 }
}

/// The promise holds, and the seeded bugs break it.
fn check(hunt: impl Fn(u64) -> Hunt<()>, bugs: &[&str]) {
    let seeds = std::env::var("SEEDS").map_or(40, |seeds| seeds.parse().expect("a number"));
    let held = hunt(seeds);
    println!("{held}");
    assert!(held.found.is_none(), "{held}");
    for bug in bugs {
        choose_mutant(Some(bug));
        let found = hunt(1_000);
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
    check(|seeds| one_holder(jobs, seeds), &["job-outlives-lock", "job-not-recorded"]);
}

#[test]
fn one_client_runs_a_job_once_in_each_period() {
    check(|seeds| one_holder(remote_jobs, seeds), &[]);
}

#[test]
fn there_is_one_primary_at_a_time() {
    check(|seeds| one_holder(failover, seeds), &["program-outlives-role"]);
}

#[test]
fn a_watch_reports_each_change_or_a_gap() {
    check(|seeds| mirrors(false, seeds), &["watch-without-gap"]);
}

#[test]
fn a_remote_watch_reports_each_change_or_a_gap() {
    check(|seeds| mirrors(true, seeds), &[]);
}
