//! Configuration of the replicated log, and the checks between its settings.

use std::time::Duration;

use quorate_core::internal::limit;

/// Limits and timeouts of the replicated log.
///
/// All limits are per node, in memory. [`Config::default`] suits a local network.
/// [`Config::validate`] reports settings that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The largest command that is accepted, in bytes. Default 4 MiB.
    pub command_bytes: usize,
    /// The largest size of the entries in one append, or in one journal record, in bytes. A larger
    /// entry is sent alone. Larger batches improve throughput; smaller ones block a slow link, and
    /// the heartbeats on it, for less time. Default 256 KiB, which takes about 20 ms at 100 Mbit/s.
    pub batch_bytes: usize,
    /// The maximum number of unacknowledged appends per peer. Default 64.
    pub inflight_messages: usize,
    /// The maximum size of unacknowledged entries per peer, in bytes. Default 8 MiB.
    pub inflight_bytes: usize,
    /// The maximum size of the entries that wait to be committed or written to the leader's disk,
    /// in bytes. Above it, proposals are refused because of overload. Default 64 MiB.
    pub uncommitted_bytes: usize,
    /// The maximum number of entries that wait to be committed or written to the leader's disk.
    /// Above it, proposals are refused because of overload. Default 65,536.
    pub uncommitted_entries: u64,
    /// A learner that lacks more committed entries than this does not become a voter, since commits
    /// would wait for it. Default 1,024.
    pub caught_up_entries: u64,
    /// The maximum number of reads that may wait for a quorum. Further reads are refused. Default
    /// 65,536.
    pub waiting_reads: usize,
    /// The leader probes a peer's log when a response takes longer than this. A silent peer gets
    /// one small message per interval. Set it well above a round trip plus an fsync. Default 200
    /// ms.
    pub resend_after: Duration,
    /// The longest delay until followers learn of a commit when no other message goes to them. Zero
    /// sends one message per commit at once. Default 1 ms.
    pub commit_notice_after: Duration,
    /// The longest delay until the commit index is on disk when no entry is written. Each such
    /// write costs an idle node one fsync. Default 500 ms.
    pub commit_mark_after: Duration,
    /// The log is compacted when the entries after the last snapshot take this many bytes, and at
    /// least as many as that snapshot. Default 64 MiB.
    pub compact_log_bytes: usize,
    /// The log is compacted when it has this many entries after the last snapshot. A snapshot that is larger than
    /// `compact_log_bytes` raises this limit in proportion. Default 262,144.
    pub compact_log_entries: u64,
    /// The bytes of entries before the snapshot that stay in memory, for followers that are
    /// slightly behind. A higher value uses more memory, but fewer snapshots have to be sent.
    /// Default 4 MiB.
    pub keep_log_bytes: usize,
    /// In a cluster with a witness, how long a data voter may lag or be unreachable before the
    /// leader commits without it. With a longer time, writes stall for longer when a data voter
    /// fails. With a shorter time, a data voter that is briefly slow is left out, and until it has
    /// caught up, the loss of the other data voter stops the cluster. Set it to an election
    /// timeout. Default 300 ms.
    pub single_copy_after: Duration,
    /// The size of a snapshot chunk, in bytes, at most 1 MiB. Default 256 KiB.
    pub snapshot_chunk_bytes: usize,
    /// The maximum number of unacknowledged snapshot chunks per peer. This many are sent per round
    /// trip, and this many are resent after an interruption. Default 3.
    pub snapshot_chunks: usize,
    /// The largest snapshot that is accepted from a leader, in bytes. Default 1 GiB.
    pub snapshot_bytes: u64,
    /// How often the replicas compare digests of their states while commands are proposed. Each
    /// comparison costs two entries and a small message from each replica. Zero, the default, turns
    /// it off. With any other value the owner must answer with
    /// [`Input::Digested`](crate::Input::Digested).
    ///
    /// Without commands, they compare once after a leader change and for as long as they differ, but
    /// no more often than [`COMPARE_EVERY`](Self::COMPARE_EVERY).
    pub compare_every: Duration,
    /// How long a leader may serve reads without a quorum after it appended the newest committed
    /// marker of its term, on its own clock. Zero, the default, turns lease reads off. Must be the
    /// same on all nodes and no longer than the shortest election timeout. The clocks must keep
    /// running while a machine is suspended. A new leader commits nothing until this time has
    /// passed.
    pub lease: Duration,
    /// How much faster one node's clock may run than another's, in millionths. Default 10,000 (1%).
    /// A higher value makes a new leader wait longer. A value below the real drift allows stale
    /// lease reads.
    pub drift_millionths: u32,
}

impl Config {
    /// The interval at which the ready-made nodes of quorate compare their states. Clients may get
    /// wrong answers from a damaged node for about twice as long.
    pub const COMPARE_EVERY: Duration = Duration::from_secs(10);

    /// The largest snapshot chunk, in bytes.
    pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 1 << 20;

    /// Checks that the settings do not contradict each other.
    ///
    /// # Errors
    ///
    /// The first contradiction, with the values.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let zero = [
            ("command_bytes", self.command_bytes == 0),
            ("batch_bytes", self.batch_bytes == 0),
            ("inflight_messages", self.inflight_messages == 0),
            ("inflight_bytes", self.inflight_bytes == 0),
            ("uncommitted_bytes", self.uncommitted_bytes == 0),
            ("uncommitted_entries", self.uncommitted_entries == 0),
            ("waiting_reads", self.waiting_reads == 0),
            ("resend_after", self.resend_after.is_zero()),
            ("single_copy_after", self.single_copy_after.is_zero()),
            ("commit_mark_after", self.commit_mark_after.is_zero()),
            ("compact_log_bytes", self.compact_log_bytes == 0),
            ("compact_log_entries", self.compact_log_entries == 0),
            ("snapshot_chunk_bytes", self.snapshot_chunk_bytes == 0),
            ("snapshot_chunks", self.snapshot_chunks == 0),
            ("snapshot_bytes", self.snapshot_bytes == 0),
        ];
        if let Some((name, _)) = zero.into_iter().find(|(_, zero)| *zero) {
            return Err(ConfigError::Zero { name });
        }
        if self.command_bytes > self.uncommitted_bytes {
            return Err(ConfigError::CommandAboveBacklog {
                command_bytes: self.command_bytes,
                uncommitted_bytes: self.uncommitted_bytes,
            });
        }
        if self.snapshot_chunk_bytes > Self::SNAPSHOT_CHUNK_BYTES_MAX {
            return Err(ConfigError::ChunkTooLarge { chunk_bytes: self.snapshot_chunk_bytes });
        }
        if self.commit_notice_after >= self.resend_after {
            return Err(ConfigError::NoticeTooLate {
                commit_notice_after: self.commit_notice_after,
                resend_after: self.resend_after,
            });
        }
        Ok(())
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            command_bytes: 4 << 20,
            batch_bytes: 256 << 10,
            inflight_messages: 64,
            inflight_bytes: 8 << 20,
            uncommitted_bytes: 64 << 20,
            uncommitted_entries: 1 << 16,
            caught_up_entries: 1 << 10,
            waiting_reads: 1 << 16,
            resend_after: Duration::from_millis(200),
            commit_notice_after: Duration::from_millis(1),
            commit_mark_after: Duration::from_millis(500),
            compact_log_bytes: 64 << 20,
            compact_log_entries: limit("small-snapshots", 1 << 18, 40),
            keep_log_bytes: limit("small-snapshots", 4 << 20, 500),
            single_copy_after: Duration::from_millis(300),
            snapshot_chunk_bytes: limit("small-snapshots", 256 << 10, 333),
            snapshot_chunks: 3,
            snapshot_bytes: 1 << 30,
            compare_every: Duration::ZERO,
            lease: Duration::ZERO,
            drift_millionths: 10_000,
        }
    }
}

/// Settings that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A setting is zero and must not be.
    #[error("`{name}` is zero; give it a positive value")]
    Zero {
        /// The setting.
        name: &'static str,
    },
    /// The largest command does not fit into the backlog, so it would always be refused as
    /// overload.
    #[error(
        "a command of {command_bytes} bytes does not fit into a backlog of {uncommitted_bytes} \
         bytes; raise `uncommitted_bytes`"
    )]
    CommandAboveBacklog {
        /// The largest command.
        command_bytes: usize,
        /// The size of the backlog.
        uncommitted_bytes: usize,
    },
    /// Snapshot chunks of this size would delay more urgent messages.
    #[error(
        "snapshot chunks of {chunk_bytes} bytes are too large; set `snapshot_chunk_bytes` to at most 1 MiB"
    )]
    ChunkTooLarge {
        /// The configured size.
        chunk_bytes: usize,
    },
    /// The leader would probe followers before it tells them of a commit.
    #[error(
        "`commit_notice_after` ({commit_notice_after:?}) must be shorter than `resend_after` \
         ({resend_after:?}); lower it"
    )]
    NoticeTooLate {
        /// The configured delay of commit notices.
        commit_notice_after: Duration,
        /// The configured time after which an answer is overdue.
        resend_after: Duration,
    },
}
