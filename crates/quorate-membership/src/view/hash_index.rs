//! A hash table from the hash of a node ID to the member's slot in the view.

/// Open addressing with linear probing, at most half full, without tombstones after a removal
/// (Knuth, volume 3, section 6.4, algorithm R). The table is never iterated, so its order cannot
/// influence a run.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// Slots plus one; zero is free. The length is a power of two, or zero.
    table: Vec<u32>,
    pub(crate) len: usize,
}

impl Index {
    /// The slot under `hash` for which `is_wanted` returns true.
    pub(crate) fn find(&self, hash: u64, is_wanted: impl Fn(usize) -> bool) -> Option<usize> {
        let mut at = self.home(hash)?;
        loop {
            match self.table[at] {
                0 => return None,
                slot if is_wanted(slot as usize - 1) => return Some(slot as usize - 1),
                _ => at = self.next(at),
            }
        }
    }

    /// Adds a new slot. `hash_of` returns the hash of any slot.
    pub(crate) fn insert(&mut self, hash: u64, slot: usize, hash_of: impl Fn(usize) -> u64) {
        if (self.len + 1) * 2 > self.table.len() {
            let larger = (self.table.len() * 2).max(8);
            let before = std::mem::replace(&mut self.table, vec![0; larger]);
            for slot in before.into_iter().filter(|slot| *slot != 0) {
                self.settle(hash_of(slot as usize - 1), slot);
            }
        }
        self.settle(hash, slot as u32 + 1);
        self.len += 1;
    }

    fn settle(&mut self, hash: u64, slot: u32) {
        let Some(mut at) = self.home(hash) else { return };
        while self.table[at] != 0 {
            at = self.next(at);
        }
        self.table[at] = slot;
    }

    /// Removes a slot, if it is in the table.
    pub(crate) fn remove(&mut self, hash: u64, slot: usize, hash_of: impl Fn(usize) -> u64) {
        let Some(mut hole) = self.home(hash) else { return };
        while self.table[hole] != slot as u32 + 1 {
            if self.table[hole] == 0 {
                return;
            }
            hole = self.next(hole);
        }
        self.len -= 1;
        // Move up each entry that could not take its preferred place because of the removed entry.
        let mut at = self.next(hole);
        while self.table[at] != 0 {
            let home = self.home(hash_of(self.table[at] as usize - 1)).unwrap_or(0);
            let mask = self.table.len() - 1;
            if at.wrapping_sub(home) & mask >= at.wrapping_sub(hole) & mask {
                self.table[hole] = self.table[at];
                hole = at;
            }
            at = self.next(at);
        }
        self.table[hole] = 0;
    }

    fn home(&self, hash: u64) -> Option<usize> {
        (!self.table.is_empty()).then(|| hash as usize & (self.table.len() - 1))
    }

    const fn next(&self, at: usize) -> usize {
        (at + 1) & (self.table.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_core::Rng;

    use super::*;

    #[test]
    fn the_index_finds_exactly_the_inserted_slots() {
        let mut rng = Rng::seeded(1);
        // Only 40 different hashes, so that many collide.
        let hashes: Vec<u64> = (0..200).map(|_| rng.below(40)).collect();
        let hash_of = |slot: usize| hashes[slot];
        let mut index = Index::default();
        let mut expected = BTreeSet::new();
        for _ in 0..20_000 {
            let slot = rng.index(hashes.len());
            if expected.remove(&slot) {
                index.remove(hashes[slot], slot, hash_of);
            } else {
                expected.insert(slot);
                index.insert(hashes[slot], slot, hash_of);
            }
            let other = rng.index(hashes.len());
            let found = index.find(hashes[other], |slot| slot == other);
            assert_eq!(found.is_some(), expected.contains(&other));
            assert_eq!(index.len, expected.len());
        }
    }
}
