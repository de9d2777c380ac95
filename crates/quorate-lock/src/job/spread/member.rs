//! [`Member`]: the task that keeps one process in the plan of a spread, and tells its jobs their assignees.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::{limit, reserved_names};
use quorate_core::{
    BootClock, Clock as _, FencingToken, Instant, Lease, LockService, Unanswered, entropy, mutant,
};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::IsHealthy;
use super::plan::{MemberId, MemberReport, Plan};
use super::settling::Settling;
use crate::change_hints::ChangeHints;
use crate::paused_time::check_interval;
use crate::renewal::{extend_lock, renew};

/// The jobs that this process offers, and how often.
pub(super) type Offers = BTreeMap<String, usize>;

/// What the plan says to the jobs of this process.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Advice {
    /// The jobs that have an assignee.
    pub(super) assignees: BTreeMap<String, Assignee>,
    pub(super) is_healthy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Assignee {
    Here,
    Elsewhere(MemberId),
}

pub(super) struct Member {
    service: Arc<dyn LockService>,
    spread: Arc<str>,
    is_healthy: IsHealthy,
    ttl: Duration,
    /// The same for every attempt to join, so that one with an unknown outcome leaves no lock behind.
    owner: String,
    offers: watch::Receiver<Offers>,
    advice: watch::Sender<Advice>,
}

/// The lock that makes this process a member.
#[derive(Debug, Clone, Copy)]
struct Membership {
    slot: u32,
    token: FencingToken,
    since: Instant,
}

/// A member's copy of the plan.
#[derive(Default)]
struct PlanCopy {
    plan: Plan,
    /// The version of the key; `None` if it may have changed.
    version: Option<u64>,
    /// Whether the key lacks this plan, because it was deleted or damaged.
    is_lost: bool,
    /// For [`LockService::changed`].
    seen: u64,
    /// When the store last failed. The locks of the others may have lapsed in the same outage.
    failed_at: Option<Instant>,
    /// Since when a job should move.
    unbalanced_since: Option<Instant>,
}

impl Member {
    /// A job's lock outlasts a crash by at least two thirds of its `takeover`. The member's lock has expired by then, so that
    /// the job has a new assignee.
    pub(super) fn new(
        service: Arc<dyn LockService>,
        spread: Arc<str>,
        is_healthy: IsHealthy,
        takeover: Duration,
        offers: watch::Receiver<Offers>,
        advice: watch::Sender<Advice>,
    ) -> Self {
        let ttl = (takeover / 3 * 2).max(TTL_MIN);
        let owner = format!("{:x}", entropy());
        Self { service, spread, is_healthy, ttl, owner, offers, advice }
    }

    /// Takes part until the process stops, or has no job of this spread left.
    pub(super) async fn run(self) {
        let mut offers = self.offers.clone();
        let mut membership = None;
        tokio::select! {
            biased;
            () = self.service.stopping() => {}
            // It fails when the last job has dropped the sender.
            _ = async { offers.wait_for(|_| false).await.map(drop) } => {}
            never = self.stay_member(&mut membership) => match never {},
        }
        // The others remove whoever doesn't hold its lock, so if this fails, it only takes longer.
        if let Some(membership) = membership {
            let _ = timeout(LEAVE_WITHIN, self.leave(membership)).await;
        }
    }

    /// The last member deletes the plan, which would otherwise keep the names of its jobs forever.
    async fn leave(&self, own: Membership) -> Result<(), Unanswered> {
        self.service.release(&self.lock(own.slot), own.token).await?;
        let key = reserved_names::spread_plan(&self.spread);
        let mut copy = PlanCopy::default();
        let version = copy.refresh(self.service.get(&key).await?);
        for (id, slot) in copy.plan.slots() {
            if self.is_present(id, slot).await? {
                return Ok(());
            }
        }
        self.service.compare_and_delete(&key, version).await.map(drop)
    }

    async fn is_present(&self, id: MemberId, slot: u32) -> Result<bool, Unanswered> {
        Ok(self.service.holder(&self.lock(slot)).await?.is_some_and(|(_, token)| token.0 == id))
    }

    /// Joins, and does so again whenever the member's lock is lost.
    async fn stay_member(&self, latest: &mut Option<Membership>) -> Infallible {
        let mut copy = PlanCopy::default();
        loop {
            match self.join().await {
                Ok(membership) => {
                    *latest = Some(membership);
                    tokio::select! {
                        biased;
                        () = self.keep(membership) => {}
                        never = self.follow_plan(membership, &mut copy) => match never {},
                    }
                }
                // The jobs report the errors of the store.
                Err(error) => {
                    tracing::debug!(spread = &*self.spread, %error, "could not join; retrying");
                    sleep(TICK).await;
                }
            }
        }
    }

    /// Takes the lowest free lock.
    async fn join(&self) -> Result<Membership, Unanswered> {
        let mut slot = 0;
        loop {
            let since = BootClock.now();
            let lock = self.lock(slot);
            if let Some(token) = self.service.try_lock(&lock, &self.owner, self.ttl).await? {
                return Ok(Membership { slot, token, since });
            }
            slot += 1;
        }
    }

    /// Returns when the store says that the lock is lost. A membership protects nothing, so it may outlast an outage.
    async fn keep(&self, Membership { slot, token, since }: Membership) {
        let name = self.lock(slot);
        let extend = || extend_lock(&self.service, &name, token, self.ttl);
        renew(Lease::new(self.ttl, since), extend, |_| {}).await;
    }

    fn lock(&self, slot: u32) -> String {
        reserved_names::spread_member(&self.spread, slot)
    }

    async fn follow_plan(&self, own: Membership, copy: &mut PlanCopy) -> Infallible {
        let hints = ChangeHints::default();
        let prefix = reserved_names::spread_prefix(&self.spread);
        let mut offers = self.offers.clone();
        let mut offered = after_burst(&mut offers).await;
        let mut settling = Settling::new(own.since);
        let mut warn_at = BootClock.now() + WARN_AFTER;
        loop {
            match self.correct_plan(copy, own, &mut settling, &offered).await {
                Ok(true) => warn_at = BootClock.now() + WARN_AFTER,
                Ok(false) => continue,
                Err(error) => {
                    copy.failed_at = Some(BootClock.now());
                    if BootClock.now() >= warn_at {
                        tracing::warn!(spread = &*self.spread, %error, "cannot update the plan, so jobs may be unbalanced");
                        warn_at = BootClock.now() + WARN_EVERY;
                    }
                    sleep(TICK).await;
                    continue;
                }
            }
            let is_at_rest = settling.is_settled() && copy.unbalanced_since.is_none();
            let wait = if is_at_rest { check_interval(TICK) } else { TICK };
            // In a simulation, a tick would hide a lost wake-up.
            let wait = limit("wake-ups", wait, wait.max(self.ttl / 10));
            tokio::select! {
                biased;
                Ok(()) = offers.changed() => offered = after_burst(&mut offers).await,
                hint = hints.wait(&self.service, &prefix, copy.seen, wait) => match hint {
                    Ok(seen) if seen == copy.seen && seen != 0 => {}
                    Ok(seen) => {
                        copy.seen = seen;
                        copy.version = None;
                    }
                    Err(_stopped) => pending().await,
                },
            }
        }
    }

    fn report(&self, own: Membership, settling: &mut Settling, plan: &Plan) -> MemberReport {
        let id = own.token.0;
        let is_healthy = (self.is_healthy)();
        let now = BootClock.now();
        if settling.observe(is_healthy, now) {
            tracing::info!(spread = &*self.spread, is_healthy, "this member's health has changed");
        }
        // A member that was removed during a pause may not know yet that its lock has expired.
        if !plan.has_member(id) {
            settling.restart(now);
        }
        MemberReport {
            id,
            slot: own.slot,
            is_healthy: settling.is_healthy(),
            is_settled: settling.is_settled(),
        }
    }

    /// Enters this member into the plan, and removes the next one if that is gone. Returns whether the plan was right
    /// already, in which case the jobs learn their assignees.
    async fn correct_plan(
        &self,
        copy: &mut PlanCopy,
        own: Membership,
        settling: &mut Settling,
        offered: &BTreeSet<String>,
    ) -> Result<bool, Unanswered> {
        let key = reserved_names::spread_plan(&self.spread);
        let version = match copy.version.take() {
            Some(version) => version,
            None => copy.refresh(self.service.get(&key).await?),
        };
        let mut plan = copy.plan.clone();
        let own = self.report(own, settling, &plan);
        plan.offer(own, offered);
        let have_had_time = copy.failed_at.is_none_or(|at| BootClock.now().since(at) >= self.ttl);
        if let Some((id, slot)) = plan.member_after(own.id)
            && !self.is_present(id, slot).await?
            && have_had_time
            && !mutant!("spread-keeps-dead-members")
        {
            plan.remove(id);
        }
        if copy.is_balance_due(&plan) {
            plan.balance();
        }
        if plan != copy.plan || copy.is_lost {
            let text = serde_json::to_vec(&plan).expect("a plan is plain data");
            self.service.compare_and_swap(&key, version, text).await?;
            return Ok(false);
        }
        copy.version = Some(version);
        self.advise(&plan, own);
        Ok(true)
    }

    fn advise(&self, plan: &Plan, own: MemberReport) {
        let assignee = |id| if id == own.id { Assignee::Here } else { Assignee::Elsewhere(id) };
        let assignees = plan.assignees().map(|(job, id)| (job.to_owned(), assignee(id))).collect();
        let advice = Advice { assignees, is_healthy: own.is_healthy };
        if *self.advice.borrow() != advice {
            self.advice.send_replace(advice);
        }
    }
}

/// The offered jobs, once they have stopped changing. Halfway through a shutdown, the member would look underused, and get
/// more jobs.
async fn after_burst(offers: &mut watch::Receiver<Offers>) -> BTreeSet<String> {
    let burst = async { while let Ok(Ok(())) = timeout(BURST_GAP, offers.changed()).await {} };
    let _ = timeout(TICK, burst).await;
    offers.borrow_and_update().keys().cloned().collect()
}

impl PlanCopy {
    /// The members add or end a job one after the other, and the loads differ meanwhile. Other jobs must not move for that.
    fn is_balance_due(&mut self, plan: &Plan) -> bool {
        if plan.is_balanced() {
            self.unbalanced_since = None;
            return false;
        }
        let now = BootClock.now();
        now.since(*self.unbalanced_since.get_or_insert(now)) >= BALANCE_AFTER
    }

    /// Takes the stored plan, and returns its version. In place of a lost plan, the copy is written back, so no job moves.
    fn refresh(&mut self, stored: Option<(Vec<u8>, u64)>) -> u64 {
        let (text, version) = stored.unwrap_or_default();
        match serde_json::from_slice(&text) {
            Ok(plan) => {
                self.plan = plan;
                self.is_lost = false;
            }
            Err(_) => self.is_lost = self.plan != Plan::default(),
        }
        version
    }
}

/// Longer than a client that polls needs to notice a new key or a pause.
const BALANCE_AFTER: Duration = Duration::from_secs(2);

/// How often a member checks its own health, and the lock of the next member.
const TICK: Duration = Duration::from_millis(500);

const TTL_MIN: Duration = Duration::from_secs(1);
const BURST_GAP: Duration = Duration::from_millis(20);
pub(super) const LEAVE_WITHIN: Duration = Duration::from_secs(1);
const WARN_AFTER: Duration = Duration::from_secs(10);
const WARN_EVERY: Duration = Duration::from_secs(60);
