//! [`Chain`]: the segments of the current journal, as far as their heads describe them.

use std::collections::VecDeque;

use quorate_core::{Disk, LogIndex};

use crate::error::OpenError;
use crate::format::file_names::Name;
use crate::format::segment::read_head;
use crate::journal::recovery::{Inventory, valid_head};

/// The newest segment and its predecessors, oldest first.
///
/// If a predecessor is missing, a snapshot holds its entries, or the replay finds the gap.
pub(crate) struct Chain {
    pub(crate) links: VecDeque<Link>,
    /// The last index of the snapshot that was complete when the newest segment began.
    pub(crate) covered: LogIndex,
}

/// A segment of a [`Chain`].
pub(crate) struct Link {
    pub(crate) generation: u64,
    /// The journal's counter at its first frame.
    pub(crate) base: u64,
    /// Its size in bytes.
    pub(crate) capacity: u64,
    /// The last index of the log when it began.
    tip: LogIndex,
}

impl Chain {
    pub(crate) fn read(disk: &mut dyn Disk, inventory: &Inventory) -> Result<Self, OpenError> {
        let mut links = VecDeque::new();
        let mut covered = None;
        let mut generation = inventory.segments.keys().next_back().copied().unwrap_or_default();
        while inventory.segments.contains_key(&generation) {
            let file = disk.open(&Name::Segment(generation).text())?;
            let (head, _) = valid_head(&read_head(&*file)?, generation)?;
            covered.get_or_insert_with(|| head.checkpoint.covered());
            let capacity = file.size()?;
            links.push_front(Link {
                generation,
                base: head.base,
                capacity,
                tip: head.checkpoint.tip,
            });
            generation = head.previous;
        }
        Ok(Self { links, covered: covered.unwrap_or_default() })
    }

    /// Removes and returns the oldest segments that hold no entry of the log after `index`. A large snapshot replaces
    /// gigabytes of them, and they are recycled slowly.
    pub(crate) fn skip_up_to(&mut self, index: LogIndex) -> Vec<Link> {
        let successors = self.links.iter().skip(1);
        let count = successors.take_while(|next| next.tip <= index).count();
        self.links.drain(..count).collect()
    }
}
