//! [`Lanes`]: keeps a burst of locks away from heartbeats, jobs and the primary.

use quorate_core::reserved_names::is_job_or_primary;

use super::read_batching::{BatchReader, start_reader};
use crate::connection::{Connection, Database, Lane};

#[derive(Debug)]
pub(super) struct Lanes {
    heartbeats: Lane,
    /// The records and the locks of jobs and failover. It shares the connection of the heartbeats.
    records: Lane,
    /// The reads of those records and locks, on the same connection.
    record_reader: BatchReader,
    job_lock_reader: BatchReader,
    /// The other locks have a connection of their own, on which releases don't queue behind all waiting acquisitions.
    acquisitions: Lane,
    releases: Lane,
    lock_reader: BatchReader,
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
            record_reader: start_reader(database.runtime(), &leases, "quorate_read_records"),
            job_lock_reader: start_reader(database.runtime(), &leases, "quorate_read_locks"),
            acquisitions: locks.lane(SLOTS),
            releases: locks.lane(SLOTS),
            lock_reader: start_reader(database.runtime(), &locks, "quorate_read_locks"),
            background: Connection::to(database).lane(SLOTS),
        }
    }

    pub(super) const fn heartbeats(&self) -> &Lane {
        &self.heartbeats
    }

    pub(super) const fn records(&self) -> &Lane {
        &self.records
    }

    pub(super) const fn record_reader(&self) -> &BatchReader {
        &self.record_reader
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

    pub(super) fn reading(&self, lock: &str) -> &BatchReader {
        if is_job_or_primary(lock) { &self.job_lock_reader } else { &self.lock_reader }
    }
}

const SLOTS: usize = 4;
