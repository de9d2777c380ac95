//! The term of each log entry, stored as the few indexes at which the term changes.

use quorate_core::{Entry, LogId, LogIndex, Term};

/// The terms and indexes of the log without its content. Its size grows with changes of leader, not
/// with entries.
#[derive(Debug, Default)]
pub(crate) struct Terms {
    /// The last entry of the newest snapshot.
    base: LogId,
    /// The first entry of each run of equal terms after `base`, in order.
    runs: Vec<LogId>,
    tip: LogIndex,
}

impl Terms {
    /// `ids` are in order, and include the last entry and the first of each term.
    pub(crate) fn new(base: LogId, ids: impl Iterator<Item = LogId>) -> Self {
        let mut terms = Self { base, runs: Vec::new(), tip: base.index };
        terms.extend(ids);
        terms
    }

    pub(crate) const fn tip(&self) -> LogIndex {
        self.tip
    }

    pub(crate) const fn base(&self) -> LogId {
        self.base
    }

    /// Appends `entries`. Entries from their first index on are replaced.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        while self.runs.last().is_some_and(|run| run.index >= first.id.index) {
            self.runs.pop();
        }
        self.extend(entries.iter().map(|entry| entry.id));
    }

    fn extend(&mut self, ids: impl Iterator<Item = LogId>) {
        for id in ids {
            if self.runs.last().is_none_or(|run| run.term != id.term) {
                self.runs.push(id);
            }
            self.tip = id.index;
        }
    }

    /// Whether the log contains the entry `id`. Entries before `base` count as missing.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.term(id.index) == Some(id.term)
    }

    /// Replaces the entries up to `last` by a snapshot. If the log does not contain `last`, the
    /// whole log is dropped.
    pub(crate) fn cover(&mut self, last: LogId) {
        let kept = self.contains(last);
        self.base = last;
        if kept {
            let over = self.runs.partition_point(|run| run.index <= last.index.next());
            // The run that continues after `last` begins there now.
            if over > 0 {
                self.runs.drain(..over - 1);
                self.runs[0].index = self.runs[0].index.max(last.index.next());
            }
            if self.tip == last.index {
                self.runs.clear();
            }
        } else {
            self.runs.clear();
            self.tip = last.index;
        }
    }

    fn term(&self, index: LogIndex) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index > self.tip {
            return None;
        }
        let begun = self.runs.partition_point(|run| run.index <= index);
        self.runs[..begun].last().map(|run| run.term)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_core::{ClusterTime, Payload, Rng};

    use super::*;

    fn entry(term: u64, index: u64) -> Entry {
        Entry { id: LogId::new(term, index), time: ClusterTime::ZERO, payload: Payload::Noop }
    }

    proptest! {
        #[test]
        fn the_terms_agree_with_a_plain_list_of_entries(seed in any::<u64>()) {
            let mut rng = Rng::seeded(seed);
            let mut terms = Terms::default();
            let mut base = LogId::ZERO;
            let mut naive: Vec<LogId> = Vec::new();
            for term in 1..20 {
                if rng.chance(600_000) {
                    let first = rng.between(base.index.0 + 1, terms.tip().0 + 1);
                    let run: Vec<Entry> = (first..=first + rng.below(4)).map(|i| entry(term, i)).collect();
                    naive.retain(|id| id.index.0 < first);
                    naive.extend(run.iter().map(|entry| entry.id));
                    terms.append(&run);
                } else {
                    let index = rng.between(base.index.0 + 1, terms.tip().0 + 2);
                    let known = naive.iter().find(|id| id.index.0 == index).copied();
                    let last = match known {
                        Some(known) if rng.chance(700_000) => known,
                        _ => LogId::new(term, index),
                    };
                    let kept = naive.contains(&last);
                    prop_assert_eq!(terms.contains(last), kept);
                    terms.cover(last);
                    naive.retain(|id| kept && id.index > last.index);
                    base = last;
                }
                let tip = naive.last().map_or(base.index, |id| id.index);
                prop_assert_eq!(terms.tip(), tip);
                for index in base.index.0 + 1..=tip.0 + 1 {
                    let here = naive.iter().find(|id| id.index.0 == index).map(|id| id.term);
                    prop_assert_eq!(terms.term(LogIndex(index)), here);
                }
            }
        }
    }
}
