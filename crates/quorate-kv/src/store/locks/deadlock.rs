//! Deadlock detection: searches the wait-for graph of lock owners for a cycle.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use quorate_core::FencingToken;

use super::{Locks, Place};

impl Locks {
    /// The owners in the cycle that would exist if `owner` waited for `name`: each waits for a ticket
    /// of the next one, and the last one for a ticket of `owner`. `None` if there would be none.
    ///
    /// A breadth-first search over owners, which finds a shortest cycle. It looks at each ticket once.
    pub(super) fn cycle(&self, owner: &Bytes, name: &Bytes) -> Option<Vec<Bytes>> {
        // Other owners wait for this one only behind its tickets. Without this check each call would search the
        // whole queue.
        let is_waited_for = |(name, ticket): (&Bytes, FencingToken)| {
            self.queue(name, FencingToken(ticket.0 + 1), FencingToken(u64::MAX)).next().is_some()
        };
        if !self.tickets_of(owner).any(is_waited_for) {
            return None;
        }
        let mut waited_for_by: BTreeMap<Bytes, Bytes> = BTreeMap::new();
        let mut searched: BTreeMap<Bytes, FencingToken> = BTreeMap::new();
        let mut owners = VecDeque::from([owner.clone()]);
        while let Some(waiter) = owners.pop_front() {
            let waits: Vec<(Bytes, FencingToken)> = if waiter == *owner {
                vec![(name.clone(), FencingToken(u64::MAX))]
            } else {
                self.tickets_of(&waiter).map(|(name, ticket)| (name.clone(), ticket)).collect()
            };
            for (name, ticket) in waits {
                let first = searched.get(&name).copied().unwrap_or_default();
                if ticket <= first {
                    continue;
                }
                for (_, ahead) in self.queue(&name, first, ticket) {
                    if ahead.owner == *owner {
                        return Some(path(&waited_for_by, owner, waiter));
                    }
                    if !waited_for_by.contains_key(&ahead.owner) {
                        waited_for_by.insert(ahead.owner.clone(), waiter.clone());
                        owners.push_back(ahead.owner.clone());
                    }
                }
                searched.insert(name, ticket);
            }
        }
        None
    }

    /// The locks for which `owner` has a ticket.
    fn tickets_of(&self, owner: &Bytes) -> impl Iterator<Item = (&Bytes, FencingToken)> {
        let from = (owner.clone(), Bytes::new(), FencingToken(0));
        let of_owner = self.owners.range(from..).take_while(move |(other, ..)| other == owner);
        of_owner.map(|(_, name, ticket)| (name, *ticket))
    }

    /// The tickets of `name` from `first` on, below `end`.
    fn queue(
        &self,
        name: &Bytes,
        first: FencingToken,
        end: FencingToken,
    ) -> impl Iterator<Item = (FencingToken, &Place)> {
        let from = Bound::Included((name.clone(), first));
        let to = Bound::Excluded((name.clone(), end));
        self.places.range((from, to)).map(|((_, ticket), place)| (*ticket, place))
    }
}

/// The owners from `owner` to `last`, each of which waits for the next one.
fn path(waited_for_by: &BTreeMap<Bytes, Bytes>, owner: &Bytes, last: Bytes) -> Vec<Bytes> {
    let mut path = vec![last];
    while let Some(waiter) = path.last().filter(|last| *last != owner).cloned()
        && let Some(before) = waited_for_by.get(&waiter)
    {
        path.push(before.clone());
    }
    path.reverse();
    path
}
