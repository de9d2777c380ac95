//! Lease reads: a leader serves reads without asking a quorum (`LeaseGuard`, arXiv 2512.15659).
//!
//! - The *markers* of a leader are its [`Payload::Noop`] entries: the first entry of its term, and
//!   another one whenever lease reads need a renewal.
//! - A leader may serve reads alone for [`Config::lease`](crate::Config::lease) after it *appended*
//!   the newest committed marker of its term. It uses 85 % of that time: while chrony corrects a
//!   clock, that clock may run 8.3 % slower or faster than others.
//! - A new leader has that marker in its log, and received it later than the old leader appended
//!   it. So it commits nothing until the lease, stretched by the clock drift, has passed since it
//!   received the last marker, installed a snapshot, or started. Until then no write can be
//!   acknowledged that a lease read would miss. Votes are not involved, and clocks of different
//!   nodes are never compared.

use std::time::Duration;

use quorate_core::{Entry, Instant, LeaseTiming, LogIndex, LogView as _, Outbox, Payload, mutant};

use crate::config::Config;
use crate::io::{Output, ReadId};
use crate::replicator::Replicator;
use crate::replicator::leader::LeaderState;

impl Config {
    /// The lease duration and drift bound of this configuration.
    #[must_use]
    pub fn lease_terms(&self) -> LeaseTiming {
        LeaseTiming::new(self.lease, self.drift_millionths)
    }

    /// How long the leader itself relies on its lease.
    fn used_lease(&self) -> Duration {
        self.lease * 17 / 20
    }
}

impl Replicator {
    /// When the leases of all earlier leaders have expired: a new leader commits nothing before.
    pub(crate) fn earlier_leases_end_at(&self) -> Instant {
        let ended = self.log.entry(self.log.tip().index).is_some_and(ends_lease);
        if self.config.lease.is_zero() || ended || mutant!("new-leader-does-not-wait") {
            return Instant::ZERO;
        }
        self.marker_seen + self.config.lease_terms().expires_after()
    }

    /// When this leader's lease expires; `None` if it holds none.
    #[must_use]
    pub fn lease_until(&self) -> Option<Instant> {
        let leading = self.leading.as_ref()?;
        let commit = self.log.commit();
        let given_away = leading.transfer_target.is_some() || commit <= leading.lease_ended;
        if self.config.lease.is_zero() || commit < leading.first || given_away {
            return None;
        }
        let appended = if mutant!("lease-by-any-entry") {
            leading.appended_at(self.log.time_at(commit)?)
        } else {
            leading.marked_at(commit)?
        };
        // The lease begins with the append. The commit comes later and says nothing about other
        // logs.
        let from = if mutant!("lease-from-last-look") { self.now } else { appended };
        Some(from + self.config.used_lease())
    }

    /// Until when a read may rely on this leader's lease without going through the replicator.
    /// Later reads must go through it, so that it renews the lease.
    #[must_use]
    pub fn lease_renews_at(&self) -> Option<Instant> {
        let early = u64::try_from(self.config.used_lease().as_nanos() / 2).ok()?;
        Some(Instant::from_nanos(self.lease_until()?.as_nanos().checked_sub(early)?))
    }

    /// Serves a read under the lease. Without a lease, a quorum must confirm it like any other
    /// read.
    pub(crate) fn lease_read(&mut self, id: ReadId, out: &mut Outbox<Output>) {
        let until = self.lease_until();
        if self.wants_renewal(until) {
            // Renewed only when reads need it, so that the log of an idle leader does not grow.
            self.append_own(Payload::Noop);
        }
        if until.is_some_and(|until| self.now < until) {
            out.push(Output::ReadAt { id, index: self.log.commit() });
        } else {
            self.read(id, out);
        }
    }

    /// Whether less than half of the lease is left and no marker is in flight.
    fn wants_renewal(&self, until: Option<Instant>) -> bool {
        let Some(leading) = &self.leading else { return false };
        let [_, (newest, _)] = leading.markers;
        let is_free = newest <= self.log.commit() && leading.transfer_target.is_none();
        let soon = until.is_none_or(|until| until.since(self.now) < self.config.used_lease() / 2);
        !self.config.lease.is_zero() && is_free && soon
    }

    /// Ends the lease for a leadership transfer, so that the target need not wait for its expiry.
    ///
    /// Requires a committed entry of this term. Without one, an earlier leader may still hold a
    /// lease, and a new leader that found this entry at the end of its log would not wait for that
    /// lease.
    pub(crate) fn end_lease(&mut self) {
        let Some(leading) = &self.leading else { return };
        if self.config.lease.is_zero() || self.log.commit() < leading.first {
            return;
        }
        if let Some(id) = self.append_own(Payload::LeaseEnded)
            && let Some(leading) = &mut self.leading
        {
            leading.lease_ended = id.index;
        }
    }
}

impl LeaderState {
    /// The append time of the newest committed marker that counts for a lease.
    fn marked_at(&self, commit: LogIndex) -> Option<Instant> {
        let counts =
            |marker: &&(LogIndex, Instant)| marker.0 <= commit && marker.0 > self.lease_ended;
        self.markers.iter().rev().find(counts).map(|(_, appended)| *appended)
    }
}

fn ends_lease(entry: &Entry) -> bool {
    entry.payload == Payload::LeaseEnded
}
