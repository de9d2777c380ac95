//! The state search of the model checker, breadth first.

use super::report::{Counterexample, Counts, Exploration};
use super::visited_set::Table;
use super::world::SmallWorld;
use crate::world::Violation;

/// The limits of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The most states to store. Each takes about 40 bytes, and more while it waits in the queue.
    /// Default 20 million, at most 2^31.
    pub states_max: u32,
    /// The most actions in a row. Default: no limit.
    pub depth_max: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { states_max: 20_000_000, depth_max: u32::MAX }
    }
}

/// Visits all states of `world` in breadth-first order until an invariant is violated.
///
/// The counterexample is as short as possible. `progress` is called once per depth. Memory holds a
/// fingerprint and a predecessor for each state, and the full states of two depths.
pub fn explore<W: SmallWorld>(
    world: &mut W,
    limits: Limits,
    mut progress: impl FnMut(&Counts),
) -> Exploration {
    let mut walk = Walk::new();
    let start = world.initial();
    walk.reach(world.fingerprint(&start), NOWHERE);
    if let Err(violation) = world.check(&start) {
        return walk.broken(world, 0, violation);
    }
    let mut here = vec![(0, start)];
    let mut actions = Vec::new();
    while !here.is_empty() && walk.counts.depth < limits.depth_max {
        let mut next = Vec::new();
        for (number, state) in here.drain(..) {
            actions.clear();
            world.actions(&state, &mut actions);
            let mut is_final = true;
            for (ordinal, action) in (0..).zip(&actions) {
                let Some(reached) = world.apply(&state, action) else {
                    walk.counts.beyond += 1;
                    continue;
                };
                walk.counts.transitions += 1;
                let (target, new) = walk.reach(world.fingerprint(&reached), (number, ordinal));
                is_final &= target == number;
                if !new {
                    continue;
                }
                if let Err(violation) = world.check(&reached) {
                    return walk.broken(world, target, violation);
                }
                if walk.table.len() as u64 >= u64::from(limits.states_max) {
                    return walk.end(false);
                }
                next.push((target, reached));
            }
            walk.counts.finals += u64::from(is_final);
        }
        walk.counts.depth += u32::from(!next.is_empty());
        here = next;
        progress(&walk.counts);
    }
    walk.end(here.is_empty())
}

/// Repeats the actions of a counterexample. Returns their descriptions and the result of the check
/// at the end.
pub fn replay<W: SmallWorld>(world: &mut W, path: &[u32]) -> (Vec<String>, Result<(), Violation>) {
    let mut state = world.initial();
    let mut words = Vec::new();
    let mut actions = Vec::new();
    for ordinal in path {
        actions.clear();
        world.actions(&state, &mut actions);
        let Some(action) = actions.get(*ordinal as usize) else { break };
        words.push(world.describe(action));
        let Some(reached) = world.apply(&state, action) else { break };
        state = reached;
    }
    let held = world.check(&state);
    (words, held)
}

/// The visited states.
struct Walk {
    table: Table,
    /// For each state, its first predecessor and the number of the action that led from there.
    predecessors: Vec<(u32, u32)>,
    counts: Counts,
}

impl Walk {
    fn new() -> Self {
        Self { table: Table::new(), predecessors: Vec::new(), counts: Counts::default() }
    }

    fn reach(&mut self, fingerprint: u128, by: (u32, u32)) -> (u32, bool) {
        let (number, new) = self.table.number(fingerprint);
        if new {
            self.predecessors.push(by);
            self.counts.states += 1;
        }
        (number, new)
    }

    fn end(self, complete: bool) -> Exploration {
        Exploration { counts: self.counts, complete, broken: None }
    }

    fn broken<W: SmallWorld>(
        self,
        world: &mut W,
        mut number: u32,
        violation: Violation,
    ) -> Exploration {
        let mut path = Vec::new();
        while self.predecessors[number as usize] != NOWHERE {
            let (before, ordinal) = self.predecessors[number as usize];
            path.push(ordinal);
            number = before;
        }
        path.reverse();
        let (actions, _) = replay(world, &path);
        let broken = Some(Counterexample { violation, actions, path });
        Exploration { counts: self.counts, complete: false, broken }
    }
}

/// The predecessor of the initial state.
const NOWHERE: (u32, u32) = (u32::MAX, u32::MAX);
