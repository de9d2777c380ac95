//! The log on disk, in the crate raft-log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::impls::leader_id_adv::LeaderId;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogId, LogState, RaftLogReader, Vote};
use parking_lot::Mutex;
use raft_log::api::raft_log_writer::RaftLogWriter as _;
use raft_log::{Callback, Config, RaftLog};

use super::Types;

/// How long the log waits for further entries before it syncs. The default of 1 ms halves the number of
/// puts per second, and without any delay each entry has a sync of its own.
const SYNC_DELAY: Duration = Duration::from_micros(50);

/// Clones share the log.
#[derive(Debug, Clone)]
pub(super) struct LogStore(Arc<Mutex<RaftLog<Stored>>>);

/// The format on disk: a term with its node, and the index or whether a majority has voted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Stored;

impl raft_log::Types for Stored {
    type LogId = ((u64, u64), u64);
    type LogPayload = Vec<u8>;
    type Vote = ((u64, u64), bool);
    type Callback = Synced;
    type UserData = String;

    fn log_index((_, index): &Self::LogId) -> u64 {
        *index
    }

    fn payload_size(payload: &Self::LogPayload) -> u64 {
        payload.len() as u64
    }
}

/// Called after the sync to disk.
struct Synced(IOFlushed<Types>);

impl Callback for Synced {
    fn send(self, result: io::Result<()>) {
        self.0.io_completed(result);
    }
}

impl LogStore {
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        let mut config = Config::new(directory.display());
        config.wal.flush_batch_wait = Some(SYNC_DELAY);
        let log = RaftLog::open(Arc::new(config))?;
        Ok(Self(Arc::new(Mutex::new(log))))
    }
}

const fn stored(id: &LogIdOf<Types>) -> ((u64, u64), u64) {
    ((id.leader_id.term, id.leader_id.node_id), id.index)
}

const fn log_id(((term, node_id), index): ((u64, u64), u64)) -> LogIdOf<Types> {
    LogId { leader_id: LeaderId { term, node_id }, index }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let entry = |read: io::Result<(_, Vec<u8>)>| {
            let (id, payload) = read?;
            let payload = rmp_serde::from_slice(&payload).map_err(io::Error::other)?;
            Ok(openraft::Entry { log_id: log_id(id), payload })
        };
        self.0.lock().read(start, end).map(entry).collect()
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        let vote = self.0.lock().log_state().vote().copied();
        Ok(vote.map(|((term, node_id), committed)| Vote {
            leader_id: LeaderId { term, node_id },
            committed,
        }))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.0.lock();
        let purged = log.log_state().purged();
        let last = log.log_state().last();
        let [last_purged_log_id, last_log_id] = [purged, last].map(|id| id.copied().map(log_id));
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let (synced, is_synced) = Types::oneshot();
        {
            let mut log = self.0.lock();
            log.save_vote(((vote.leader_id.term, vote.leader_id.node_id), vote.committed))?;
            log.flush(true, Some(Synced(IOFlushed::signal(synced))))?;
        }
        is_synced.await.map_err(io::Error::other)?
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        let stored = entries.into_iter().map(|entry| {
            let payload = rmp_serde::to_vec(&entry.payload).map_err(io::Error::other)?;
            Ok((stored(&entry.log_id), payload))
        });
        let stored = stored.collect::<io::Result<Vec<_>>>()?;
        let mut log = self.0.lock();
        log.append(stored)?;
        log.flush(true, Some(Synced(callback)))
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.0.lock().truncate(last.map_or(0, |last| last.index + 1))?;
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.0.lock().purge(stored(&last))?;
        Ok(())
    }
}
