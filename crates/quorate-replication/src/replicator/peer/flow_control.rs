//! Flow control: sends entries to a follower in batches, and limits the messages and bytes in flight.

use std::ops::RangeInclusive;

use quorate_core::{Entry, Lane, LogId, LogIndex, LogView, Outbox, buggify};

use crate::io::Output;
use crate::log::Log;
use crate::replicator::peer::{Peer, SendContext};

impl Peer {
    pub(super) fn send_entries(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        let log = context.log;
        let config = context.config;
        let tip = self.send_limit(context);
        while self.next <= tip
            && self.inflight.len() < config.inflight_messages
            && (self.inflight_bytes < config.inflight_bytes)
            && (self.inflight.is_empty() || !buggify("one message on its way"))
        {
            let batch_bytes = if buggify("batch of one entry") { 1 } else { config.batch_bytes };
            let (entries, size) = batch(log, self.next..=tip, batch_bytes, self.is_witness);
            let Some(last) = entries.last().map(|entry| entry.id.index) else { return };
            if self.inflight.is_empty() {
                let live = self.next > self.end_at_last_flush || last == tip;
                self.lane = if live { Lane::Live } else { Lane::CatchUp };
            } else if self.lane == Lane::CatchUp && last == tip {
                // The peer lacks only this batch. Wait until the slower lane is empty, then change
                // the lane.
                return;
            }
            let prev = self.next.previous();
            let Some(term) = log.term_at(prev) else { return };
            self.append(context, self.lane, LogId { term, index: prev }, entries, out);
            self.commit_sent = self.commit_sent.max(log.commit().min(last));
            self.next = last.next();
            self.inflight.push_back((last, size));
            self.inflight_bytes += size;
        }
    }
}

/// The first entries of `range` up to a size of `batch_bytes`, at least one, and their size. For a
/// witness the entries come without content, so that a whole backlog fits into one message. The
/// witness needs the last entry of the backlog to let the rest commit.
fn batch(
    log: &Log,
    range: RangeInclusive<LogIndex>,
    batch_bytes: usize,
    for_witness: bool,
) -> (Vec<Entry>, usize) {
    let mut entries = Vec::new();
    let mut size = 0;
    for entry in log.entries(range) {
        let entry = if for_witness {
            Entry { payload: entry.payload.for_witness(), ..*entry }
        } else {
            entry.clone()
        };
        if size > 0 && size + entry.size_bytes() > batch_bytes {
            break;
        }
        size += entry.size_bytes();
        entries.push(entry);
    }
    (entries, size)
}
