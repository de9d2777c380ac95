//! The jobs and the primary of the service.

use std::convert::Infallible;
use std::sync::Arc;

use quorate::jobs::{Run, RunError};
use quorate::{Failover, Job, Lock, Runner, State};
use tokio::time::sleep;

use super::attempt::Running;
use super::{Service, rng};
use crate::product::options::{BROKEN_MACHINE, CLIENT, COMMANDS, SMALL_WAITS};
use crate::product::world::job_status::ON_PURPOSE;
use crate::product::world::pods::PodId;
use crate::product::world::work::{Name, PERIODS};
use crate::product::world::{Action, Invariant, World, seconds};

/// The writes of work that is not meant to end.
const ENDLESS: u32 = u32::MAX;

pub(super) fn add_jobs(runner: Runner, service: &Service) -> Runner {
    let has_new_schedules = service.process.template.has_new_schedules;
    let feed = job(service, Name::Feed).attempts(2).try_run(endless(service, Name::Feed));
    let sweep = job(service, Name::Sweep)
        .every(PERIODS[usize::from(has_new_schedules)])
        .attempts(1)
        .try_run({
            let service = service.clone();
            move |lock| sweep(service.clone(), lock)
        });
    let report = job(service, Name::Report).cron("*/20 * * * * *", "UTC").try_run({
        let service = service.clone();
        move |run| report(service.clone(), run)
    });
    let runner = runner.task("feed", feed).task("sweep", sweep).task("report", report);

    let export = job(service, Name::Export);
    if !has_new_schedules {
        return runner.task("export", export.try_run(idle(service)));
    }
    let world = service.world().clone();
    let yearly = export.cron("0 3 1 7 *", "UTC").try_run(move |_| {
        world.violate(
            Invariant::NothingLost,
            "a job runs only when it is due",
            "the yearly export runs",
        );
        std::future::pending()
    });
    runner.task("export", yearly)
}

pub(super) fn add_primary(runner: Runner, service: &Service, failover: Failover) -> Runner {
    let primary = failover.try_run(endless(service, Name::Primary));
    if service.world().has(COMMANDS) {
        tokio::spawn(switch_over_at_times(service.clone(), failover));
    }
    runner.task("primary", primary)
}

fn job(service: &Service, name: Name) -> Job<State> {
    let job = service.state.job(name.as_str()).on(service.process.name.as_str());
    job.takeover(seconds(4)).finish_within(seconds(1))
}

type Work = quorate_core::BoxFuture<'static, Result<(), RunError>>;

fn endless(service: &Service, name: Name) -> impl FnMut(Arc<Lock>) -> Work + use<> {
    let service = service.clone();
    move |lock| {
        let running = Running::begin(&service, name, &lock);
        Box::pin(async move {
            running.work(lock, ENDLESS).await?;
            running.finish();
            Ok(())
        })
    }
}

/// Continuous work that only waits until it is dropped.
fn idle(service: &Service) -> impl FnMut(Arc<Lock>) -> Work + use<> {
    let service = service.clone();
    move |lock| {
        let running = Running::begin(&service, Name::Export, &lock);
        Box::pin(async move {
            let _running = running;
            std::future::pending().await
        })
    }
}

async fn sweep(service: Service, lock: Arc<Lock>) -> Result<(), RunError> {
    let running = Running::begin(&service, Name::Sweep, &lock);
    check_machine(&service, &running)?;
    running.work(lock, 4).await?;
    running.finish();
    Ok(())
}

/// Fails on the broken pod, which is the oldest one of the service.
fn check_machine(service: &Service, running: &Running) -> Result<(), RunError> {
    let World { pods, works, conditions, findings, .. } = &mut *service.world().lock();
    let now = conditions.now();
    let peers = pods.running(service.process.kind);
    let me = service.process.pod;
    let is_broken = conditions.has(BROKEN_MACHINE) && peers.first() == Some(&me);
    let is_alternative = |pod: &PodId| *pod != me && pods[*pod].is_ready(now);
    // A client with too many waits polls once a second, which is too slow for its head start.
    let is_polling = conditions.has(CLIENT) && conditions.has(SMALL_WAITS);
    let could_move =
        peers.iter().any(is_alternative) && conditions.is_quiet_since(now) && !is_polling;
    let failures = works.placed(running.attempt(), (is_broken && could_move).then_some(me));
    if failures >= 3 {
        let detail =
            format_args!("sweep has failed {failures} times in a row on {}", service.process.name);
        findings.violate(Invariant::Rest, "a job leaves a broken machine", detail);
    }
    if !is_broken {
        return Ok(());
    }
    findings.count(Action::WorkMeetsBrokenMachine.name());
    Err(format!("this machine is broken {ON_PURPOSE}").into())
}

/// Reads the number of the last transaction in one step, and reports on it in another.
async fn report(service: Service, run: Run<State>) -> Result<(), RunError> {
    let world = service.world();
    let running = Running::begin(&service, Name::Report, &run);
    let attempt = running.attempt();
    let read = || async {
        let World { works, data, findings, .. } = &mut *world.lock();
        works.begin_step(attempt, &run.key("read"), findings);
        works.read(attempt, data.last_number());
        Ok::<_, Infallible>(data.last_number())
    };
    run.step("read", read).await?;
    world.lock().works.finish_step(attempt, run.key("read"));
    run.step("send", || running.work(&*run, 10)).await?;
    running.finish();
    Ok(())
}

async fn switch_over_at_times(service: Service, failover: Failover) {
    let world = service.world();
    loop {
        sleep(rng().duration(seconds(2), seconds(60))).await;
        if world.lock().conditions.is_resting() {
            return;
        }
        let moved = failover.switch_over(None).await;
        tracing::info!("switch_over returns {:?}", moved.as_ref().map(|change| &change.to));
        if let Ok(change) = moved {
            world.count(Action::SwitchOver);
            let cluster = service.cluster();
            world.lock().works.switched(cluster, change.epoch.0);
        }
    }
}
