//! Replication lag: how far each replica is behind, as known to the leader.

use std::time::Duration;

use quorate_core::internal::state_bytes_of;
use quorate_core::{
    ClusterTime, Instant, Lag, LogIndex, LogView as _, PeerState, Position, Replica, mutant,
};

use crate::log::Log;
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

/// The append times of the entries after a peer's positions. They are kept because compaction
/// removes the entries from the log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AppendTimes(pub(crate) [Option<(LogIndex, ClusterTime)>; 3]);

impl AppendTimes {
    /// Stores the times of the entries after `positions` that `log` still holds.
    pub(crate) fn update(&mut self, log: &Log, positions: [LogIndex; 3]) {
        for (note, index) in self.0.iter_mut().zip(positions) {
            if let Some(entry) = log.entry(index.next()) {
                *note = Some((index, entry.time));
            }
        }
    }

    fn time_behind(&self, index: LogIndex) -> Option<ClusterTime> {
        self.0.iter().flatten().find(|(noted, _)| *noted == index).map(|(_, time)| *time)
    }
}

impl Replicator {
    /// The progress of each replica, this leader included, in order of their ids; empty on a
    /// follower. `O(missing entries)`.
    #[must_use]
    pub fn replicas(&self, now: Instant) -> Vec<Replica> {
        self.replicas_at(now, self.log.commit())
    }

    /// As [`replicas`](Self::replicas), on a leader that has applied only the entries up to `applied`.
    #[must_use]
    pub fn replicas_at(&self, now: Instant, applied: LogIndex) -> Vec<Replica> {
        let Some(leading) = &self.leading else { return Vec::new() };
        let tip = self.log.tip().index;
        let commit = self.log.commit();
        let none = AppendTimes::default();
        let itself = Replica {
            id: self.me.clone(),
            state: PeerState::Streaming,
            silent_for: Some(Duration::ZERO),
            sent: self.position(now, tip, tip, &none),
            received: self.position(now, tip, tip, &none),
            durable: self.position(now, self.log.durable().index, tip, &none),
            applied: self.position(now, applied, commit, &none),
        };
        let replica_of = |peer: &Peer| {
            let progress = peer.progress();
            let at = |index, target| self.position(now, index, target, peer.append_times());
            let counted = if mutant!("lag-counts-sent") { progress.sent } else { progress.durable };
            let durable = at(counted, tip);
            // Before the first answer `sent` is a guess.
            let sent = if progress.last_heard.is_some() { progress.sent } else { progress.durable };
            Replica {
                sent: at(sent.max(progress.durable), tip),
                received: durable,
                durable,
                applied: at(progress.commit, commit),
                state: progress.state,
                silent_for: progress.last_heard.map(|heard| now.since(heard)),
                id: progress.id,
            }
        };
        let mut replicas: Vec<Replica> = leading.peers.iter().map(replica_of).collect();
        let place = replicas.partition_point(|replica| replica.id < itself.id);
        replicas.insert(place, itself);
        replicas
    }

    /// The position `index` and its lag behind `target`.
    fn position(
        &self,
        now: Instant,
        index: LogIndex,
        target: LogIndex,
        append_times: &AppendTimes,
    ) -> Position {
        let log = &self.log;
        let index = index.min(target);
        let entries = target.0 - index.0;
        if entries == 0 {
            return Position { index, lag: Lag::default() };
        }
        let is_retained = index >= log.base().index;
        let snapshot = if is_retained { None } else { log.snapshot() };
        let from = snapshot.map_or(index, |snapshot| snapshot.last.index);
        let state = snapshot.map_or(0, state_bytes_of);
        let oldest = if mutant!("lag-age-of-newest") { target } else { index.next() };
        let appended =
            if is_retained { log.time_at(oldest) } else { append_times.time_behind(index) };
        // If the time is unknown, the missing entry is at least as old as the last compacted entry.
        let appended = appended.or_else(|| log.time_at(log.base().index)).unwrap_or_default();
        let age = self.cluster_time(now).0.saturating_sub(appended.0);
        let lag = Lag {
            entries,
            bytes: state + log.sizes(from, target) as u64,
            age: Duration::from_micros(age),
        };
        Position { index, lag }
    }
}
