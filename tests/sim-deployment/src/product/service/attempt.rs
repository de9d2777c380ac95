//! The work of jobs and of the primary: a loop of fenced writes, which may misbehave.

use std::future::{pending, poll_fn};
use std::ops::Deref;
use std::task::Poll;

use quorate::jobs::RunError;
use quorate::{Lock, State};
use tokio::time::sleep;

use super::{Service, rng};
use crate::product::options::MISBEHAVIOUR;
use crate::product::world::job_status::{ON_PURPOSE, TOLD_TO_END};
use crate::product::world::pods::PodId;
use crate::product::world::trap::Moment;
use crate::product::world::work::{Attempt, Name};
use crate::product::world::{Action, Shared, World, millis};

/// An attempt whose future is running. The world learns when it is dropped.
pub(super) struct Running {
    writer: Writer,
}

/// How an attempt behaves.
struct Conduct {
    writes: u32,
    result: Action,
    spawns_helper: bool,
    /// What it does about its lock.
    reaction: Action,
}

impl Conduct {
    /// `writes` is how many the work has to make.
    fn draw(world: &Shared, name: Name, writes: u32) -> Self {
        let good = Self {
            writes,
            result: Action::WorkSucceeds,
            spawns_helper: false,
            reaction: Action::WorkReturnsAtEnd,
        };
        if !world.has(MISBEHAVIOUR) || world.lock().conditions.is_resting() {
            return good;
        }
        let mut rng = rng();
        // A step only borrows the guard of its run.
        let worst =
            if name == Name::Report { Action::WorkIgnoresEnd } else { Action::WorkDropsGuard };
        let reactions = [good.reaction, good.reaction, Action::WorkIgnoresEnd, worst];
        let reaction = reactions[rng.index(reactions.len())];
        let spawns_helper = rng.chance(500_000);
        let early = writes.min(rng.below(8) as u32);
        let (writes, result) = match rng.below(8) {
            0..=2 => (early, Action::WorkFails),
            3 => (early, Action::WorkPanics),
            4 => (early, Action::WorkSucceeds),
            _ => (writes, Action::WorkSucceeds),
        };
        Self { writes, result, spawns_helper, reaction }
    }
}

impl Running {
    pub(super) fn begin(service: &Service, name: Name, lock: &Lock) -> Self {
        let cluster = service.cluster();
        let token = lock.token().0;
        let World { works, conditions, findings, .. } = &mut *service.world().lock();
        let attempt = works.begin((cluster, name), token, conditions, findings);
        tracing::info!(token, "{} begins", name.as_str());
        let world = service.world().clone();
        Self { writer: Writer { world, pod: service.process.pod, state: lock.state(), attempt } }
    }

    pub(super) const fn attempt(&self) -> Attempt {
        self.writer.attempt
    }

    /// Makes `writes` writes, unless the attempt misbehaves or is told to end.
    pub(super) async fn work(
        &self,
        lock: impl Deref<Target = Lock>,
        writes: u32,
    ) -> Result<(), RunError> {
        let world = &self.writer.world;
        let conduct = Conduct::draw(world, self.attempt().name, writes);
        let helper = conduct.spawns_helper.then(|| {
            world.count(Action::WorkSpawnsHelper);
            let writer = self.writer.clone();
            tokio::spawn(async move { writer.keep_writing(HELPER_WRITES, false).await })
        });
        let lock = (conduct.reaction != Action::WorkDropsGuard).then_some(lock);
        let told_to_end = async {
            if let Some(lock) = &lock {
                lock.ends().await;
            }
            world.count(conduct.reaction);
            if conduct.reaction != Action::WorkReturnsAtEnd {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = self.report_polls() => {}
            () = told_to_end => return Err(TOLD_TO_END.into()),
            () = self.writer.keep_writing(conduct.writes, true) => {}
        }
        world.count(conduct.result);
        match conduct.result {
            Action::WorkFails => return Err(format!("the work has failed {ON_PURPOSE}").into()),
            // This bypasses the panic hook, so that the simulator still reports any other panic.
            Action::WorkPanics => std::panic::resume_unwind(Box::new(ON_PURPOSE)),
            _ => {}
        }
        // A job keeps its lock and its token after a success, so nothing would fence this helper off.
        if let Some(helper) = helper {
            helper.abort();
        }
        Ok(())
    }

    /// Makes one write, and keeps the lock for a moment. During faults it keeps it longer, so that they hit the holder.
    pub(super) async fn work_briefly(&self) {
        let has_faults = {
            let conditions = &self.writer.world.lock().conditions;
            conditions.has_faulted_since(conditions.now()) && !conditions.is_calm()
        };
        let work = async {
            self.writer.write(true).await;
            sleep(millis(if has_faults { 400 } else { 50 })).await;
            if has_faults {
                self.writer.write(true).await;
            }
        };
        tokio::select! {
            biased;
            () = self.report_polls() => {}
            () = work => {}
        }
    }

    /// Tells the world whenever this future is polled, and never returns. Work that is told to end because its lock is lost
    /// must not be polled again.
    async fn report_polls(&self) {
        poll_fn(|_| {
            let World { works, findings, .. } = &mut *self.writer.world.lock();
            works.runs(self.attempt(), findings);
            Poll::<()>::Pending
        })
        .await;
    }

    /// The work is about to return `Ok`.
    pub(super) fn finish(self) {
        let World { works, pods, .. } = &mut *self.writer.world.lock();
        works.finish(self.attempt(), pods[self.writer.pod].name.as_str());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.writer.world.lock().works.end(self.attempt());
    }
}

/// Writes through the lock of an attempt.
#[derive(Clone)]
struct Writer {
    world: Shared,
    pod: PodId,
    state: State,
    attempt: Attempt,
}

impl Writer {
    async fn keep_writing(&self, writes: u32, is_own: bool) {
        for _ in 0..writes {
            self.write(is_own).await;
            sleep(millis(400)).await;
        }
    }

    async fn write(&self, is_own: bool) {
        if is_own {
            self.world.lock().strike_at(Moment::Work(self.attempt.name), self.pod);
        }
        let write = self.world.lock().works.begin_write(self.attempt, is_own);
        let key = format!("work/{}", self.attempt.name.as_str());
        if self.state.set(key, self.attempt.token.to_string()).await.is_ok() {
            let World { works, conditions, findings, .. } = &mut *self.world.lock();
            works.wrote(write, conditions.now(), findings);
        }
    }
}

/// A helper outlives a failed attempt and the pause before the retry.
const HELPER_WRITES: u32 = 12;
