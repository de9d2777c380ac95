//! [`MultiMaster`]: the state machine of a master. It accepts writes, and replicates them by push and by anti-entropy
//! pulls.

mod anti_entropy;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::{Instant, Machine, NodeId, Outbox, mutant};

use crate::crdt_store::{Change, Received, Store};
use crate::io::{ConsistencyLevel, Input, MasterStatus, Output, RequestId, Write, WriteError};
use crate::limits::{DATA_BYTES_MAX, NAME_BYTES_MAX, PENDING_MAX, VALUE_BYTES_MAX};
use crate::lww_cell::{Cell, Key, Value};
use crate::master::tombstones::{FORGET_EVERY, FORGET_NEXT};
use crate::message::{Body, Message};
use crate::ordered_delivery::Arrival;
use crate::peer::{Peer, Pull, SILENT_PEERS_WAIT};
use crate::pending_writes::{PendingWrite, PendingWrites};
use crate::reconcile::{reconcile, whole_pull};
use crate::version_vector::{Actor, VersionVector};

/// One of several masters. Each accepts writes at any time, and all of them converge.
///
/// ```
/// use quorate_core::{Instant, Machine, NodeId, Outbox};
/// use quorate_multi_master::*;
/// use std::time::Duration;
///
/// let me = NodeId::new("a").unwrap();
/// let now = Instant::ZERO;
/// let mut out = Outbox::new();
/// let mut master = MultiMaster::new(me.clone(), Actor(7), Store::default(), now);
/// master.handle(now, Input::Masters([me].into()), &mut out);
/// let input = Input::Write {
///     id: RequestId(1),
///     write: Write::Add { name: "visits".into(), by: 2 },
///     level: ConsistencyLevel::Eventual,
///     wall: 0,
///     within: Duration::from_secs(1),
/// };
/// master.handle(now, input, &mut out);
/// assert_eq!(master.store().count("visits"), 2);
/// assert!(matches!(out.as_slice(), [.., Output::Persist(_), Output::Answer { .. }]));
/// ```
#[derive(Debug)]
pub struct MultiMaster {
    me: NodeId,
    actor: Actor,
    store: Store,
    /// Whether this master accepts writes. With an empty data directory it first needs an exchange: otherwise its
    /// stamps could be lower than those of writes that it has lost.
    is_ready: bool,
    /// When an empty master that has met only empty peers stops waiting for the silent ones.
    ready_at: Option<Instant>,
    is_removed: bool,
    /// All other masters that were ever known. Until the first list arrives, those of the journal count as listed.
    peers: BTreeMap<NodeId, Peer>,
    /// The connected nodes, whether or not they are masters.
    connected: BTreeSet<NodeId>,
    part_bytes: usize,
    /// The number of tickets and requests so far.
    count: u64,
    pull: Option<Pull>,
    /// A pull that ended before its last part. Another one continues it.
    interrupted: Option<Pull>,
    /// When to look for writes of interrupted pulls, and the last key that was looked at.
    adopt: Option<(Instant, Option<Key>)>,
    /// The highest writes that the journal had beyond `seen`, as after damage. This master may have acknowledged them,
    /// but no peer pulls them until they are adopted.
    unclaimed: VersionVector,
    /// Writes that this master lacked, and when to pull them if they have not arrived until then.
    missing: Option<(Instant, VersionVector)>,
    pending: PendingWrites,
    /// When to look for deletions that every master has.
    forget_at: Option<Instant>,
}

impl MultiMaster {
    /// A master with the data of its journal. `actor` must be drawn at random for each start. The
    /// first input must be the list of masters.
    #[must_use]
    pub fn new(me: NodeId, actor: Actor, mut store: Store, now: Instant) -> Self {
        store.index();
        let writes = store.cells().map(|(_, cell)| cell.id);
        let unclaimed = writes.filter(|id| !store.seen().covers(*id)).collect();
        let others = store.masters().iter().filter(|master| **master != me);
        Self {
            peers: others.map(|id| (id.clone(), Peer::new(actor, now))).collect(),
            connected: BTreeSet::new(),
            me,
            actor,
            is_ready: !store.seen().is_empty(),
            ready_at: None,
            is_removed: false,
            part_bytes: PART_BYTES,
            count: 0,
            pull: None,
            interrupted: None,
            adopt: Some((now + ADOPT_AFTER, None)),
            unclaimed,
            missing: None,
            pending: PendingWrites::default(),
            forget_at: store.has_deletions().then_some(now + FORGET_EVERY),
            store,
        }
    }

    /// The largest part of the data that is sent at once, in bytes. Default 256 KiB.
    #[must_use]
    pub const fn part_bytes(mut self, bytes: usize) -> Self {
        self.part_bytes = bytes;
        self
    }

    /// The data of this master.
    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Whether this master accepts writes at level `eventual`.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.is_ready && !self.is_removed
    }

    /// How many writes this master has yet to copy, of those that a peer had when it connected. `None` if it has caught
    /// up, and zero if it is empty and doesn't know yet.
    #[must_use]
    pub fn left_to_copy(&self) -> Option<u64> {
        // A master with data doesn't wait for a peer that is gone.
        let is_awaited =
            |peer: &&Peer| (peer.is_listed && !self.is_ready) || peer.is_source(&self.store);
        let sources = self.peers.values().filter(is_awaited);
        let writes = sources.map(|peer| peer.left_to_copy(&self.store)).max().unwrap_or(0);
        (writes > 0 || !self.is_ready).then_some(writes)
    }

    /// Whether this master has all writes that the reachable masters had when they connected. A master gets 3 s to report,
    /// after this one has started and after each new connection.
    #[must_use]
    pub fn has_caught_up(&self, now: Instant) -> bool {
        let is_awaited = |peer: &Peer| peer.had.is_none() && now < peer.awaited_until;
        self.left_to_copy().is_none() && !self.listed().any(is_awaited)
    }

    /// Makes an empty master ready if there is nothing to copy. Otherwise the end of its pull does that.
    fn check_ready(&mut self, now: Instant) {
        let ready_at = self.ready_at.take().unwrap_or(now + SILENT_PEERS_WAIT);
        let store = &self.store;
        let has_data = |peer: &Peer| {
            peer.left_to_copy(store) > 0 || peer.has_more(store) || peer.shows_old_copy(store)
        };
        if self.is_ready || self.listed().any(has_data) {
            return;
        }
        let reports = self.listed().filter(|peer| peer.offered.is_some()).count();
        if reports == self.listed().count() || ready_at <= now {
            self.is_ready = true;
        } else if reports > 0 {
            self.ready_at = Some(ready_at);
        }
    }

    /// All other masters that this data directory ever knew, and how far they are behind.
    #[must_use]
    pub fn status(&self) -> Vec<MasterStatus> {
        let others = self.store.masters().iter().filter(|master| **master != self.me);
        let mut writes = self.store.seen().clone();
        writes.join(&self.unclaimed);
        let status = |master: &NodeId| {
            let peer = self.peers.get(master);
            let reachable = peer.is_some_and(|peer| peer.had.is_some());
            let lag = peer.and_then(Peer::last_known).map(|had| writes.count_missing_in(had));
            MasterStatus { master: master.clone(), reachable, lag }
        };
        others.map(status).collect()
    }

    fn set_masters(&mut self, now: Instant, mut list: BTreeSet<NodeId>, out: &mut Outbox<Output>) {
        self.is_removed = false;
        list.insert(self.me.clone());
        self.remember_masters(now, list.iter().cloned(), out);
        for (id, peer) in &mut self.peers {
            peer.is_listed = list.contains(id);
        }
        self.check_ready(now);
    }

    /// The other masters of the current list.
    fn listed(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.is_listed)
    }

    fn connect(&mut self, now: Instant, id: &NodeId, out: &mut Outbox<Output>) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.is_connected = true;
            peer.awaited_until = now + SILENT_PEERS_WAIT;
            peer.tell_at = now;
        }
        self.restart_lane(now, id, out);
    }

    /// Remembers masters permanently, because each of them may hold deleted writes.
    fn remember_masters(
        &mut self,
        now: Instant,
        masters: impl IntoIterator<Item = NodeId>,
        out: &mut Outbox<Output>,
    ) {
        let is_new = |id: &NodeId| !self.store.masters().contains(id);
        let new: Vec<NodeId> = masters.into_iter().filter(is_new).collect();
        for id in &new {
            if *id != self.me {
                let mut peer = Peer::new(self.actor, now);
                peer.is_listed = false;
                self.peers.insert(id.clone(), peer);
                if self.connected.contains(id) {
                    self.connect(now, id, out);
                }
            }
        }
        if !new.is_empty() {
            self.apply_and_persist(Change::Masters(new), out);
        }
    }

    /// Applies the data of a peer. The rescued writes come first, so that a crash in between loses none.
    fn apply_received(&mut self, mut change: Change, out: &mut Outbox<Output>) {
        for first in reconcile(&self.store, self.actor, &mut change) {
            self.apply_and_persist(first, out);
        }
        self.apply_and_persist(change, out);
    }

    fn apply_and_persist(&mut self, change: Change, out: &mut Outbox<Output>) {
        let conflicts = self.store.apply(&change);
        out.push(Output::Persist(change));
        for conflict in conflicts {
            out.push(Output::Conflict(conflict));
        }
    }

    /// Schedules the reports and timers that follow a change of the data. `from` is waiting for an acknowledgement, so
    /// it is told at once.
    fn schedule_after_change(&mut self, now: Instant, from: Option<&NodeId>) {
        for (id, peer) in &mut self.peers {
            let delay = if Some(id) == from { Duration::ZERO } else { TELL_AFTER };
            peer.tell_at = peer.tell_at.min(now + delay);
        }
        if self.store.has_deletions() {
            self.forget_at.get_or_insert(now + FORGET_EVERY);
        }
    }

    /// The change for `write`, and how many disks must have it.
    fn prepare_write(
        &self,
        write: Write,
        level: ConsistencyLevel,
        wall: u64,
    ) -> Result<(Change, usize), WriteError> {
        let reachable = 1 + self.listed().filter(|peer| peer.had.is_some()).count();
        let needed = level.disks(1 + self.listed().count());
        let waiting = self.pending.len();
        if self.is_removed {
            return Err(WriteError::Removed);
        }
        if !self.is_ready && !mutant!("merged-empty-master-writes") {
            return Err(WriteError::Empty);
        }
        if reachable < needed {
            return Err(WriteError::Unavailable { level, needed, reachable });
        }
        if needed > 1 && waiting >= PENDING_MAX {
            return Err(WriteError::Busy { waiting });
        }
        let (key, value) = self.key_and_value(write)?;
        if self.store.grows_to(&key, &value).is_some_and(|bytes| bytes > DATA_BYTES_MAX) {
            return Err(WriteError::Full { max: DATA_BYTES_MAX });
        }
        Ok((self.store.write(self.actor, wall, key, value), needed))
    }

    fn key_and_value(&self, write: Write) -> Result<(Key, Value), WriteError> {
        let (key, value) = match write {
            Write::Set { name, value } => (Key::Register(name), Value::Bytes(value)),
            Write::Delete { name } => (Key::Register(name), Value::Deleted),
            Write::Insert { name, element } => (Key::Element(name, element), Value::Inserted),
            Write::Remove { name, element } => (Key::Element(name, element), Value::Deleted),
            Write::Add { name, by } => {
                let sum = self.store.sum_of(&name, self.actor).checked_add(by);
                (Key::Counter(name, self.actor), Value::Sum(sum.ok_or(WriteError::Overflow)?))
            }
        };
        let name_bytes = key.name().len();
        if name_bytes == 0 || name_bytes > NAME_BYTES_MAX {
            return Err(WriteError::Name { bytes: name_bytes, max: NAME_BYTES_MAX });
        }
        let bytes = match (&key, &value) {
            (Key::Element(_, element), _) => element.len(),
            (_, Value::Bytes(bytes)) => bytes.len(),
            _ => 0,
        };
        if bytes > VALUE_BYTES_MAX {
            return Err(WriteError::TooLarge { bytes, max: VALUE_BYTES_MAX });
        }
        Ok((key, value))
    }

    /// Writes to the local disk, and then sends the write to all peers.
    fn publish(&mut self, now: Instant, change: Change, out: &mut Outbox<Output>) {
        let Change::Merge(Received { cells, .. }) = &change else { return };
        let cells = cells.clone();
        debug_assert!(
            cells.iter().all(|(_, cell)| !self.store.seen().covers(cell.id)),
            "peers would ignore a write whose number was used before"
        );
        self.apply_and_persist(change, out);
        self.schedule_after_change(now, None);
        for (to, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.is_open()) {
            for (key, cell) in &cells {
                let message = peer.lane.send(Body::Write(key.clone(), cell.clone()));
                send(out, to, message);
            }
        }
    }

    /// Acknowledges the latest write, which has the request `id`, once `needed` disks have it.
    fn confirm(
        &mut self,
        id: RequestId,
        needed: usize,
        deadline: Instant,
        out: &mut Outbox<Output>,
    ) {
        if needed == 1 || mutant!("merged-level-not-awaited") {
            // The driver holds the response back until the local disk has the write.
            return out.push(Output::Answer { id, outcome: Ok(()) });
        }
        let number = self.store.seen().get(self.actor);
        self.pending.insert(number, PendingWrite { id, needed, deadline });
    }

    fn receive(&mut self, now: Instant, from: &NodeId, message: Message, out: &mut Outbox<Output>) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        match peer.lane.receive(message) {
            Arrival::Next(body) => {
                peer.heard_at = now;
                self.handle_body(now, from, body, out);
            }
            Arrival::Leftover => {}
            Arrival::Broken => self.restart_lane(now, from, out),
            Arrival::Opened { is_new, knows_ours } => {
                let has_begun = peer.lane.has_begun();
                if is_new {
                    peer.lane_opened(now);
                    // The request may be lost.
                    self.interrupt_pull(now, from);
                }
                if !knows_ours && has_begun {
                    self.restart_lane(now, from, out);
                } else if !knows_ours {
                    self.open_lane(now, from, out);
                }
            }
        }
    }

    /// Restarts the lane from `id`, which discards the messages that it has sent so far.
    fn restart_lane(&mut self, now: Instant, id: &NodeId, out: &mut Outbox<Output>) {
        self.count += 1;
        if let Some(peer) = self.peers.get_mut(id) {
            peer.restart(self.count);
        }
        self.interrupt_pull(now, id);
        self.open_lane(now, id, out);
    }

    /// Asks `id` to begin a lane with the ticket of this master.
    fn open_lane(&mut self, now: Instant, id: &NodeId, out: &mut Outbox<Output>) {
        if let Some(peer) = self.peers.get_mut(id).filter(|peer| peer.is_connected) {
            peer.open_at = Some(now + OPEN_EVERY);
            out.push(Output::Send { to: id.clone(), message: peer.lane.open() });
        }
    }

    fn handle_body(&mut self, now: Instant, from: &NodeId, body: Body, out: &mut Outbox<Output>) {
        match body {
            Body::Have { seen, forgotten, masters, .. } => {
                self.remember_masters(now, masters, out);
                self.handle_report(now, from, &seen, &forgotten, out);
            }
            Body::Write(key, cell) => self.handle_write(now, from, key, cell, out),
            Body::Pull { request, after, complete } => {
                self.send_part(from, request, after.as_ref(), complete, out);
            }
            Body::Part { request, received, next, forgotten } => {
                self.handle_part(now, request, received, next, forgotten, out);
            }
        }
    }

    /// The peer `from` has reported the writes on its disk.
    fn handle_report(
        &mut self,
        now: Instant,
        from: &NodeId,
        seen: &VersionVector,
        forgotten: &VersionVector,
        out: &mut Outbox<Output>,
    ) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let is_first = peer.had.is_none();
        peer.had.get_or_insert_default().join(seen);
        peer.forgotten.join(forgotten);
        peer.open_at = None;
        if peer.offered.is_none() && self.store.seen().is_empty() && !seen.is_empty() {
            // This master may have taken the cluster for a new one.
            self.is_ready = false;
        }
        if is_first {
            peer.offered = Some(seen.clone());
        }
        self.check_ready(now);
        if seen.get(self.actor) > 0 {
            self.pending.settle(&self.acked(), out);
        }
        self.look_for_missing(if is_first { now } else { now + MISSING_AFTER });
    }

    /// The highest write of this process on the disk of each reachable peer of the list.
    fn acked(&self) -> Vec<u64> {
        let had = self.listed().filter_map(|peer| peer.had.as_ref());
        had.map(|had| had.get(self.actor)).collect()
    }

    fn handle_write(
        &mut self,
        now: Instant,
        from: &NodeId,
        key: Key,
        cell: Cell,
        out: &mut Outbox<Output>,
    ) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let id = cell.id;
        if let Some(had) = &mut peer.had {
            had.raise(id);
        }
        if !peer.is_usable(&self.store) {
            return;
        }
        if !self.is_ready {
            peer.early.push(key, cell);
            return self.look_for_missing(now + MISSING_AFTER);
        }
        let next = self.store.seen().get(id.actor) + 1;
        if id.number != next && !mutant!("merged-gap-raises-seen") {
            if id.number > next {
                peer.early.push(key, cell);
            }
            return self.look_for_missing(now + MISSING_AFTER);
        }
        let seen = [id].into_iter().collect();
        let stamp = self.store.rank();
        self.apply_received(Change::Merge(Received { cells: vec![(key, cell)], seen, stamp }), out);
        self.schedule_after_change(now, Some(from));
    }
}

impl Machine for MultiMaster {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        match input {
            Input::Write { id, write, level, wall, within } => {
                match self.prepare_write(write, level, wall) {
                    Ok((change, needed)) => {
                        self.publish(now, change, out);
                        self.confirm(id, needed, now + within, out);
                    }
                    Err(error) => out.push(Output::Answer { id, outcome: Err(error) }),
                }
            }
            Input::Received { from, message } => self.receive(now, &from, message, out),
            Input::Connected(id) => {
                self.connect(now, &id, out);
                self.connected.insert(id);
            }
            Input::Lost(id) => {
                self.connected.remove(&id);
                if let Some(peer) = self.peers.get_mut(&id) {
                    peer.is_connected = false;
                }
                self.restart_lane(now, &id, out);
            }
            Input::Masters(list) => self.set_masters(now, list, out),
            Input::Removed => self.is_removed = true,
            Input::Restore { id, backup } => {
                self.apply_received(whole_pull(&self.store, &backup, self.actor), out);
                self.is_ready |= !self.store.seen().is_empty();
                self.schedule_after_change(now, None);
                out.push(Output::Answer { id, outcome: Ok(()) });
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let is_silent = |peer: &Peer| peer.silent_at().is_some_and(|at| at <= now);
        let silent: Vec<NodeId> = self
            .peers
            .iter()
            .filter(|(_, peer)| is_silent(peer))
            .map(|(id, _)| id.clone())
            .collect();
        for id in silent {
            self.restart_lane(now, &id, out);
        }
        for (id, peer) in &mut self.peers {
            if peer.is_connected && peer.open_at.is_some_and(|at| at <= now) {
                peer.open_at = Some(now + OPEN_EVERY);
                out.push(Output::Send { to: id.clone(), message: peer.lane.open() });
            }
            if peer.tell_at <= now {
                peer.tell_at = now + TELL_EVERY;
                send(out, id, peer.tell(&self.store));
            }
        }
        if let Some((_, numbers)) = self.missing.take_if(|(at, _)| *at <= now) {
            if self.store.seen().includes(&numbers) {
                // Later writes may be on their way.
                self.look_for_missing(now + MISSING_AFTER);
            } else {
                self.start_pull(out);
            }
        }
        if self.ready_at.is_some_and(|at| at <= now) {
            self.check_ready(now);
        }
        self.pending.expire(now, &self.acked(), out);
        if self.forget_at.is_some_and(|at| at <= now) {
            let every = if self.forget_deletions() { FORGET_NEXT } else { FORGET_EVERY };
            self.forget_at = self.store.has_deletions().then_some(now + every);
        }
        if let Some((_, after)) = self.adopt.take_if(|(at, _)| *at <= now) {
            self.adopt(now, after.as_ref(), out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let peers = self.peers.values().flat_map(|peer| {
            let open_at = if peer.is_connected { peer.open_at } else { None };
            [Some(peer.tell_at), open_at, peer.silent_at()]
        });
        let adopt = self.adopt.as_ref().map(|(at, _)| *at);
        let missing = self.missing.as_ref().map(|(at, _)| *at);
        let others = [adopt, missing, self.pending.deadline(), self.forget_at, self.ready_at];
        peers.chain(others).flatten().min()
    }
}

fn send(out: &mut Outbox<Output>, to: &NodeId, message: Option<Message>) {
    if let Some(message) = message {
        out.push(Output::Send { to: to.clone(), message });
    }
}

/// The time until a new lane is requested again.
const OPEN_EVERY: Duration = Duration::from_secs(1);

/// How often a master without changes reports its writes to its peers.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// How long after a change it is reported to the peers that are not waiting for an acknowledgement.
const TELL_AFTER: Duration = Duration::from_secs(1);

/// The time for a write to arrive from its writer, after another peer has reported it.
const MISSING_AFTER: Duration = Duration::from_millis(100);

/// The default of [`MultiMaster::part_bytes`].
const PART_BYTES: usize = 256 << 10;

/// How long after a part a master looks for writes of interrupted pulls.
const ADOPT_AFTER: Duration = Duration::from_secs(10);
