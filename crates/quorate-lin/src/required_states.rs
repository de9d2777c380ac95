//! Early detection of a hopeless search: states that recorded responses still require.

use crate::model::Model;
use crate::partition::Partition;
use std::collections::BTreeMap;

/// The states that recorded responses still require, and the number of operations that can still
/// produce each of them.
///
/// For example, a read that returned "b" must be linearized while the state is "b". If the state
/// has changed and no remaining operation produces "b", the configuration is hopeless. Without this
/// count the search might continue for thousands of operations before it reaches the read.
pub(crate) struct RequiredStates<S> {
    /// The numbers of the states that some operation requires.
    states: BTreeMap<S, u32>,
    /// For each operation, the state that it requires and the state that it produces.
    needs: Vec<u32>,
    leaves: Vec<u32>,
    /// For each state, the completed operations that require it, ascending.
    waiting: Vec<Vec<u32>>,
    /// For each state, how many of these operations below `target` are not linearized yet.
    unserved: Vec<u32>,
    /// For each state, how many operations that produce it are not linearized yet.
    sources: Vec<u32>,
    /// The number of remaining operations that may produce any state.
    any_state: u32,
    target: u32,
}

impl<S: Ord + Clone> RequiredStates<S> {
    /// Starts without linearized operations. Operations from `target` on require nothing.
    pub(crate) fn new<M: Model<State = S>>(
        model: &M,
        partition: &Partition<M>,
        target: u32,
    ) -> Self {
        let mut required_states = Self {
            states: BTreeMap::new(),
            needs: Vec::new(),
            leaves: Vec::new(),
            waiting: Vec::new(),
            unserved: Vec::new(),
            sources: Vec::new(),
            any_state: 0,
            target,
        };
        for (number, (input, output)) in (0..).zip(&partition.calls) {
            let id = model.needs(input, output.as_ref()).map(|state| required_states.number(state));
            required_states.needs.push(id.unwrap_or(NONE));
            if let Some(id) = id {
                required_states.waiting[id as usize].push(number);
            }
        }
        let known = partition.calls.iter().map(|(input, output)| (input, output.as_ref(), 1));
        let unknown =
            partition.classes.iter().map(|class| (&class.input, None, class.invoked.len()));
        for (input, output, count) in known.chain(unknown) {
            let leaves = if model.only_reads(input, output) {
                NONE
            } else {
                let left = model.leaves(input, output);
                left.map_or(ANY, |state| {
                    required_states.states.get(&state).copied().unwrap_or(NONE)
                })
            };
            required_states.leaves.extend(std::iter::repeat_n(leaves, count));
        }
        required_states.needs.resize(required_states.leaves.len(), NONE);
        required_states.count();
        required_states
    }

    /// Starts again with another `target`.
    pub(crate) fn restart(&mut self, target: u32) {
        self.target = target;
        self.count();
    }

    /// Counts an operation as linearized.
    pub(crate) fn take(&mut self, number: u32) {
        if let Some(unserved) = self.unserved.get_mut(self.needs[number as usize] as usize)
            && number < self.target
        {
            *unserved -= 1;
        }
        match self.leaves[number as usize] {
            NONE => {}
            ANY => self.any_state -= 1,
            id => self.sources[id as usize] -= 1,
        }
    }

    /// Undoes [`take`](Self::take).
    pub(crate) fn put_back(&mut self, number: u32) {
        if let Some(unserved) = self.unserved.get_mut(self.needs[number as usize] as usize)
            && number < self.target
        {
            *unserved += 1;
        }
        match self.leaves[number as usize] {
            NONE => {}
            ANY => self.any_state += 1,
            id => self.sources[id as usize] += 1,
        }
    }

    /// Whether a completed operation requires `state`.
    pub(crate) fn is_needed(&self, state: &S) -> bool {
        self.states.contains_key(state)
    }

    /// The number of `state`, which the search has just left, if an operation still requires it and
    /// no operation can produce it again.
    pub(crate) fn lost(&self, state: &S) -> Option<u32> {
        self.states.get(state).copied().filter(|&id| self.is_lost(id))
    }

    /// As [`lost`](Self::lost), for the state that the operation `number` produced.
    pub(crate) fn lost_after(&self, number: u32) -> Option<u32> {
        Some(self.leaves[number as usize]).filter(|&id| id < ANY && self.is_lost(id))
    }

    /// The completed operations that require the state with this number, ascending.
    pub(crate) fn waiting(&self, id: u32) -> &[u32] {
        &self.waiting[id as usize]
    }

    fn is_lost(&self, id: u32) -> bool {
        self.any_state == 0 && self.unserved[id as usize] > 0 && self.sources[id as usize] == 0
    }

    fn number(&mut self, state: S) -> u32 {
        let next = u32::try_from(self.waiting.len()).expect("fewer than 2^32 operations");
        let id = *self.states.entry(state).or_insert(next);
        if id == next {
            self.waiting.push(Vec::new());
        }
        id
    }

    fn count(&mut self) {
        let target = self.target;
        let below = |ops: &Vec<u32>| ops.partition_point(|&op| op < target) as u32;
        self.unserved = self.waiting.iter().map(below).collect();
        self.sources = vec![0; self.waiting.len()];
        self.any_state = 0;
        for &id in &self.leaves {
            match id {
                NONE => {}
                ANY => self.any_state += 1,
                id => self.sources[id as usize] += 1,
            }
        }
    }
}

/// No state, or a state that no operation requires.
const NONE: u32 = u32::MAX;
/// Any state.
const ANY: u32 = u32::MAX - 1;
