//! [`Lanes`]: keeps a burst of locks away from heartbeats, jobs and the primary.

use quorate_core::reserved_names::is_job_or_primary;

use crate::connection::{Connection, Database, Lane};

#[derive(Debug)]
pub(super) struct Lanes {
    heartbeats: Lane,
    /// The records and the locks of jobs and failover. It shares the connection of the heartbeats.
    records: Lane,
    /// The other locks have a connection of their own, on which releases don't queue behind all waiting acquisitions.
    acquisitions: Lane,
    releases: Lane,
    reads: Lane,
    /// Claims and cleanup, which may take seconds.
    background: Lane,
}

impl Lanes {
    pub(super) fn to(database: &Database) -> Self {
        let leases = Connection::to(database);
        let locks = Connection::to(database);
        Self {
            heartbeats: leases.lane(1),
            records: leases.lane(SLOTS),
            acquisitions: locks.lane(SLOTS),
            releases: locks.lane(SLOTS),
            reads: locks.lane(SLOTS),
            background: Connection::to(database).lane(SLOTS),
        }
    }

    pub(super) const fn heartbeats(&self) -> &Lane {
        &self.heartbeats
    }

    pub(super) const fn records(&self) -> &Lane {
        &self.records
    }

    pub(super) const fn background(&self) -> &Lane {
        &self.background
    }

    pub(super) fn acquiring(&self, lock: &str) -> &Lane {
        if is_job_or_primary(lock) { &self.records } else { &self.acquisitions }
    }

    pub(super) fn releasing(&self, lock: &str) -> &Lane {
        if is_job_or_primary(lock) { &self.records } else { &self.releases }
    }

    pub(super) fn reading(&self, lock: &str) -> &Lane {
        if is_job_or_primary(lock) { &self.records } else { &self.reads }
    }
}

const SLOTS: usize = 4;
