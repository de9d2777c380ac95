//! [`Inboxes`]: what each watch has received, and which scan is due next.
//!
//! Watches that keep up are at the same position, and share every scan. One whose inbox is full is left out, so it
//! delays nobody. It later gets scans of its own, until it has caught up with the others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv::{KeyChange, Revision, Seen, Watched};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::scan::{BYTES_MAX, CHANGES_MAX, Scan, Scanned, value_bytes};
use crate::connection::Fault;
use crate::state::rows::Commit;

#[derive(Default)]
pub(super) struct Inboxes {
    all: BTreeMap<InboxId, Inbox>,
    last_id: InboxId,
}

pub(super) type InboxId = u64;

pub(super) struct Inbox {
    prefix: Bytes,
    /// What the watch has not taken yet, each with the position after it.
    items: VecDeque<(Watched, Seen)>,
    bytes: usize,
    /// The position before `items`.
    taken: Seen,
    /// The position after `items`.
    scanned: Seen,
    /// A commit at or after `scanned`. While the database has it, it also has everything that the watch has received.
    anchor: Option<Commit>,
    /// Why the last scan failed.
    fault: Option<Fault>,
    /// When the next scan is due; `None` until the watch is first polled.
    due: Option<Instant>,
    /// The revision that the watch is waiting for, even if nothing changes.
    until: Option<Revision>,
    filled: Arc<Notify>,
}

pub(super) enum Next {
    /// An item and the position after it, or only a position that has reached `until`.
    Item(Option<Watched>, Seen),
    Failed(Fault),
    Empty,
}

impl Inboxes {
    pub(super) fn add(&mut self, inbox: Inbox) -> InboxId {
        self.last_id += 1;
        self.all.insert(self.last_id, inbox);
        self.last_id
    }

    pub(super) fn remove(&mut self, id: InboxId) {
        self.all.remove(&id);
    }

    /// What the watch `id` gets next, and whether its next scan is now due earlier.
    pub(super) fn take(
        &mut self,
        id: InboxId,
        until: Option<Revision>,
        now: Instant,
    ) -> Option<(Next, bool)> {
        let inbox = self.all.get_mut(&id)?;
        let due_before = inbox.scan_due();
        let next = inbox.take(until, now);
        Some((next, inbox.scan_due() != due_before))
    }

    /// Moves each scan that is due later to `time`.
    pub(super) fn scan_by(&mut self, time: Instant) {
        for due in self.all.values_mut().filter_map(|inbox| inbox.due.as_mut()) {
            *due = time.min(*due);
        }
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.all.values().filter_map(Inbox::scan_due).min()
    }

    /// The scan for the watch that has waited longest, with all watches that can share it.
    pub(super) fn plan(&self) -> Option<(Scan, Vec<InboxId>)> {
        let ready = || self.all.iter().filter(|(_, inbox)| inbox.scan_due().is_some());
        let (_, first) = ready().min_by_key(|(_, inbox)| (inbox.due, order(inbox.scanned)))?;
        let start = first.scanned;
        let mut scan = Scan { start, prefixes: BTreeSet::new(), anchors: BTreeSet::new() };
        let mut ids = Vec::new();
        for (id, inbox) in ready() {
            if order(inbox.scanned) >= order(start) && inbox.scanned.revision <= Scan::reach(start)
            {
                scan.prefixes.insert(inbox.prefix.clone());
                scan.anchors.extend(inbox.anchor);
                ids.push(*id);
            }
        }
        Some((scan, ids))
    }

    pub(super) fn deliver(&mut self, ids: &[InboxId], scanned: &Scanned, now: Instant) {
        let mut receivers = Vec::new();
        let mut has_gone_back = false;
        for (id, inbox) in &mut self.all {
            if ids.binary_search(id).is_err() {
                continue;
            }
            inbox.fault = None;
            let is_ahead = inbox.scanned.revision > scanned.head.revision;
            let is_lost = inbox.anchor.is_some_and(|anchor| scanned.lost.contains(&anchor));
            if is_ahead || is_lost || scanned.is_trimmed && inbox.scanned == scanned.start {
                has_gone_back |= is_ahead || !scanned.is_trimmed;
                inbox.skip_to(scanned.head, now);
            } else if !scanned.is_trimmed && inbox.scanned.revision <= scanned.end.revision {
                receivers.push(inbox);
            }
        }
        if has_gone_back {
            tracing::warn!(
                "PostgreSQL no longer has a commit that watches have seen, so they get a gap"
            );
        }
        distribute(&scanned.changes, &mut receivers);
        for inbox in receivers {
            inbox.advance(scanned, now);
        }
    }

    pub(super) fn fail(&mut self, ids: &[InboxId], fault: &Fault, now: Instant) {
        for id in ids {
            let Some(inbox) = self.all.get_mut(id) else { continue };
            inbox.fault = Some(fault.clone());
            inbox.due = Some(now + POLL_EVERY);
            inbox.filled.notify_one();
        }
    }
}

/// Looks up the beginnings of each key, so the time hardly depends on the number of idle watches.
fn distribute(changes: &[(KeyChange, Seen)], inboxes: &mut [&mut Inbox]) {
    if changes.is_empty() {
        return;
    }
    let mut by_prefix = BTreeMap::<Bytes, Vec<usize>>::new();
    for (index, inbox) in inboxes.iter().enumerate() {
        by_prefix.entry(inbox.prefix.clone()).or_default().push(index);
    }
    let lengths: BTreeSet<usize> = by_prefix.keys().map(Bytes::len).collect();
    for (change, after) in changes {
        let beginnings = lengths.iter().filter_map(|length| change.key.get(..*length));
        for index in beginnings.filter_map(|beginning| by_prefix.get(beginning)).flatten() {
            inboxes[*index].receive(change, *after);
        }
    }
}

impl Inbox {
    /// `last_read` is the commit that this process has read last, and from which `seen` usually comes.
    pub(super) fn new(prefix: Bytes, seen: Seen, last_read: Commit, filled: Arc<Notify>) -> Self {
        Self {
            prefix,
            items: VecDeque::new(),
            bytes: 0,
            taken: seen,
            scanned: seen,
            anchor: anchor(last_read).filter(|commit| commit.revision >= seen.revision),
            fault: None,
            due: None,
            until: None,
            filled,
        }
    }

    fn scan_due(&self) -> Option<Instant> {
        let has_room = self.items.len() < CHANGES_MAX && self.bytes < BYTES_MAX;
        if has_room { self.due } else { None }
    }

    fn take(&mut self, until: Option<Revision>, now: Instant) -> Next {
        if let Some((watched, after)) = self.items.pop_front() {
            if let Watched::Changed(change) = &watched {
                self.bytes -= value_bytes(change);
            }
            self.taken = if self.items.is_empty() { self.scanned } else { after };
            return Next::Item(Some(watched), self.taken);
        }
        self.taken = self.scanned;
        if until.is_some_and(|until| self.scanned.revision >= until) {
            self.until = None;
            return Next::Item(None, self.taken);
        }
        if let Some(fault) = self.fault.take() {
            return Next::Failed(fault);
        }
        let is_urgent = until.is_some() && until != self.until;
        if is_urgent || self.due.is_none() {
            self.due = Some(self.due.map_or(now, |due| due.min(now)));
        }
        self.until = until;
        Next::Empty
    }

    fn receive(&mut self, change: &KeyChange, after: Seen) {
        if order(after) > order(self.scanned) {
            self.bytes += value_bytes(change);
            self.items.push_back((Watched::Changed(change.clone()), after));
        }
    }

    fn advance(&mut self, scanned: &Scanned, now: Instant) {
        if order(scanned.end) > order(self.scanned) {
            self.scanned = scanned.end;
        }
        self.anchor = anchor(scanned.head);
        let has_more = scanned.end.revision < scanned.head.revision;
        self.due = Some(if has_more { now } else { now + POLL_EVERY });
        if !self.items.is_empty() || self.until.is_some() {
            self.filled.notify_one();
        }
    }

    /// Drops the items, which the database may no longer have.
    fn skip_to(&mut self, head: Commit, now: Instant) {
        let gap = Watched::Gap { from: self.taken.revision, to: head.revision };
        self.scanned = head.revision.into();
        self.items = [(gap, self.scanned)].into();
        self.bytes = 0;
        self.anchor = anchor(head);
        self.due = Some(now + POLL_EVERY);
        self.filled.notify_one();
    }
}

/// Empty tables have no commit that could be lost.
fn anchor(head: Commit) -> Option<Commit> {
    (head.stamp != 0).then_some(head)
}

const fn order(seen: Seen) -> (Revision, u32) {
    (seen.revision, seen.part)
}

const POLL_EVERY: Duration = Duration::from_millis(100);
