//! Reads the keys of concurrent gets in one statement.

use bytes::Bytes;
use quorate_kv::Item;

use super::key_expiry::Deadlines;
use super::rows::{Commit, Wanted};
use crate::connection::{BatchQueue, Connection, Fault, Lane, Tasks};

/// Reads the item of a key, if one is given, and the newest commit.
pub(super) type Getter = BatchQueue<Option<Bytes>, (Got, Deadlines)>;

pub(super) struct Got {
    pub(super) item: Option<Item>,
    pub(super) head: Commit,
}

pub(super) fn start_getter(tasks: &Tasks, connection: &Connection) -> Getter {
    let lane = connection.lane(1);
    BatchQueue::start(tasks, BATCH_MAX, move |keys| read(lane.clone(), keys))
}

async fn read(lane: Lane, keys: Vec<Option<Bytes>>) -> Result<Vec<(Got, Deadlines)>, Fault> {
    let mut wanted = Wanted::default();
    wanted.keys.extend(keys.iter().flatten().map(|key| (key.clone(), true)));
    let (loaded, deadlines) = wanted.load(&lane).await?;
    let items = keys.into_iter().map(|key| {
        let row = key.as_ref().and_then(|key| loaded.rows.keys.get(key));
        let got = Got { item: row.map(|(item, _)| item.clone()), head: loaded.head };
        let deadline = key.and_then(|key| deadlines.get(&key).map(|deadline| (key, *deadline)));
        (got, deadline.into_iter().collect())
    });
    Ok(items.collect())
}

/// A value may have 1 MiB.
const BATCH_MAX: usize = 64;
