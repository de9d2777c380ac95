//! [`Peer`]: the state of another master, as this one knows it.

use std::time::Duration;

use quorate_core::{Instant, NodeId};

use crate::crdt_store::Store;
use crate::early_writes::EarlyWrites;
use crate::lww_cell::Key;
use crate::message::{Body, Message};
use crate::ordered_delivery::Lane;
use crate::version_vector::{Actor, VersionVector};

/// Another master.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) lane: Lane,
    /// Whether it is in the current list. A removed master still exchanges data, because it may have the only copy of
    /// an acknowledged write, but nothing waits for it or counts on its disk.
    pub(crate) is_listed: bool,
    pub(crate) is_connected: bool,
    /// The writes on its disk; `None` until it has reported them in the current lane.
    pub(crate) had: Option<VersionVector>,
    /// The last value of `had` in an earlier lane. The peer may have lost its disk since, so only the lag uses this.
    had_before: Option<VersionVector>,
    /// Until when a returning master waits for its first report, after the start or a new connection.
    pub(crate) awaited_until: Instant,
    /// The writes in the first report of its latest lane. Unlike `had`, this outlasts the connection.
    pub(crate) offered: Option<VersionVector>,
    /// The deletions that it has forgotten.
    pub(crate) forgotten: VersionVector,
    /// Its writes in the current lane that could not be applied yet.
    pub(crate) early: EarlyWrites,
    /// The writes that this master has reported to it in the current lane.
    told_seen: VersionVector,
    /// The forgotten deletions that this master has reported to it in the current lane.
    told_forgotten: VersionVector,
    /// When to report the writes of this master to it again.
    pub(crate) tell_at: Instant,
    /// When its last message arrived.
    pub(crate) heard_at: Instant,
    /// When to open the lane from it again; `None` if it has responded.
    pub(crate) open_at: Option<Instant>,
}

impl Peer {
    pub(crate) fn new(me: Actor, now: Instant) -> Self {
        Self {
            lane: Lane::new(me),
            is_listed: true,
            is_connected: false,
            had: None,
            had_before: None,
            awaited_until: now + SILENT_PEERS_WAIT,
            offered: None,
            forgotten: VersionVector::default(),
            early: EarlyWrites::default(),
            told_seen: VersionVector::default(),
            told_forgotten: VersionVector::default(),
            tell_at: now,
            heard_at: now,
            open_at: None,
        }
    }

    /// Rejects the messages that the peer has sent so far, and forgets its reports.
    pub(crate) fn restart(&mut self, count: u64) {
        self.lane.restart(count);
        if let Some(had) = self.had.take() {
            self.had_before = Some(had);
        }
        self.early = EarlyWrites::default();
        self.forgotten = VersionVector::default();
    }

    /// The writes that were on its disk when it last reported.
    pub(crate) fn last_known(&self) -> Option<&VersionVector> {
        self.had.as_ref().or(self.had_before.as_ref())
    }

    /// When it will count as unreachable, unless another message arrives.
    pub(crate) fn silent_at(&self) -> Option<Instant> {
        self.had.is_some().then(|| self.heard_at + SILENT_MAX)
    }

    /// The peer has opened a new lane and knows nothing yet.
    pub(crate) fn lane_opened(&mut self, now: Instant) {
        self.told_seen = VersionVector::default();
        self.told_forgotten = VersionVector::default();
        self.tell_at = now;
    }

    /// Whether messages can be sent to the peer.
    pub(crate) const fn is_open(&self) -> bool {
        self.is_connected && self.lane.is_open()
    }

    /// Reports the writes on the disk of this master to the peer.
    pub(crate) fn tell(&mut self, store: &Store) -> Option<Message> {
        if !self.is_open() {
            return None;
        }
        let seen = store.seen();
        let forgotten = &store.forgotten().writes;
        let body = Body::Have {
            seen: seen.above(&self.told_seen),
            forgotten: forgotten.above(&self.told_forgotten),
            stamp: store.rank(),
            masters: store.masters().to_vec(),
        };
        self.told_seen = seen.clone();
        self.told_forgotten = forgotten.clone();
        self.lane.send(body)
    }

    /// Whether its data can be merged: it has reported its writes, and it is not an old copy. An old copy lacks
    /// deletions that this master has forgotten.
    pub(crate) fn is_usable(&self, store: &Store) -> bool {
        self.had.as_ref().is_some_and(|had| had.includes(&store.forgotten().writes))
    }

    /// Whether this master may pull from it. If each lacks a deletion that the other has forgotten, neither can wait
    /// for the other to catch up first.
    pub(crate) fn is_source(&self, store: &Store) -> bool {
        self.is_usable(store) || self.shows_old_copy(store)
    }

    /// Whether it has reported all `writes`.
    pub(crate) fn has(&self, writes: Option<&VersionVector>) -> bool {
        match (&self.had, writes) {
            (Some(had), Some(writes)) => had.includes(writes),
            _ => false,
        }
    }

    /// Whether it has a write that this master lacks.
    pub(crate) fn has_more(&self, store: &Store) -> bool {
        self.had.as_ref().is_some_and(|had| !store.seen().includes(had))
    }

    /// How many of the writes that it had when it connected this master still lacks.
    pub(crate) fn left_to_copy(&self, store: &Store) -> u64 {
        self.offered.as_ref().map_or(0, |offered| offered.count_missing_in(store.seen()))
    }

    /// Whether this master holds an old copy, since it lacks a deletion that the peer has forgotten.
    pub(crate) fn shows_old_copy(&self, store: &Store) -> bool {
        !store.seen().includes(&self.forgotten)
    }
}

/// The data that this master requests from a peer, in parts. Each part is merged at once.
#[derive(Debug)]
pub(crate) struct Pull {
    pub(crate) from: NodeId,
    pub(crate) request: u64,
    /// Whether the data replaces an old copy.
    pub(crate) complete: bool,
    /// The last key of the parts so far.
    pub(crate) after: Option<Key>,
    /// The writes that count as seen after the last part: those that the sender had seen before the
    /// first one. Later writes may belong to keys of earlier parts.
    pub(crate) seen: Option<VersionVector>,
}

/// The longest silence of a reachable peer, which reports its writes every 10 s.
const SILENT_MAX: Duration = Duration::from_secs(25);

/// How long a master waits for the report of another one, which may have data: three attempts to open its lane.
pub(crate) const SILENT_PEERS_WAIT: Duration = Duration::from_secs(3);
