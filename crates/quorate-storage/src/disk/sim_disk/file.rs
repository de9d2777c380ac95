//! A simulated file: its durable content, the page cache, and the unsynced writes between them.

use quorate_core::Rng;

/// The unit that a disk writes completely or not at all, in bytes.
const SECTOR: u64 = 512;

/// A file without its name.
#[derive(Debug, Clone, Default)]
pub(super) struct Inode {
    /// The content after a power failure.
    pub(super) durable: Vec<u8>,
    /// The content in the page cache.
    pub(super) visible: Vec<u8>,
    /// Writes since the last sync, in order. Writes of a failed sync are not included: they are
    /// visible but never become durable.
    unsynced: Vec<(u64, Vec<u8>)>,
    /// The lowest offset that the last sync wrote.
    pub(super) last_synced: u64,
}

impl Inode {
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        apply(&mut self.visible, offset, bytes);
        self.unsynced.push((offset, bytes.to_vec()));
    }

    pub(super) fn sync(&mut self) {
        if let Some(offset) = self.unsynced.iter().map(|(offset, _)| *offset).min() {
            self.last_synced = offset;
        }
        for (offset, bytes) in self.unsynced.drain(..) {
            apply(&mut self.durable, offset, &bytes);
        }
    }

    /// After a failed sync the kernel marks the pages as clean, although the disk never received
    /// them.
    pub(super) fn fail_sync(&mut self) {
        self.unsynced.clear();
    }

    pub(super) const fn is_unsynced(&self) -> bool {
        !self.unsynced.is_empty()
    }

    pub(super) fn lose_all(&mut self) {
        self.unsynced.clear();
        self.visible.clone_from(&self.durable);
    }

    /// For each sector, a random prefix of its writes survives.
    pub(super) fn lose_subset(&mut self, rng: &mut Rng) {
        let writes = std::mem::take(&mut self.unsynced);
        let end = writes.iter().map(|(offset, bytes)| offset + bytes.len() as u64).max();
        let mut touched: Vec<u64> = writes.iter().flat_map(|(o, b)| sectors(*o, b)).collect();
        touched.sort_unstable();
        touched.dedup();
        // The length of the file is metadata. It may be durable even if the bytes are not, and the
        // other way round.
        let length = match end.map(to_index) {
            Some(end) if end > self.durable.len() && rng.chance(500_000) => end,
            _ => self.durable.len(),
        };
        let grown = self.durable.len().max(end.map_or(0, to_index));
        self.durable.resize(grown, 0);
        for sector in touched {
            let here: Vec<&(u64, Vec<u8>)> =
                writes.iter().filter(|(o, b)| sectors(*o, b).any(|s| s == sector)).collect();
            let kept = rng.index(here.len() + 1);
            for (offset, bytes) in &here[..kept] {
                apply_within(&mut self.durable, *offset, bytes, sector);
            }
        }
        self.durable.truncate(length);
        self.visible.clone_from(&self.durable);
    }

    /// The writes survive in order, up to a random byte of a random write.
    pub(super) fn tear(&mut self, rng: &mut Rng) {
        let writes = std::mem::take(&mut self.unsynced);
        if !writes.is_empty() {
            let last = rng.index(writes.len());
            for (offset, bytes) in &writes[..last] {
                apply(&mut self.durable, *offset, bytes);
            }
            let (offset, bytes) = &writes[last];
            apply(&mut self.durable, *offset, &bytes[..rng.index(bytes.len() + 1)]);
        }
        self.visible.clone_from(&self.durable);
    }

    /// Flips one bit on the disk and in the page cache.
    pub(super) fn flip(&mut self, offset: u64, bit: u8) -> bool {
        let mask = 1 << (bit % 8);
        let Some(byte) = self.durable.get_mut(to_index(offset)) else {
            return false;
        };
        *byte ^= mask;
        if let Some(byte) = self.visible.get_mut(to_index(offset)) {
            *byte ^= mask;
        }
        true
    }
}

pub(super) fn to_index(offset: u64) -> usize {
    usize::try_from(offset).expect("a simulated file fits in memory")
}

fn sectors(offset: u64, bytes: &[u8]) -> impl Iterator<Item = u64> + use<> {
    offset / SECTOR..(offset + bytes.len() as u64).div_ceil(SECTOR)
}

fn apply(content: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    if bytes.is_empty() {
        return;
    }
    let start = to_index(offset);
    let end = to_index(offset) + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[start..end].copy_from_slice(bytes);
}

/// Applies the part of a write that lies in `sector`.
fn apply_within(content: &mut Vec<u8>, offset: u64, bytes: &[u8], sector: u64) {
    let start = offset.max(sector * SECTOR);
    let end = (offset + bytes.len() as u64).min((sector + 1) * SECTOR);
    apply(content, start, &bytes[to_index(start - offset)..to_index(end - offset)]);
}
