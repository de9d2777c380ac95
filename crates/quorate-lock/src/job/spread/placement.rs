//! [`Placement`]: tells the loop of one job when to take the lock, and when to hand it over.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant, mutant};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::member::{Advice, Assignee, LEAVE_WITHIN, Offers};
use super::plan::MemberId;
use crate::work::FORGIVE_AFTER;

/// What the jobs of one process share with its member. Dropping it ends the member.
pub(super) struct Roster {
    pub(super) offers: watch::Sender<Offers>,
    pub(super) advice: watch::Receiver<Advice>,
    pub(super) member: JoinHandle<()>,
}

/// One job's offer to its spread.
pub(crate) struct Placement {
    roster: Arc<Roster>,
    offering: Mutex<Offering>,
    job: String,
    /// A job with a single attempt never returns to an assignee that didn't run it, because each try could cost it a run.
    can_retry: bool,
    stay: Mutex<Stay>,
}

enum Offering {
    Active {
        _offered: Offered,
    },
    /// A paused job is no load, so every member takes it out of its offers.
    Paused,
    Withdrawn,
}

/// Keeps a job in the offers.
struct Offered {
    roster: Arc<Roster>,
    job: String,
}

/// The latest time that this process has had the job's lock.
#[derive(Default)]
struct Stay {
    /// The other member that was the assignee when this process took the lock. It has failed the job, or didn't take it.
    in_place_of: Option<MemberId>,
    was_healthy: bool,
    /// How many stays in a row before this one were in its place.
    repeats: u32,
    /// When the job returns to that assignee.
    until: Option<Instant>,
}

impl Placement {
    pub(super) fn new(roster: Arc<Roster>, job: &str, can_retry: bool) -> Self {
        Self {
            offering: Mutex::new(Offering::active(&roster, job)),
            roster,
            job: job.to_owned(),
            can_retry,
            stay: Mutex::default(),
        }
    }

    pub(crate) fn is_assignee(&self) -> bool {
        self.assignee() == Some(Assignee::Here)
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.roster.advice.borrow().is_healthy
    }

    /// The assignee, if it is another member.
    pub(crate) fn other_assignee(&self) -> Option<MemberId> {
        match self.assignee()? {
            Assignee::Elsewhere(assignee) => Some(assignee),
            Assignee::Here => None,
        }
    }

    fn assignee(&self) -> Option<Assignee> {
        self.roster.advice.borrow().assignees.get(&self.job).copied()
    }

    /// Gives the assignee its head start for a free lock. Returns early if this process becomes the assignee.
    pub(crate) async fn leave_lock_to_assignee(&self) {
        let _ = timeout(ASSIGNEE_HEAD_START, self.until_assignee()).await;
    }

    pub(crate) async fn until_assignee(&self) {
        self.until(|| self.is_assignee()).await;
    }

    /// This process has taken the job's lock, perhaps in place of its assignee.
    pub(crate) fn acquired(&self, in_place_of: Option<MemberId>) {
        let mut stay = self.stay.lock();
        let repeats =
            if stay.in_place_of == in_place_of { stay.repeats.saturating_add(1) } else { 0 };
        *stay = Stay { in_place_of, was_healthy: self.is_healthy(), repeats, until: None };
    }

    /// Whether the holder should hand the job over. The time until it returns to an assignee that didn't run it counts from the
    /// first call, so that the job gets to run here first.
    pub(crate) fn is_handover_due(&self) -> bool {
        let return_at = self.return_at();
        if self.is_assignee() {
            self.stay.lock().in_place_of = None;
        }
        let Some(assignee) = self.other_assignee() else { return false };
        let Stay { in_place_of, was_healthy, .. } = *self.stay.lock();
        let is_new_assignee = in_place_of != Some(assignee);
        let has_become_unhealthy = was_healthy && !self.is_healthy();
        let may_return = self.can_retry && BootClock.now() >= return_at;
        (is_new_assignee || has_become_unhealthy || may_return)
            && !mutant!("spread-never-hands-over")
    }

    /// Returns when [the handover is due](Self::is_handover_due). This is cancel safe.
    pub(crate) async fn handover(&self) {
        loop {
            let until_return = self.return_at().since(BootClock.now());
            let wait = if until_return.is_zero() { RETURN_AFTER_MAX } else { until_return };
            if timeout(wait, self.until(|| self.is_handover_due())).await.is_ok() {
                return;
            }
        }
    }

    fn return_at(&self) -> Instant {
        let mut stay = self.stay.lock();
        let pause = RETURN_AFTER.saturating_mul(2_u32.saturating_pow(stay.repeats));
        *stay.until.get_or_insert_with(|| BootClock.now() + pause.min(RETURN_AFTER_MAX))
    }

    /// Checks `is_done` whenever the advice changes.
    async fn until(&self, is_done: impl Fn() -> bool) {
        let mut advice = self.roster.advice.clone();
        advice.mark_unchanged();
        while !is_done() {
            if advice.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        matches!(*self.offering.lock(), Offering::Paused)
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        let mut offering = self.offering.lock();
        match (&*offering, is_paused) {
            (Offering::Active { .. }, true) => *offering = Offering::Paused,
            (Offering::Paused, false) => *offering = Offering::active(&self.roster, &self.job),
            (Offering::Active { .. }, false)
            | (Offering::Paused, true)
            | (Offering::Withdrawn, _) => {}
        }
    }

    /// The job is shutting down, so it needs another assignee.
    pub(crate) fn withdraw(&self) {
        *self.offering.lock() = Offering::Withdrawn;
    }

    /// The last job of a spread waits until its member has left, because the process may exit next.
    pub(crate) async fn leave(self) {
        self.withdraw();
        if let Some(Roster { offers, member, .. }) = Arc::into_inner(self.roster) {
            drop(offers);
            let _ = timeout(LEAVE_WITHIN, member).await;
        }
    }
}

impl Offering {
    fn active(roster: &Arc<Roster>, job: &str) -> Self {
        roster.offers.send_modify(|offers| *offers.entry(job.to_owned()).or_default() += 1);
        Self::Active { _offered: Offered { roster: Arc::clone(roster), job: job.to_owned() } }
    }
}

impl Drop for Offered {
    fn drop(&mut self) {
        self.roster.offers.send_modify(|offers| match offers.get_mut(&self.job) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(offers.remove(&self.job)),
        });
    }
}

/// How long the others leave a free lock to the job's assignee.
pub(crate) const ASSIGNEE_HEAD_START: Duration = Duration::from_secs(5);

/// How long a job stays away from an assignee that didn't run it. Its failures are forgiven by then, so they don't add up. This
/// doubles each time, up to the longest pause of a retry.
const RETURN_AFTER: Duration = FORGIVE_AFTER.saturating_add(Duration::from_secs(5));
const RETURN_AFTER_MAX: Duration = Duration::from_secs(300);
