//! [`Member`]: the task that keeps one process in the plan of a spread, and tells its jobs their homes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{
    BootClock, Clock as _, FencingToken, Instant, Lease, LockService, Unanswered, entropy, mutant,
};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::IsHealthy;
use super::plan::{MemberId, Plan, Standing};
use crate::change_hints::ChangeHints;
use crate::paused_time::check_interval;
use crate::renewal::{extend_lock, renew};

/// The jobs that this process offers, and how often.
pub(super) type Offers = BTreeMap<String, usize>;

/// The jobs that have a home.
pub(super) type Homes = BTreeMap<String, Home>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Home {
    Here,
    Elsewhere(MemberId),
}

/// The lock that makes this process a member.
#[derive(Debug, Clone, Copy)]
struct Membership {
    slot: u32,
    token: FencingToken,
    since: Instant,
}

pub(super) struct Member {
    service: Arc<dyn LockService>,
    spread: Arc<str>,
    is_healthy: IsHealthy,
    /// The same for every attempt to join, so that one with an unknown outcome leaves no lock behind.
    owner: String,
    offers: watch::Receiver<Offers>,
    homes: watch::Sender<Homes>,
    /// `None` while this process is unhealthy. It still follows the plan then, so that it hands its jobs over.
    membership: watch::Sender<Option<Membership>>,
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
    /// The ID that this process has, or has had last.
    id: MemberId,
}

impl Member {
    pub(super) fn new(
        service: Arc<dyn LockService>,
        spread: Arc<str>,
        is_healthy: IsHealthy,
        offers: watch::Receiver<Offers>,
        homes: watch::Sender<Homes>,
    ) -> Self {
        let owner = format!("{:x}", entropy());
        let membership = watch::Sender::new(None);
        Self { service, spread, is_healthy, owner, offers, homes, membership }
    }

    /// Takes part until the process stops, or has no job of this spread left.
    pub(super) async fn run(self) {
        let mut offers = self.offers.clone();
        tokio::select! {
            biased;
            () = self.service.stopping() => {}
            // It fails when the last job has dropped the sender.
            _ = async { offers.wait_for(|_| false).await.map(drop) } => {}
            never = self.stay_member() => match never {},
            never = self.follow_plan() => match never {},
        }
        self.leave().await;
    }

    /// Holds a member's lock whenever this process is healthy.
    async fn stay_member(&self) -> Infallible {
        loop {
            self.until_health_is(true).await;
            match self.join().await {
                Ok(membership) => {
                    self.membership.send_replace(Some(membership));
                    tokio::select! {
                        biased;
                        () = self.until_health_is(false) => tracing::warn!(
                            spread = &*self.spread,
                            "this process is unhealthy, and leaves its jobs to the healthy ones"
                        ),
                        () = self.keep(membership) => {}
                    }
                    self.leave().await;
                }
                // The jobs report the errors of the store.
                Err(error) => {
                    tracing::debug!(spread = &*self.spread, %error, "could not join; retrying");
                    sleep(TICK).await;
                }
            }
        }
    }

    async fn until_health_is(&self, wanted: bool) {
        while (self.is_healthy)() != wanted {
            sleep(check_interval(TICK)).await;
        }
    }

    /// Takes the lowest free lock.
    async fn join(&self) -> Result<Membership, Unanswered> {
        let ttl = check_interval(MEMBER_TTL);
        let mut slot = 0;
        loop {
            let since = BootClock.now();
            if let Some(token) = self.service.try_lock(&self.lock(slot), &self.owner, ttl).await? {
                return Ok(Membership { slot, token, since });
            }
            slot += 1;
        }
    }

    /// Returns when the store says that the lock is lost. A membership protects nothing, so it may outlast an outage.
    async fn keep(&self, Membership { slot, token, since }: Membership) {
        let ttl = check_interval(MEMBER_TTL);
        let name = self.lock(slot);
        renew(Lease::new(ttl, since), || extend_lock(&self.service, &name, token, ttl), |_| {})
            .await;
    }

    /// The others remove whoever doesn't hold its lock, so if this fails, it only takes longer.
    async fn leave(&self) {
        let Some(Membership { slot, token, .. }) = self.membership.send_replace(None) else {
            return;
        };
        let _ = timeout(LEAVE_WITHIN, self.service.release(&self.lock(slot), token)).await;
    }

    fn lock(&self, slot: u32) -> String {
        reserved_names::spread_member(&self.spread, slot)
    }

    async fn follow_plan(&self) -> Infallible {
        let mut copy = PlanCopy::default();
        let hints = ChangeHints::default();
        let mut offers = self.offers.clone();
        let mut membership = self.membership.subscribe();
        let mut warn_at = BootClock.now() + WARN_AFTER;
        let prefix = reserved_names::spread_prefix(&self.spread);
        loop {
            let offered = offers.borrow_and_update().keys().cloned().collect();
            let own = *membership.borrow_and_update();
            match self.correct_plan(&mut copy, own, &offered).await {
                Ok(true) => warn_at = BootClock.now() + WARN_AFTER,
                Ok(false) => continue,
                Err(error) => {
                    if BootClock.now() >= warn_at {
                        tracing::warn!(spread = &*self.spread, %error, "cannot update the plan, so jobs may be unbalanced");
                        warn_at = BootClock.now() + WARN_EVERY;
                    }
                    sleep(TICK).await;
                    continue;
                }
            }
            let is_settling = own.is_some_and(|own| !own.is_settled());
            let wait = if is_settling { TICK } else { check_interval(TICK) };
            tokio::select! {
                biased;
                // Jobs tend to come and go in bursts.
                Ok(()) = offers.changed() => sleep(GATHER_FOR).await,
                _ = membership.changed() => {}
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

    /// Enters this member into the plan, and removes the next one if that is gone. Returns whether the plan was right
    /// already, in which case the jobs learn their homes.
    async fn correct_plan(
        &self,
        copy: &mut PlanCopy,
        own: Option<Membership>,
        offered: &BTreeSet<String>,
    ) -> Result<bool, Unanswered> {
        let key = reserved_names::spread_plan(&self.spread);
        let version = match copy.version.take() {
            Some(version) => version,
            None => copy.refresh(self.service.get(&key).await?),
        };
        let mut plan = copy.plan.clone();
        // A former member checks its own entry first.
        let mut watched = copy.id;
        if let Some(own) = own {
            copy.id = own.token.0;
            watched = copy.id + 1;
            let is_settled = own.is_settled();
            plan.offer(Standing { id: copy.id, slot: own.slot, is_settled }, offered);
        }
        if let Some((id, slot)) = plan.next_member(watched)
            && own.is_none_or(|own| own.token.0 != id)
            && self.service.holder(&self.lock(slot)).await?.is_none_or(|(_, token)| token.0 != id)
            && !mutant!("spread-keeps-dead-members")
        {
            plan.remove(id);
        }
        if plan != copy.plan || copy.is_lost {
            let text = serde_json::to_vec(&plan).expect("a plan is plain data");
            self.service.compare_and_swap(&key, version, text).await?;
            return Ok(false);
        }
        copy.version = Some(version);
        self.publish(&plan, copy.id);
        Ok(true)
    }

    fn publish(&self, plan: &Plan, me: MemberId) {
        let home = |id| if id == me { Home::Here } else { Home::Elsewhere(id) };
        let homes: Homes = plan.homes().map(|(job, id)| (job.to_owned(), home(id))).collect();
        if *self.homes.borrow() != homes {
            self.homes.send_replace(homes);
        }
    }
}

impl Membership {
    fn is_settled(self) -> bool {
        BootClock.now().since(self.since) >= SETTLE_AFTER
    }
}

impl PlanCopy {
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

/// A job's lock outlasts its process by at least two thirds of the default takeover, so the plan is ready by then.
const MEMBER_TTL: Duration = Duration::from_millis(6_600);

const SETTLE_AFTER: Duration = Duration::from_secs(10);

/// How often a member checks its own health, and the lock of the next member.
const TICK: Duration = Duration::from_millis(500);

const GATHER_FOR: Duration = Duration::from_millis(20);
pub(super) const LEAVE_WITHIN: Duration = Duration::from_secs(1);
const WARN_AFTER: Duration = Duration::from_secs(10);
const WARN_EVERY: Duration = Duration::from_secs(60);
