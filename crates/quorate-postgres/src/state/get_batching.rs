//! Reads the keys of concurrent gets in one statement.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_kv::Item;

use super::key_expiry::Deadlines;
use super::pages::load_rows;
use super::rows::Commit;
use crate::connection::{BatchQueue, Connection, Fault, Lane, Tasks, param};
use crate::sql_values::bigint;

/// A result is `None` if the values before it have filled the response.
pub(super) struct Getter(BatchQueue<Option<Bytes>, Option<(Got, Deadlines)>>);

pub(super) struct Got {
    pub(super) item: Option<Item>,
    pub(super) head: Commit,
}

impl Getter {
    pub(super) fn start(tasks: &Tasks, connection: &Connection) -> Self {
        let lane = connection.lane(1);
        Self(BatchQueue::start(tasks, BATCH_MAX, move |keys| read(lane.clone(), keys)))
    }

    /// Reads the item of a key, if one is given, and the newest commit.
    pub(super) async fn read(&self, key: Option<&Bytes>) -> Result<(Got, Deadlines), Fault> {
        loop {
            if let Some(got) = self.0.read(key.cloned()).await? {
                return Ok(got);
            }
        }
    }
}

async fn read(
    lane: Lane,
    keys: Vec<Option<Bytes>>,
) -> Result<Vec<Option<(Got, Deadlines)>>, Fault> {
    let mut distinct = BTreeSet::new();
    let mut in_order: Vec<&[u8]> = keys.iter().flatten().map(|key| &key[..]).collect();
    in_order.retain(|key| distinct.insert(*key));
    let params = [param(&in_order), param(&BYTES_MAX)];
    let (loaded, deadlines) = load_rows(&lane, "quorate_get_keys", &params).await?;
    let rows = &loaded.rows.keys;

    let bytes: usize = rows.iter().map(|(key, (item, _))| key.len() + item.value.len()).sum();
    let mut unread = BTreeSet::new();
    if bigint(bytes as u64) > BYTES_MAX {
        unread.extend(in_order.iter().rev().take_while(|key| !rows.contains_key(**key)).copied());
    }

    let result = |key: &Option<Bytes>| {
        let Some(key) = key else {
            return Some((Got { item: None, head: loaded.head }, Deadlines::new()));
        };
        if unread.contains(&key[..]) {
            return None;
        }
        let item = rows.get(key).map(|(item, _)| item.clone());
        let deadline = deadlines.get(key).map(|deadline| (key.clone(), *deadline));
        Some((Got { item, head: loaded.head }, deadline.into_iter().collect()))
    };
    Ok(keys.iter().map(result).collect())
}

const BATCH_MAX: usize = 1_024;

/// A response ends with the row that exceeds this.
const BYTES_MAX: i64 = 8 << 20;
