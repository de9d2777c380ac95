//! The search for a linearization (Wing and Gong, with Lowe's improvements).

use crate::bit_set::Bits;
use crate::growth::Growth;
use crate::model::Model;
use crate::partition::{Class, Partition};
use crate::required_states::RequiredStates;
use crate::unknown_operations::UnknownOperations;
use crate::unobserved::unobserved;
use std::collections::BTreeMap;

/// The search for a linearization of one key: depth first over configurations. It can be
/// interrupted after any step.
///
/// A configuration is (`next`, `window`, `state`, `used`): the first completed operation that is
/// not linearized, the later operations that are linearized already, the state, and the operations
/// with an unknown outcome that took effect. All operations before `next` are linearized, so the
/// window needs bits only for operations in flight. Nine rules keep the search small:
///
/// 1. An operation that only reads is linearized as soon as it is legal. A linearization that has
///    it later stays legal if it is moved here.
/// 2. An operation with an unknown outcome takes effect only directly before an operation that it
///    affects. Otherwise it can be moved behind that operation or left out.
/// 3. If a configuration fails, all configurations fail that differ only by *more* used operations
///    with an unknown outcome, because they have fewer left to use. So the sets in `used` are
///    compared by inclusion.
/// 4. Equal operations with an unknown outcome are used in the order of their invocations (see
///    `partition.rs`).
/// 5. The search never leaves a required state that cannot occur again (see `required_states.rs`).
/// 6. An operation that no response reveals is linearized before the first operation that
///    overwrites its effect. A linearization that has it later stays legal if it is moved here.
///
/// 7. Of equal completed operations in progress, the one that completes first is linearized first.
/// 8. An operation with an unknown outcome is not used while an equal completed one is in progress
///    and would have the same effect.
/// 9. The search abandons a state that cannot become the next required one (see `growth.rs`).
///
/// Rule 2 is correct, because it keeps the following linearization. Take those with the fewest
/// operations of unknown outcome, and among them the one in which these operations come as late as
/// possible. There, none of them can be moved or left out. Rules 1 and 3 preserve this property. In
/// rules 7 and 8 the two operations change places, which moves no unknown outcome forward.
pub(crate) struct Search<M: Model> {
    pub(crate) partition: Partition<M>,
    stack: Vec<Frame<M::State>>,
    /// The linearized operations in order, by their numbers in the partition.
    path: Vec<u32>,
    /// For each `next`: the visited configurations with their smallest sets of used operations.
    seen: Vec<Seen<M::State>>,
    /// Sets of used operations with an unknown outcome. `Reach::used` and `seen` refer to them by
    /// index.
    used: Vec<Bits>,
    unknown_operations: UnknownOperations<M::State>,
    required_states: RequiredStates<M::State>,
    growth: Growth,
    unobserved: Vec<bool>,
    /// How many completed operations must be linearized.
    target: u32,
    longest: LongestPrefix,
    /// The latest operation that an abandoned configuration might have reached.
    bound: u32,
    /// Whether `path` includes all completed operations up to `target`.
    complete: bool,
    steps: u64,
}

/// For each window and state, the sets of used operations. No set includes another.
type Seen<S> = BTreeMap<(Bits, S), Vec<u32>>;

/// The result of a search.
pub(crate) enum SearchResult {
    /// A linearization.
    Linearization(Vec<u32>),
    /// There is no linearization.
    NotLinearizable {
        /// The longest attempt.
        longest: LongestPrefix,
        /// No linearization includes this operation.
        bound: u32,
    },
}

/// The longest partial linearization.
#[derive(Clone, Default)]
pub(crate) struct LongestPrefix {
    /// The first completed operation that is not included. All operations that completed before it
    /// are.
    pub(crate) blocked: u32,
    linearized: u32,
    pub(crate) path: Vec<u32>,
}

impl LongestPrefix {
    /// A linearization of all operations that completed before `blocked`.
    pub(crate) const fn complete(blocked: u32, path: Vec<u32>) -> Self {
        Self { blocked, linearized: blocked, path }
    }
}

/// A configuration of which the search tries the successors.
struct Frame<S> {
    next: u32,
    window: Bits,
    /// The current state, followed by the states that operations with an unknown outcome can
    /// produce from here.
    reach: Vec<Reach<S>>,
    /// The current positions in `reach` and among the open operations.
    reach_at: usize,
    open_at: usize,
    /// The states in `reach`, once there are several.
    reached: BTreeMap<S, Vec<u32>>,
    path_len: usize,
}

/// A state that operations with an unknown outcome can produce.
struct Reach<S> {
    state: S,
    used: u32,
    /// The last of these operations (its class and number) and the state before it.
    via: Option<Via>,
}

#[derive(Clone, Copy)]
struct Via {
    from: usize,
    class: u32,
    number: u32,
}

impl<M: Model> Search<M> {
    pub(crate) fn new(model: &M, partition: Partition<M>) -> Self {
        let known = partition.known();
        let required_states = RequiredStates::new(model, &partition, known);
        let mut search = Self {
            stack: Vec::new(),
            path: Vec::new(),
            seen: (0..known).map(|_| BTreeMap::new()).collect(),
            used: vec![Bits::default()],
            unknown_operations: UnknownOperations::new(model, &partition.classes),
            unobserved: unobserved(model, &partition, &required_states),
            required_states,
            growth: Growth::new(model, &partition),
            target: known,
            longest: LongestPrefix::default(),
            bound: 0,
            complete: false,
            steps: 0,
            partition,
        };
        search.enter(model, 0, Bits::default(), model.initial(), 0);
        search
    }

    /// Starts again. Only the first `target` completed operations must be linearized.
    pub(crate) fn restart(&mut self, model: &M, target: u32) {
        self.stack.clear();
        self.path.clear();
        self.seen = (0..target).map(|_| BTreeMap::new()).collect();
        self.used.truncate(1);
        self.required_states.restart(target);
        self.target = target;
        self.longest = LongestPrefix::default();
        self.bound = 0;
        self.complete = false;
        self.enter(model, 0, Bits::default(), model.initial(), 0);
    }

    pub(crate) const fn target(&self) -> u32 {
        self.target
    }

    /// The most completed operations that any configuration has linearized.
    pub(crate) fn progress(&self) -> u32 {
        let deepest = self.stack.last().map_or(0, |frame| frame.next + frame.window.count());
        deepest.max(self.longest.linearized)
    }

    /// Searches for about `limit` steps. Returns the result, if there is one, and the steps taken.
    pub(crate) fn run(&mut self, model: &M, limit: u64) -> (Option<SearchResult>, u64) {
        let begun = self.steps;
        let outcome = loop {
            if self.complete {
                break Some(SearchResult::Linearization(std::mem::take(&mut self.path)));
            }
            let Some(mut frame) = self.stack.pop() else {
                let longest = std::mem::take(&mut self.longest);
                let bound = self.bound.max(longest.blocked);
                break Some(SearchResult::NotLinearizable { longest, bound });
            };
            if self.steps - begun >= limit {
                self.stack.push(frame);
                break None;
            }
            match self.successor(model, &mut frame) {
                Some((op, state)) => {
                    let used = frame.reach[frame.reach_at].used;
                    self.record_unknown(&frame);
                    let window = self.linearize_unobserved(model, &frame, op, &state);
                    let (next, window) = self.linearize(op, frame.next, window);
                    self.stack.push(frame);
                    self.enter(model, next, window, state, used);
                }
                None => self.abandon(&frame),
            }
        };
        (outcome, self.steps - begun)
    }

    /// The next successor of `frame`: an operation and the state after it, starting from the
    /// current `Reach`.
    fn successor(&mut self, model: &M, frame: &mut Frame<M::State>) -> Option<(u32, M::State)> {
        while frame.reach_at < frame.reach.len() {
            while let Some(&op) = self.partition.open(frame.next).get(frame.open_at) {
                frame.open_at += 1;
                if !frame.window.has(self.partition.slots[op as usize])
                    && !self.has_earlier_twin(frame, op)
                    && let Some(state) = self.attempt(model, frame, op)
                {
                    return Some((op, state));
                }
            }
            self.extend_reach(model, frame);
            frame.reach_at += 1;
            frame.open_at = 0;
        }
        None
    }

    /// Whether an equal operation in progress completes before `op` (rule 7).
    fn has_earlier_twin(&self, frame: &Frame<M::State>, op: u32) -> bool {
        let mut twins = self.partition.twins(op).take_while(|twin| *twin >= frame.next);
        twins.any(|twin| {
            self.partition.is_open(frame.next, twin)
                && !frame.window.has(self.partition.slots[twin as usize])
        })
    }

    /// The state after `op`; `None` if `op` is illegal, or if the preceding operation with an
    /// unknown outcome makes no difference.
    fn attempt(&mut self, model: &M, frame: &Frame<M::State>, op: u32) -> Option<M::State> {
        let here = &frame.reach[frame.reach_at];
        let (input, output) = &self.partition.calls[op as usize];
        let output = output.as_ref();
        let Some(via) = here.via else {
            if self.partition.reads[op as usize] {
                return None; // `enter` has linearized all legal reads
            }
            self.steps += 1;
            return model.step(&here.state, input, output);
        };
        let unknown = &self.partition.classes[via.class as usize].input;
        if !model.may_matter(unknown, input, output) {
            return None;
        }
        self.steps += 2;
        let after = model.step(&here.state, input, output)?;
        if let Some(without) = model.step(&frame.reach[via.from].state, input, output) {
            self.steps += 1;
            if without == after || model.step(&without, unknown, None).as_ref() == Some(&after) {
                return None;
            }
        }
        Some(after)
    }

    /// Adds to `frame.reach` the states that one more operation with an unknown outcome produces.
    fn extend_reach(&mut self, model: &M, frame: &mut Frame<M::State>) {
        if self.partition.classes.is_empty() {
            return;
        }
        let known = self.partition.known();
        let now = self.partition.completed(frame.next);
        let ahead: Vec<u32> = self.ahead(frame).collect();
        self.unknown_operations.ask();
        let count = self.unknown_operations.count(&frame.reach[frame.reach_at].state);
        self.steps += count as u64 / 8;
        for index in 0..count {
            let here = &frame.reach[frame.reach_at];
            let class = self.unknown_operations.class(&here.state, index);
            let Class { input, first, invoked } = &self.partition.classes[class as usize];
            let used = &self.used[here.used as usize];
            let at = used.first_missing(first - known) - (first - known);
            if invoked.get(at as usize).is_none_or(|invoked| *invoked > now) {
                continue;
            }
            self.steps += 1;
            let useless = here.via.is_some_and(|via| {
                let before = &self.partition.classes[via.class as usize].input;
                !model.may_matter(before, input, None)
            });
            if useless || !self.unknown_operations.matters(model, &self.partition, class, &ahead) {
                continue;
            }
            let Some(state) = model.step(&here.state, input, None) else { continue };
            if state == here.state {
                continue;
            }
            let is_replaced = |&op: &u32| {
                let (other, output) = &self.partition.calls[op as usize];
                other == input
                    && model.can_replace(None, output.as_ref())
                    && model.step(&here.state, other, output.as_ref()).as_ref() == Some(&state)
            };
            if ahead.iter().any(is_replaced) {
                continue;
            }
            if let Some(op) = self.outgrown(model, frame.next, &frame.window, &state) {
                self.bound = self.bound.max(op);
                continue;
            }
            let mut used = used.clone();
            used.set(first - known + at);
            let via = Some(Via { from: frame.reach_at, class, number: first + at });
            self.reach(frame, state, used, via);
        }
    }

    /// The candidates for the next operation.
    fn ahead(&self, frame: &Frame<M::State>) -> impl Iterator<Item = u32> {
        let open = self.partition.open(frame.next).iter().copied();
        open.filter(|&op| !frame.window.has(self.partition.slots[op as usize]))
    }

    /// Adds a state to `frame.reach`, unless it was reached with a subset of the same operations.
    fn reach(
        &mut self,
        frame: &mut Frame<M::State>,
        state: M::State,
        used: Bits,
        via: Option<Via>,
    ) {
        if frame.reached.is_empty() {
            frame.reached.insert(frame.reach[0].state.clone(), vec![frame.reach[0].used]);
        }
        let before = frame.reached.entry(state.clone()).or_default();
        self.steps += before.len() as u64;
        if before.iter().any(|&id| self.used[id as usize].is_within(&used)) {
            return;
        }
        let id = u32::try_from(self.used.len()).expect("memory ends before 2^32 sets");
        self.used.push(used);
        before.push(id);
        frame.reach.push(Reach { state, used: id, via });
    }

    /// Adds to the path the operations with an unknown outcome that lead to the current `Reach`.
    fn record_unknown(&mut self, frame: &Frame<M::State>) {
        let begin = self.path.len();
        let mut via = frame.reach[frame.reach_at].via;
        while let Some(Via { from, number, .. }) = via {
            self.push(number);
            via = frame.reach[from].via;
        }
        self.path[begin..].reverse();
    }

    /// Linearizes the operations that `op` overwrites (rule 6), and returns the window. `after` is
    /// the state after `op`.
    fn linearize_unobserved(
        &mut self,
        model: &M,
        frame: &Frame<M::State>,
        op: u32,
        after: &M::State,
    ) -> Bits {
        let mut window = frame.window.clone();
        let mut state = frame.reach[frame.reach_at].state.clone();
        let (input, output) = &self.partition.calls[op as usize];
        for at in 0..self.partition.open(frame.next).len() {
            let other = self.partition.open(frame.next)[at];
            let slot = self.partition.slots[other as usize];
            if other == op || !self.unobserved[other as usize] || window.has(slot) {
                continue;
            }
            self.steps += 2;
            let (unobserved, answer) = &self.partition.calls[other as usize];
            let Some(between) = model.step(&state, unobserved, answer.as_ref()) else { continue };
            if model.step(&between, input, output.as_ref()).as_ref() == Some(after) {
                window.set(slot);
                state = between;
                self.path.push(other);
                self.required_states.take(other);
            }
        }
        window
    }

    /// Linearizes `op` and advances `next` to the first operation that is not linearized.
    fn linearize(&mut self, op: u32, mut next: u32, mut window: Bits) -> (u32, Bits) {
        self.push(op);
        window.set(self.partition.slots[op as usize]);
        while next < self.partition.known() {
            let slot = self.partition.slots[next as usize];
            if !window.has(slot) {
                break;
            }
            window.clear(slot);
            next += 1;
        }
        (next, window)
    }

    /// Enters a configuration: linearizes all legal reads, then pushes the configuration unless an
    /// equal or better one was visited.
    fn enter(&mut self, model: &M, mut next: u32, mut window: Bits, state: M::State, used: u32) {
        let mut at = 0;
        while next < self.target {
            let Some(&op) = self.partition.open(next).get(at) else { break };
            at += 1;
            if !self.partition.reads[op as usize] || window.has(self.partition.slots[op as usize]) {
                continue;
            }
            self.steps += 1;
            let (input, output) = &self.partition.calls[op as usize];
            if model.step(&state, input, output.as_ref()).is_some() {
                let before = next;
                (next, window) = self.linearize(op, next, window);
                if next != before {
                    at = 0;
                }
            }
        }
        if next >= self.target {
            self.complete = true;
            return;
        }
        if let Some(number) = self.lost(&state) {
            self.bound = self.bound.max(self.first_waiting(number, next, &window));
            self.keep_longest(next, &window);
        } else if let Some(op) = self.outgrown(model, next, &window, &state) {
            self.bound = self.bound.max(op);
            self.keep_longest(next, &window);
        } else if self.is_new(next, &window, &state, used) {
            self.stack.push(Frame {
                next,
                window,
                reach: vec![Reach { state, used, via: None }],
                reach_at: 0,
                open_at: 0,
                reached: BTreeMap::new(),
                path_len: self.path.len(),
            });
            return;
        }
        self.backtrack();
    }

    /// The next operation that requires a state which cannot develop from `state` (rule 9).
    fn outgrown(&self, model: &M, next: u32, window: &Bits, state: &M::State) -> Option<u32> {
        self.growth.outgrown(model, &self.partition, next, self.target, window, state)
    }

    /// The number of a required state that was left between the last frame and `state` and cannot
    /// occur again.
    fn lost(&self, state: &M::State) -> Option<u32> {
        let frame = self.stack.last()?;
        let begin = &frame.reach[0].state;
        let lost = if begin == state { None } else { self.required_states.lost(begin) };
        lost.or_else(|| {
            let left = self.path[frame.path_len..].iter();
            let mut lost = left.filter_map(|&number| self.required_states.lost_after(number));
            lost.find(|&number| self.required_states.lost(state) != Some(number))
        })
    }

    /// The first operation that requires the state with this number and is not linearized.
    fn first_waiting(&self, number: u32, next: u32, window: &Bits) -> u32 {
        let open = self.partition.open(next);
        let linearized = |op: &u32| {
            *op < next
                || open.binary_search(op).is_ok() && window.has(self.partition.slots[*op as usize])
        };
        let waiting = self.required_states.waiting(number);
        waiting.iter().copied().find(|op| !linearized(op)).expect("somebody waits for it")
    }

    /// Stores a configuration. Returns false if an equal or better one was visited.
    fn is_new(&mut self, next: u32, window: &Bits, state: &M::State, used: u32) -> bool {
        let Self { seen, used: sets, steps, .. } = self;
        let before = seen[next as usize].entry((window.clone(), state.clone())).or_default();
        *steps += before.len() as u64;
        let set = &sets[used as usize];
        if before.iter().any(|&id| sets[id as usize].is_within(set)) {
            return false;
        }
        before.retain(|&id| !set.is_within(&sets[id as usize]));
        before.push(used);
        true
    }

    /// Abandons `frame`, which was removed from the stack.
    fn abandon(&mut self, frame: &Frame<M::State>) {
        self.keep_longest(frame.next, &frame.window);
        self.backtrack();
    }

    /// Keeps the current path if it is the longest so far.
    fn keep_longest(&mut self, next: u32, window: &Bits) {
        let linearized = next + window.count();
        if self.longest.path.is_empty()
            || (next, linearized) > (self.longest.blocked, self.longest.linearized)
        {
            self.longest = LongestPrefix { blocked: next, linearized, path: self.path.clone() };
        }
    }

    fn push(&mut self, number: u32) {
        self.path.push(number);
        self.required_states.take(number);
    }

    /// Undoes everything that was linearized since the last frame.
    fn backtrack(&mut self) {
        let len = self.stack.last().map_or(0, |frame| frame.path_len);
        for number in self.path.drain(len..) {
            self.required_states.put_back(number);
        }
    }
}
