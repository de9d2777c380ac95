//! [`Eligibility`]: how the fitness of this node compares with that of the others, and since when.

use quorate_core::Instant;

use crate::fitness::{Assessment, Fitness};

#[derive(Debug)]
pub(crate) struct Eligibility {
    own: Assessment,
    ineligible_since: Option<Instant>,
    /// The fitness of the best ready node, while this one is the primary.
    rival: Fitness,
    outranked_since: Option<Instant>,
    recheck: Recheck,
}

/// An extra run of the critical checks.
#[derive(Debug, PartialEq, Eq)]
enum Recheck {
    Done,
    Due,
    #[cfg(feature = "tokio")]
    Running,
}

impl Eligibility {
    pub(super) const NEW: Self = Self {
        own: Assessment::FIT,
        ineligible_since: None,
        rival: Fitness::Unfit,
        outranked_since: None,
        recheck: Recheck::Done,
    };

    pub(crate) const fn own(&self) -> &Assessment {
        &self.own
    }

    pub(super) const fn ineligible_since(&self) -> Option<Instant> {
        self.ineligible_since
    }

    /// Since when a ready node has been strictly better than this primary.
    pub(super) const fn outranked_since(&self) -> Option<Instant> {
        self.outranked_since
    }

    pub(super) fn assess(&mut self, now: Instant, own: Assessment) {
        if own.is_eligible {
            self.ineligible_since = None;
        } else {
            self.ineligible_since.get_or_insert(now);
        }
        self.own = own;
    }

    pub(super) fn compare(&mut self, now: Instant, rival: Fitness) {
        // A dependency of all nodes may have recovered, which the other node has merely noticed first.
        if rival > self.rival {
            self.request_recheck();
        }
        self.rival = rival;
        if rival > self.own.fitness {
            self.outranked_since.get_or_insert(now);
        } else {
            self.outranked_since = None;
        }
    }

    pub(super) const fn request_recheck(&mut self) {
        if self.own.has_checks {
            self.recheck = Recheck::Due;
        }
    }

    /// Whether the assessment includes every recheck that was requested.
    pub(super) fn is_current(&self) -> bool {
        self.recheck == Recheck::Done
    }

    /// Whether the driver must begin a recheck, in place of any that is running.
    #[cfg(feature = "tokio")]
    pub(crate) fn begin_recheck(&mut self) -> bool {
        let is_due = self.recheck == Recheck::Due;
        if is_due {
            self.recheck = Recheck::Running;
        }
        is_due
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn end_recheck(&mut self) {
        self.recheck = Recheck::Done;
    }
}
