//! Prunes states that can no longer become the next required one. For example, a text that is only appended to can
//! never become a text that doesn't start with it.

use crate::bit_set::Bits;
use crate::model::Model;
use crate::partition::Partition;

/// For each completed operation, the next one that requires a state; and which operations replace
/// the whole state.
pub(crate) struct Growth {
    /// Whether some operation develops the state instead of replacing it.
    grows: bool,
    /// The first operation from this number on that requires a state; `NONE` if there is none.
    next_needing: Vec<u32>,
    /// Whether the operation sets a value that is independent of the state before.
    replaces: Vec<bool>,
    /// The first invocation of such an operation with an unknown outcome.
    replaced_from: u64,
}

impl Growth {
    pub(crate) fn new<M: Model>(model: &M, partition: &Partition<M>) -> Self {
        let mut next_needing = vec![NONE; partition.calls.len() + 1];
        let mut replaces = vec![false; partition.calls.len()];
        let mut grows = false;
        for (op, (input, output)) in partition.calls.iter().enumerate().rev() {
            let needs = model.needs(input, output.as_ref()).is_some();
            next_needing[op] = if needs { op as u32 } else { next_needing[op + 1] };
            replaces[op] = !partition.reads[op] && model.leaves(input, output.as_ref()).is_some();
            grows |= !partition.reads[op] && !replaces[op];
        }
        let unknown = partition.classes.iter();
        let replacing = unknown.filter(|class| model.leaves(&class.input, None).is_some());
        let replaced_from = replacing.map(|class| class.invoked[0]).min().unwrap_or(u64::MAX);
        Self { grows, next_needing, replaces, replaced_from }
    }

    /// The next operation below `target` that requires a state, if `state` cannot become that one.
    pub(crate) fn outgrown<M: Model>(
        &self,
        model: &M,
        partition: &Partition<M>,
        next: u32,
        target: u32,
        window: &Bits,
        state: &M::State,
    ) -> Option<u32> {
        if !self.grows {
            return None;
        }
        let is_left = |op: u32| !window.has(partition.slots[op as usize]);
        let mut needing = self.next_needing[next as usize];
        // The window has bits only for operations that were in progress when `next` completed.
        while needing < target && partition.is_open(next, needing) && !is_left(needing) {
            needing = self.next_needing[needing as usize + 1];
        }
        if needing >= target || self.replaced_from <= partition.completed(needing) {
            return None;
        }
        let (input, output) = &partition.calls[needing as usize];
        let required = model.needs(input, output.as_ref())?;
        if model.may_become(state, &required) {
            return None;
        }
        let may_come = |op: u32| {
            op != needing
                && self.replaces[op as usize]
                && (is_left(op) || !partition.is_open(next, op))
        };
        let replaced = (next..needing).chain(partition.open(needing).iter().copied()).any(may_come);
        (!replaced).then_some(needing)
    }
}

const NONE: u32 = u32::MAX;
