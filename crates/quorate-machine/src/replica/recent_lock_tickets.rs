//! [`RecentTickets`]: the lock tickets that the last entries changed, so that the driver wakes only their callers.

use std::collections::VecDeque;

use bytes::Bytes;
use quorate_core::LogIndex;
use quorate_kv::FencingToken;

/// How many changes are kept. A driver that falls further behind compares all tickets instead.
const CHANGES_MAX: usize = 1_024;

/// The changed tickets of the last applied entries.
#[derive(Debug)]
pub(crate) struct RecentTickets {
    /// Invariant: has all changes of the entries after `complete_after`, in order.
    changes: VecDeque<(LogIndex, (Bytes, FencingToken))>,
    complete_after: LogIndex,
}

impl RecentTickets {
    /// Starts with a state that has applied the entries up to `applied`.
    pub(crate) const fn new(applied: LogIndex) -> Self {
        Self { changes: VecDeque::new(), complete_after: applied }
    }

    /// Adds the changes of the entry at `index`.
    pub(crate) fn add(&mut self, index: LogIndex, tickets: &[(Bytes, FencingToken)]) {
        for ticket in tickets {
            if self.changes.len() == CHANGES_MAX
                && let Some((dropped, _)) = self.changes.pop_front()
            {
                self.complete_after = dropped;
            }
            self.changes.push_back((index, ticket.clone()));
        }
    }

    /// The tickets that the entries after `index` changed; `None` if some of them are no longer known.
    pub(crate) fn after(
        &self,
        index: LogIndex,
    ) -> Option<impl Iterator<Item = &(Bytes, FencingToken)> + Clone> {
        let newer = self.changes.iter().rev().take_while(move |(at, _)| *at > index);
        (index >= self.complete_after).then(|| newer.map(|(_, ticket)| ticket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_listed_completely_or_not_at_all() {
        let ticket = (Bytes::from_static(b"lock"), FencingToken(1));
        let count =
            |recent: &RecentTickets, index| recent.after(LogIndex(index)).map(Iterator::count);
        let mut recent = RecentTickets::new(LogIndex(5));
        recent.add(LogIndex(6), &vec![ticket.clone(); 1_000]);
        assert_eq!([4, 5, 6].map(|index| count(&recent, index)), [None, Some(1_000), Some(0)]);
        recent.add(LogIndex(7), &vec![ticket; 25]);
        assert_eq!([5, 6, 7].map(|index| count(&recent, index)), [None, Some(25), Some(0)]);
    }
}
