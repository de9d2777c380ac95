//! The server of the service. Its requests update a counter, take a contended lock, and write multi-master data.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use quorate::errors::LockError;
use quorate::merged::{ConsistencyLevel, Merged, WriteError};
use quorate::status::ClusterId;
use quorate::{Error, ErrorKind, Runner, Shutdown};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::attempt::Running;
use super::{Service, rng};
use crate::product::options::{LOCKS, SMALL_SESSIONS};
use crate::product::world::data::Totals;
use crate::product::world::trap::Moment;
use crate::product::world::work::Name;
use crate::product::world::{Action, Invariant, Shared, World, millis, seconds};

pub(super) fn add_server(runner: Runner, service: &Service, merged: Option<Merged>) -> Runner {
    let server = Server { service: service.clone(), merged, own_updates: None };
    runner.server("requests", |stop| server.serve(stop))
}

/// The counter as the old release knows it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter {
    total: u64,
    /// The updates of each process.
    by_process: BTreeMap<usize, u64>,
}

/// The counter as the new release knows it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct NewCounter {
    total: u64,
    by_process: BTreeMap<usize, u64>,
    #[serde(default)]
    audited: u64,
}

struct Server {
    service: Service,
    merged: Option<Merged>,
    /// The lowest and the highest number of updates that the counter may have from this process.
    own_updates: Option<(u64, u64)>,
}

impl Server {
    /// Gets requests from when the pod is first ready, and answers the last one after it is told to stop.
    async fn serve(mut self, stop: Shutdown) -> Result<(), Infallible> {
        let mut stop = pin!(stop);
        let mut was_ready = false;
        while timeout(self.pause(), &mut stop).await.is_err() {
            was_ready |= self.service.process.is_ready();
            if !was_ready {
                continue;
            }
            match rng().below(4) {
                0 | 1 if self.service.world().has(LOCKS) => self.check_out().await,
                2 if self.merged.is_some() => self.add_visit().await,
                _ => self.count().await,
            }
        }
        Ok(())
    }

    /// The time until the next request. There are more of them when they matter most: during a drain, and during faults.
    fn pause(&self) -> Duration {
        let World { pods, conditions, .. } = &*self.service.world().lock();
        let most = if pods[self.service.process.pod].is_stopping() {
            millis(40)
        } else if conditions.has_faulted_since(conditions.now()) {
            millis(300)
        } else {
            millis(1_500)
        };
        rng().duration(Duration::ZERO, most)
    }

    async fn check_out(&self) {
        let Service { state, .. } = &self.service;
        let began = self.service.world().now();
        let work = async |lock: std::sync::Arc<quorate::Lock>| {
            Running::begin(&self.service, Name::Checkout, &lock).work_briefly().await;
        };
        match state.lock("cart", seconds(3)).await {
            Ok(lock) => {
                if lock.run(work).await.is_none() {
                    self.fail(began, "the lock `cart` was lost");
                }
            }
            Err(error)
                if matches!(
                    error.lock_error(),
                    Some(LockError::Held { .. } | LockError::TimedOut)
                ) && self.service.world().lock().conditions.may_have_dead_waiters(began) => {}
            Err(error) => self.fail(began, format_args!("the lock `cart`: {error}")),
        }
    }

    async fn count(&mut self) {
        let service = &self.service;
        let began = service.world().now();
        let cluster = service.cluster();
        let floor = service.world().lock().data.totals(cluster);
        let number = service.process.number;
        let counter = match self.update(number).await {
            Ok(counter) => counter,
            Err(error) => {
                if let Some((_, most)) = &mut self.own_updates {
                    *most += u64::from(error.kind() == ErrorKind::Unknown);
                }
                return self.fail(began, format_args!("an update: {}", with_cause(&error)));
            }
        };
        let World { data, conditions, findings, .. } = &mut *service.world().lock();
        // The old release doesn't see the new field.
        let audited = if service.process.template.has_new_field {
            counter.audited - 1
        } else {
            floor.audited
        };
        let seen = Totals { all: counter.total - 1, audited };
        data.saw_totals(cluster, floor, seen, findings);
        let after = Totals { all: counter.total, audited: counter.audited.max(audited) };
        data.saw_totals(cluster, floor, after, findings);
        data.counted(cluster, counter.total, conditions, findings);

        let own = counter.by_process[&number];
        if let Some((least, most)) = self.own_updates.replace((own, own))
            && !(least..=most).contains(&(own - 1))
        {
            let detail = format_args!(
                "{} finds {} of its updates, not {least} to {most}",
                service.process.name,
                own - 1
            );
            findings.violate(
                Invariant::NothingLost,
                "an update takes effect as it was reported",
                detail,
            );
        }
    }

    async fn update(&self, number: usize) -> Result<NewCounter, Error> {
        let Service { state, process, .. } = &self.service;
        let began = Instant::now();
        let about_to_write = || {
            // The write takes about as long as the read before it.
            let halfway = began.elapsed() / 2;
            let process = process.clone();
            tokio::spawn(async move {
                sleep(halfway).await;
                process.world.lock().strike_at(Moment::Update, process.pod);
            });
        };
        if process.template.has_new_field {
            let add = |counter: &mut NewCounter| {
                about_to_write();
                counter.total += 1;
                counter.audited += 1;
                *counter.by_process.entry(number).or_default() += 1;
            };
            return state.collection("").update_or_default("counter", add).await;
        }
        let add = |counter: &mut Counter| {
            about_to_write();
            counter.total += 1;
            *counter.by_process.entry(number).or_default() += 1;
        };
        let Counter { total, by_process } =
            state.collection("").update_or_default("counter", add).await?;
        Ok(NewCounter { total, by_process, audited: 0 })
    }

    fn fail(&self, began: Duration, error: impl Display) {
        judge_failure(self.service.world(), self.service.cluster(), began, error);
    }

    async fn add_visit(&self) {
        let world = self.service.world();
        let Some(merged) = &self.merged else { return };
        if world.lock().conditions.is_resting() {
            return;
        }
        world.lock().data.merged_max += 1;
        let added = merged.at_level(ConsistencyLevel::Quorum).add(VISITS, 1).await;
        match added {
            Ok(()) => {
                world.count(Action::MultiMasterWrite);
                world.lock().data.merged_min += 1;
            }
            Err(WriteError::Unavailable { .. } | WriteError::Empty | WriteError::Removed) => {
                world.lock().data.merged_max -= 1;
            }
            Err(_) => {}
        }
    }
}

/// A request that `began` at this time has failed.
pub(super) fn judge_failure(
    world: &Shared,
    cluster: ClusterId,
    began: Duration,
    error: impl Display,
) {
    let error = error.to_string();
    let World { pods, clusters, conditions, findings, .. } = &mut *world.lock();
    if error.contains("sessions") {
        // Each process has a pool of 4 and one for its registration, which outlive it by a minute.
        if conditions.has(SMALL_SESSIONS) && pods.processes_within(seconds(90)) * 5 > 64 {
            return conditions.disturb();
        }
        findings.violate(Invariant::Rest, "no process uses up the sessions", error);
    } else if conditions.is_quiet_since(began) && clusters.current() == Some(cluster) {
        findings.violate(Invariant::FreeStops, "no request fails", error);
    }
}

pub(super) fn with_cause(error: &Error) -> String {
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// The multi-master counter.
pub(crate) const VISITS: &str = "visits";
