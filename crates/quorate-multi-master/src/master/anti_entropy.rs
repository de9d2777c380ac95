//! Anti-entropy: a master pulls the writes that it lacks from a peer, part by part.

use quorate_core::{Instant, NodeId, Outbox, mutant};

use crate::crdt_store::{Change, Forgotten, Received};
use crate::early_writes::EarlyWrites;
use crate::io::Output;
use crate::lww_cell::Key;
use crate::master::{ADOPT_AFTER, MultiMaster, send};
use crate::message::Body;
use crate::peer::{Peer, Pull};
use crate::version_vector::VersionVector;

impl MultiMaster {
    pub(super) fn interrupt_pull(&mut self, now: Instant, from: &NodeId) {
        if let Some(pull) = self.pull.take_if(|pull| pull.from == *from) {
            // Only a pull that has received a part is worth resuming.
            self.interrupted = pull.seen.is_some().then_some(pull);
            self.look_for_missing(now);
        }
    }

    /// Responds to a pull with the next part of the data: all cells if the pull is `complete`, otherwise those that
    /// the peer lacks.
    pub(super) fn send_part(
        &mut self,
        to: &NodeId,
        request: u64,
        after: Option<&Key>,
        complete: bool,
        out: &mut Outbox<Output>,
    ) {
        let Some(peer) = self.peers.get_mut(to) else { return };
        let nothing = VersionVector::default();
        let known = match &peer.had {
            Some(had) if !complete => had,
            _ => &nothing,
        };
        let part = self.store.part(after, known, self.part_bytes);
        let received = Received {
            cells: part.cells,
            seen: self.store.seen().clone(),
            stamp: self.store.rank(),
        };
        let forgotten = self.store.forgotten().clone();
        let body = Body::Part { request, received, next: part.next, forgotten };
        send(out, to, peer.lane.send(body));
    }

    /// Schedules a pull if a peer has writes that this master lacks. Writes that are still in flight have until `at` to
    /// arrive.
    pub(super) fn look_for_missing(&mut self, at: Instant) {
        if self.pull.is_some() {
            return;
        }
        let store = &self.store;
        let has_more = |peer: &&Peer| peer.has_more(store) || peer.shows_old_copy(store);
        let sources = self.peers.values().filter(|peer| peer.is_source(store));
        let mut numbers = VersionVector::default();
        for peer in sources.filter(has_more) {
            numbers.join(&peer.forgotten);
            if let Some(had) = &peer.had {
                numbers.join(had);
            }
        }
        match &mut self.missing {
            Some((planned, _)) => *planned = at.min(*planned),
            None if !numbers.is_empty() => self.missing = Some((at, numbers)),
            None => {}
        }
    }

    /// Requests the missing writes from one peer.
    pub(super) fn start_pull(&mut self, out: &mut Outbox<Output>) {
        let store = &self.store;
        let can_help = |peer: &&mut Peer| {
            let has_more = peer.has_more(store) || peer.shows_old_copy(store);
            peer.is_open() && peer.is_source(store) && has_more
        };
        let mut peers = self.peers.iter_mut();
        let Some((from, peer)) = peers.find(|(_, peer)| can_help(peer)) else { return };
        self.count += 1;
        let request = self.count;
        let complete = peer.shows_old_copy(store);
        let (after, seen) = match self.interrupted.take() {
            Some(begun) if begun.complete == complete && peer.has(begun.seen.as_ref()) => {
                (begun.after, begun.seen)
            }
            _ => (None, None),
        };
        send(out, from, peer.lane.send(Body::Pull { request, after: after.clone(), complete }));
        self.pull = Some(Pull { from: from.clone(), request, complete, after, seen });
    }

    pub(super) fn handle_part(
        &mut self,
        now: Instant,
        request: u64,
        mut received: Received,
        next: Option<Key>,
        forgotten: Forgotten,
        out: &mut Outbox<Output>,
    ) {
        let Some(mut pull) = self.pull.take_if(|pull| pull.request == request) else { return };
        if !pull.complete && !self.store.seen().includes(&forgotten.writes) {
            // The sender has taken over forgotten deletions since its last report, so only its complete data will do.
            if let Some(peer) = self.peers.get_mut(&pull.from) {
                peer.forgotten.join(&forgotten.writes);
            }
            return self.look_for_missing(now);
        }
        let until =
            if next.is_some() && mutant!("merged-first-part-is-complete") { None } else { next };
        if until.is_some() {
            let Some(peer) = self.peers.get_mut(&pull.from) else { return };
            // The next part travels while the disk writes this one. The request after it waits for that.
            let body = Body::Pull { request, after: until.clone(), complete: pull.complete };
            send(out, &pull.from, peer.lane.send(body));
        }
        received.seen = pull.seen.unwrap_or(received.seen);
        let seen = received.seen.clone();
        let after = pull.after.take();
        if pull.complete {
            // The sender may have forgotten the deletion of an early write.
            for peer in self.peers.values_mut() {
                peer.early = EarlyWrites::default();
            }
        }
        let is_copy = pull.complete && !self.store.seen().is_empty();
        if pull.complete {
            let until = until.clone();
            let actor = self.actor;
            self.apply_received(
                Change::ReplaceRange { after, until, received, forgotten, actor },
                out,
            );
        } else {
            if until.is_some() {
                received.seen = VersionVector::default();
            }
            self.apply_received(Change::Merge(received), out);
        }
        if !matches!(self.adopt, Some((_, None))) {
            self.adopt = Some((now + ADOPT_AFTER, None));
        }
        if until.is_some() {
            self.pull = Some(Pull { after: until, seen: Some(seen), ..pull });
            return;
        }
        if is_copy {
            out.push(Output::CopyReplaced { from: pull.from });
        }
        self.is_ready = true;
        self.schedule_after_change(now, None);
        self.apply_early_writes(now, out);
        self.look_for_missing(now);
    }

    fn apply_early_writes(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let peers = self.peers.iter_mut();
        let early: Vec<_> = peers.map(|(id, peer)| (id.clone(), peer.early.take())).collect();
        for (from, writes) in early {
            for (key, cell) in writes {
                if cell.id.number > self.store.seen().get(cell.id.actor) {
                    self.handle_write(now, &from, key, cell, out);
                }
            }
        }
    }

    /// Renumbers the writes that an interrupted pull left behind and that no peer offers any more, as this master's
    /// own.
    pub(super) fn adopt(&mut self, now: Instant, after: Option<&Key>, out: &mut Outbox<Output>) {
        let store = &self.store;
        let is_done = |peer: &Peer| {
            let is_awaited = peer.is_listed && peer.had.is_none();
            !is_awaited && !peer.has_more(store) && !peer.shows_old_copy(store)
        };
        // Without a list of masters, one that has forgotten the deletion of such a write may exist.
        let may_adopt = !store.masters().is_empty() && self.peers.values().all(is_done);
        if self.pull.is_some() || !may_adopt {
            self.adopt = Some((now + ADOPT_AFTER, None));
            return;
        }
        let part = store.part(after, store.seen(), self.part_bytes);
        self.adopt = part.next.map(|next| (now, Some(next)));
        if self.adopt.is_none() {
            self.unclaimed = VersionVector::default();
        }
        if !part.cells.is_empty() {
            self.apply_and_persist(store.adopt(self.actor, part.cells), out);
            self.schedule_after_change(now, None);
        }
    }
}
