//! The operator's console: a remote client that commands the jobs, reads their status, and writes transactions.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use quorate::State;
use quorate::errors::RunnerError;
use quorate::jobs::JobState;
use quorate::status::ClusterId;
use quorate_sim::service::Me;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::requests::{judge_failure, with_cause};
use super::tenants::come_and_go;
use super::{ACCOUNTS, INSTANCES, connect, rng};
use crate::product::Outside;
use crate::product::options::{COMMANDS, IMPORTS, JOBS, REGISTRATION, TENANTS};
use crate::product::world::data::{TWINS, slot};
use crate::product::world::job_status::Before;
use crate::product::world::work::Name;
use crate::product::world::{Action, Shared, World, millis, seconds};

/// Its runner ends when its cluster has been replaced, and the simulator then starts it again.
pub(crate) async fn run_console(me: Me<Outside>, world: Shared) -> Result<(), RunnerError> {
    world.lock().pods.count_start();
    let (state, cluster) = connect(&me, &world).await;
    let console = Console { world, state: state.clone(), cluster };
    let all = async move {
        tokio::select! {
            biased;
            () = quorate::parts::LockService::stopping(&console.state) => Ok::<_, Infallible>(()),
            never = console.write_transactions() => match never {},
            never = console.read_status() => match never {},
            never = console.command_jobs() => match never {},
            never = come_and_go(&console.state, cluster, &console.world), if console.world.has(TENANTS) => match never {},
        }
    };
    state.runner().task("console", all).run_until(me.terminated()).await
}

struct Console {
    world: Shared,
    state: State,
    cluster: ClusterId,
}

impl Console {
    async fn write_transactions(&self) -> Infallible {
        let state = self.state.with_retries();
        loop {
            let began = self.world.now();
            let number = self.world.lock().data.next_number();
            let mut transaction = state.transaction();
            for account in [TWINS[0], TWINS[1], &slot(number)] {
                transaction = transaction.set(format!("{ACCOUNTS}{account}"), number.to_string());
            }
            match transaction.commit().await {
                Ok(_) => {
                    let World { data, conditions, findings, .. } = &mut *self.world.lock();
                    data.committed(self.cluster, number, began, conditions, findings);
                }
                Err(error) => judge_failure(
                    &self.world,
                    self.cluster,
                    began,
                    format_args!("a transaction: {error}"),
                ),
            }
            sleep(rng().duration(millis(100), millis(700))).await;
        }
    }

    async fn read_status(&self) -> Infallible {
        loop {
            if self.world.has(JOBS) {
                self.check_jobs().await;
            }
            let began = self.world.now();
            let instances = self.state.collection::<usize>(INSTANCES);
            let listed = if self.world.has(REGISTRATION) {
                instances.list().await
            } else {
                Ok(Default::default())
            };
            if let Ok(listed) = listed {
                let names: BTreeSet<String> = listed.into_keys().collect();
                self.world.lock().data.registered = Some((began, self.cluster, names.clone()));
                self.delete_registration_at_times(&names).await;
            }
            sleep(seconds(1)).await;
        }
    }

    /// Its process must register again.
    async fn delete_registration_at_times(&self, names: &BTreeSet<String>) {
        let is_resting = self.world.lock().conditions.is_resting();
        if self.world.has(COMMANDS)
            && !is_resting
            && rng().chance(100_000)
            && let Some(name) = names.first()
            && self.state.collection::<usize>(INSTANCES).delete(name).await.is_ok()
        {
            self.world.count(Action::DeleteRegistration);
        }
    }

    async fn check_jobs(&self) {
        let now = self.world.now();
        let before = Name::JOBS
            .map(|name| (name, Before::new(self.cluster, name, &self.world.lock().works, now)));
        let Ok(jobs) = self.state.jobs().list().await else { return };
        let World { job_status, works, conditions, findings, .. } = &mut *self.world.lock();
        for (name, before) in before {
            if let Some(status) = jobs.iter().find(|status| status.name == name.as_str()) {
                job_status.saw(before, status, works, conditions, findings);
            }
        }
    }

    async fn command_jobs(&self) -> Infallible {
        loop {
            // Without a long pause, the next command would hide that one was ignored.
            let pause = if rng().chance(250_000) {
                seconds(12)
            } else {
                rng().duration(Duration::ZERO, millis(1_500))
            };
            let is_resting = self.world.lock().conditions.is_resting();
            sleep(if is_resting { seconds(1) } else { pause }).await;
            let has_jobs = self.world.has(JOBS);
            if is_resting && has_jobs {
                self.repair_jobs().await;
            } else if has_jobs && self.world.has(COMMANDS) {
                tokio::join!(biased; self.command_at_random(), self.crowd_out_command());
            }
            self.import_at_times().await;
        }
    }

    async fn command_at_random(&self) {
        match rng().below(11) {
            0 => self.command(Action::Pause, Name::Feed).await,
            1 => {
                self.command(Action::RunNow, Name::Feed).await;
                self.command(Action::Pause, Name::Feed).await;
                self.command(Action::RunNow, Name::Feed).await;
            }
            2 | 3 => self.command(Action::Resume, Name::Feed).await,
            4 => self.command(Action::RunNow, Name::Feed).await,
            5 => self.command(Action::Cancel, Name::Feed).await,
            6 => self.command(Action::Pause, Name::Sweep).await,
            7 => self.command(Action::Resume, Name::Sweep).await,
            8 => self.command(Action::Cancel, Name::Sweep).await,
            _ => {
                self.request_report().await;
                // The second request arrives while the first run is under way.
                if rng().chance(700_000) {
                    sleep(millis(300)).await;
                    self.request_report().await;
                }
            }
        }
    }

    async fn request_report(&self) {
        let data = self.world.lock().data.next_number();
        let status = self.state.jobs().get(Name::Report.as_str()).await;
        // With an open run, the request may only be for its retry.
        let is_idle = status.is_ok_and(|status| status.run.is_none());
        if self.try_command(Action::RunNow, Name::Report).await && is_idle {
            self.world.lock().works.requested_while_idle(self.cluster, Name::Report, data);
        }
    }

    /// Does what the health summary advises for a job that has given up, and doesn't wait out a long backoff.
    async fn repair_jobs(&self) {
        for name in [Name::Feed, Name::Sweep, Name::Report] {
            let Ok(status) = self.state.jobs().get(name.as_str()).await else { continue };
            // A request that is pending must be obeyed without another one.
            let has_given_up = status.state == JobState::GaveUp && !status.is_run_requested;
            let is_stuck = has_given_up || status.state == JobState::Retrying;
            if status.is_paused {
                self.command(Action::Resume, name).await;
            } else if is_stuck && name != Name::Sweep {
                self.command(Action::RunNow, name).await;
            }
        }
    }

    async fn command(&self, command: Action, name: Name) {
        self.try_command(command, name).await;
    }

    /// Returns whether the command has returned `Ok`.
    async fn try_command(&self, command: Action, name: Name) -> bool {
        let ends_pause = match command {
            Action::RunNow => !self.is_known_as_continuous(name).await,
            _ => matches!(command, Action::Resume),
        };
        let (alive, data) = {
            let mut world = self.world.lock();
            if name == Name::Feed {
                let now = world.conditions.now();
                world.job_status.begin_command(now);
            }
            if ends_pause {
                world.works.may_resume(self.cluster, name);
            }
            (world.works.alive(self.cluster, name), world.data.next_number())
        };
        let jobs = self.state.jobs();
        let job = name.as_str();
        let result = match command {
            Action::Pause => jobs.pause(job).await,
            Action::Resume => jobs.resume(job).await,
            Action::RunNow => jobs.run_now(job).await,
            _ => jobs.cancel(job).await,
        };
        tracing::info!("{} {job} returns {result:?}", command.name());
        if result.is_err() {
            return false;
        }
        self.world.count(command);
        let works = &mut self.world.lock().works;
        match (command, alive) {
            (Action::Pause, _) => works.paused(self.cluster, name),
            (Action::Cancel, Some(attempt)) => works.cancelled(attempt),
            (Action::RunNow, Some(attempt)) if name == Name::Report => {
                works.requested(attempt, data);
            }
            _ => {}
        }
        true
    }

    /// A job's kind is unknown until it has had a holder.
    async fn is_known_as_continuous(&self, name: Name) -> bool {
        name == Name::Feed
            && self.state.jobs().get(name.as_str()).await.is_ok_and(|job| job.schedule.is_some())
    }

    /// Keeps transactions in flight, each of which pushes a command out of a node's small buffer of changes.
    async fn crowd_out_command(&self) {
        if !self.world.has(IMPORTS) {
            return;
        }
        let write = async || {
            for _ in 0..5 {
                let mut transaction = self.state.transaction();
                for number in 0..10 {
                    transaction = transaction.set(format!("crowd/{number}"), "");
                }
                // The other transactions show whether requests fail.
                let _ = transaction.commit().await;
            }
        };
        tokio::join!(biased; write(), write(), write());
    }

    async fn import_at_times(&self) {
        let is_resting = self.world.lock().conditions.is_resting();
        if self.world.has(IMPORTS) && !is_resting && rng().chance(400_000) {
            self.import().await;
        }
    }

    /// Makes more writes at once than the small limits have sessions, or room in a node's buffer of changes.
    async fn import(&self) {
        self.world.count(Action::Import);
        let began = self.world.now();
        let items = self.state.within(seconds(20)).collection::<u64>("import/");
        let mut writes = JoinSet::new();
        for number in 0..80 {
            let items = items.clone();
            writes.spawn(async move { items.set(&number.to_string(), &number).await });
        }
        if let Some(error) = writes.join_all().await.into_iter().find_map(Result::err) {
            judge_failure(
                &self.world,
                self.cluster,
                began,
                format_args!("an import: {}", with_cause(&error)),
            );
        }
    }
}
