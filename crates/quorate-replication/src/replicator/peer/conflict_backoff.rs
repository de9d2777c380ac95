//! Backs off to the last common entry when a follower's log conflicts with the leader's.

use quorate_core::LogIndex;

use crate::message::EpochTable;
use crate::replicator::peer::{Mode, Peer, SendContext};

impl Peer {
    /// The peer rejected an append because its log conflicts with the leader's. Moves the next index
    /// back to the last common entry, which `table`, the last entry of each of the peer's terms, reveals.
    pub(crate) fn back_off_after_conflict(
        &mut self,
        context: SendContext<'_>,
        attempt: u64,
        prev: LogIndex,
        table: &EpochTable,
    ) {
        if attempt != self.attempt || self.mode == Mode::Snapshot {
            return;
        }
        let agreed = context.log.last_common_index(table).max(self.matched);
        if agreed >= prev {
            // The peer refuses entries that it reports to have. Probing again at once could loop
            // forever.
            return;
        }
        self.adapt_timeout(context);
        let is_fruitless = self.mode == Mode::Streaming && self.streamed_from == agreed.next();
        self.fruitless += u32::from(is_fruitless);
        if is_fruitless && self.fruitless > FRUITLESS_MAX {
            // The peer may run an older release that cannot read the next entry. Send the log again at
            // ever longer intervals, since it may be long.
            let factor = 1 << (self.fruitless - FRUITLESS_MAX).min(DOUBLINGS_MAX);
            self.start_over(Mode::Probing);
            self.ask_at = Some(context.now + context.config.resend_after * factor);
            return;
        }
        self.stream_from(agreed.next());
    }
}

/// If this many attempts fail in a row, the cause is not message loss: the peer cannot read the
/// entries.
const FRUITLESS_MAX: u32 = 8;

/// The pause between refused attempts doubles this often: from 0.4 s to 51 s with the default
/// [`Config::resend_after`](crate::Config::resend_after).
const DOUBLINGS_MAX: u32 = 8;
