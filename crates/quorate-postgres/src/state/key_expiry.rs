//! Keys with a TTL. The server's clock decides, and expiry is a committed delete: a call that loads an overdue row has
//! it deleted, and loads again. While the database can't commit, a read or listing of an expired key therefore fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio_postgres::Row;

use crate::connection::{BatchQueue, Connection, Fault, Lane, Tasks, param};

/// The deadline of a row, and the server's time when it was loaded.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    at: SystemTime,
    loaded_at: SystemTime,
}

/// The deadlines of the loaded keys that have one.
pub(super) type Deadlines = BTreeMap<Bytes, Deadline>;

impl Deadline {
    pub(super) fn of(row: &Row) -> Option<Self> {
        let at = row.get::<_, Option<SystemTime>>("deadline")?;
        Some(Self { at, loaded_at: row.get("clock") })
    }

    pub(super) fn left(self) -> Duration {
        self.at.duration_since(self.loaded_at).unwrap_or_default()
    }
}

/// Deletes the overdue keys that calls meet. Concurrent calls share a statement.
#[derive(Debug)]
pub(super) struct Expirer(BatchQueue<Vec<Bytes>, ()>);

impl Expirer {
    pub(super) fn start(tasks: &Tasks, writes: &Connection) -> Self {
        let lane = writes.lane(1);
        Self(BatchQueue::start(tasks, CALLS_MAX, move |calls| expire_for(lane.clone(), calls)))
    }

    /// Repeats `load` until it finds no key that was overdue the first time. Later deadlines don't count, or a listing
    /// might never catch up with a steady stream of them.
    pub(super) async fn load_live<T, F>(
        &self,
        load: impl Fn() -> F,
    ) -> Result<(T, Deadlines), Fault>
    where
        F: Future<Output = Result<(T, Deadlines), Fault>>,
    {
        let mut began = None;
        loop {
            let (loaded, deadlines) = load().await?;
            // The server's clock may step back.
            began = deadlines.values().map(|deadline| deadline.loaded_at).chain(began).min();
            let overdue = deadlines.iter().filter(|(_, deadline)| Some(deadline.at) <= began);
            let overdue: Vec<Bytes> = overdue.map(|(key, _)| key.clone()).collect();
            if overdue.is_empty() {
                return Ok((loaded, deadlines));
            }
            // Whether or not the delete took effect, the caller's own command has had none.
            self.0.send(overdue).await.map_err(Fault::without_effect)?;
        }
    }
}

async fn expire_for(lane: Lane, calls: Vec<Vec<Bytes>>) -> Result<Vec<()>, Fault> {
    let keys: BTreeSet<&[u8]> = calls.iter().flatten().map(|key| &key[..]).collect();
    lane.run("quorate_expire", &[param(&Vec::from_iter(keys))]).await?;
    Ok(vec![(); calls.len()])
}

/// Deletes a batch of the earliest overdue keys. Returns whether more are due.
pub(super) async fn expire_earliest(lane: &Lane) -> Result<bool, Fault> {
    let row = lane.call("quorate_expire", &[param(&Vec::<&[u8]>::new())]).await?;
    Ok(row.get("has_backlog"))
}

/// A call may bring a whole page of keys.
const CALLS_MAX: usize = 64;
