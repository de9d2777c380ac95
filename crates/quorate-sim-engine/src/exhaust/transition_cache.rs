//! [`TransitionCache`]: lets the model checker use machines that cannot be cloned.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

/// A deterministic machine, such as a node with its disk.
pub trait Actor {
    /// The machine. It need not be `Clone`.
    type Machine;
    /// The arguments with which a machine starts, such as the number of its node.
    type Start: Clone;
    /// An input of the machine.
    type Input: Copy + Ord;
    /// The output of a step, as other nodes see it.
    type Output;
    /// The part of a state that the world needs.
    type View;

    /// Starts a machine.
    fn start(&mut self, start: &Self::Start) -> Self::Machine;

    /// Applies `input` to `machine`. This must be deterministic.
    fn step(&mut self, machine: &mut Self::Machine, input: Self::Input) -> Self::Output;

    /// The fingerprint of everything that determines the machine's future behaviour.
    fn fingerprint(&self, machine: &Self::Machine) -> u128;

    /// Extracts the view of the current state.
    fn view(&self, machine: &Self::Machine) -> Self::View;
}

/// The result of an input.
#[derive(Debug)]
pub struct Step<O> {
    /// The number of the new state.
    pub state: u32,
    /// The output of the step.
    pub output: Rc<O>,
}

/// How a state was first reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin<S, I> {
    /// The machine started in this state.
    Start(S),
    /// From the state with this number, by this input.
    Step(u32, I),
}

/// Caches the result of each input in each state of an [`Actor`].
///
/// A state is identified by a number, so a world that contains it can be cloned. For a new
/// combination of state and input, the cache starts a new machine and repeats the inputs that first
/// led to the state. This takes a few microseconds, once; a world of several nodes asks for the
/// same combination thousands of times.
pub struct TransitionCache<A: Actor> {
    actor: A,
    numbers: BTreeMap<u128, u32>,
    states: Vec<Known<A>>,
    /// The transitions that reached a state which was already known.
    others: Vec<Transition<A::Input>>,
}

#[derive(Clone, Copy)]
struct Transition<I> {
    from: u32,
    input: I,
    to: u32,
}

struct Known<A: Actor> {
    origin: Origin<A::Start, A::Input>,
    view: A::View,
    /// In ascending order of inputs.
    steps: Vec<(A::Input, Step<A::Output>)>,
}

impl<A: Actor> TransitionCache<A> {
    /// An empty cache.
    #[must_use]
    pub const fn new(actor: A) -> Self {
        Self { actor, numbers: BTreeMap::new(), states: Vec::new(), others: Vec::new() }
    }

    /// The actor.
    #[must_use]
    pub const fn actor(&self) -> &A {
        &self.actor
    }

    /// The actor, for changes that do not affect its steps.
    pub const fn actor_mut(&mut self) -> &mut A {
        &mut self.actor
    }

    /// The number of known states.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.states.len()
    }

    /// Whether no state is known.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// Starts a machine and returns the number of its state.
    pub fn start(&mut self, start: A::Start) -> u32 {
        let machine = self.actor.start(&start);
        self.number(&machine, Origin::Start(start))
    }

    /// How `state` was reached first.
    ///
    /// # Panics
    ///
    /// If the cache has no state with this number.
    #[must_use]
    pub fn origin(&self, state: u32) -> &Origin<A::Start, A::Input> {
        &self.states[state as usize].origin
    }

    /// The view of `state`.
    ///
    /// # Panics
    ///
    /// If the cache has no state with this number.
    #[must_use]
    pub fn view(&self, state: u32) -> &A::View {
        &self.states[state as usize].view
    }

    /// The result of `input` in `state`. `O(log(inputs))` if it is cached.
    ///
    /// # Panics
    ///
    /// If the cache has no state with this number.
    pub fn step(&mut self, state: u32, input: A::Input) -> Step<A::Output> {
        let steps = &self.states[state as usize].steps;
        match steps.binary_search_by_key(&input, |(input, _)| *input) {
            Ok(at) => {
                let (_, cached) = &steps[at];
                Step { state: cached.state, output: Rc::clone(&cached.output) }
            }
            Err(at) => {
                let mut machine = self.rebuild(state);
                let output = Rc::new(self.actor.step(&mut machine, input));
                let known = self.states.len();
                let reached = self.number(&machine, Origin::Step(state, input));
                if (reached as usize) < known {
                    self.others.push(Transition { from: state, input, to: reached });
                }
                let cached = Step { state: reached, output: Rc::clone(&output) };
                self.states[state as usize].steps.insert(at, (input, cached));
                Step { state: reached, output }
            }
        }
    }

    /// Checks that the fingerprint contains everything that matters. Each machine that reached a
    /// known state by another path must react there as the first machine did, to every cached
    /// input. Returns the number of comparisons, and the first state and input with a different
    /// successor or an output that is not the `same`.
    ///
    /// Slow: runs a machine for each path and input.
    pub fn verify_fingerprint(
        &mut self,
        same: impl Fn(&A::Input, &A::Output, &A::Output) -> bool,
    ) -> (u64, Option<(u32, A::Input)>) {
        let mut tried = 0;
        for other in 0..self.others.len() {
            let Transition { from, input: by, to: state } = self.others[other];
            for at in 0..self.states[state as usize].steps.len() {
                let mut machine = self.rebuild(from);
                self.actor.step(&mut machine, by);
                let (input, ref cached) = self.states[state as usize].steps[at];
                let differs = !same(&input, &cached.output, &self.actor.step(&mut machine, input));
                let number = self.numbers.get(&self.actor.fingerprint(&machine));
                tried += 1;
                if differs || number != Some(&cached.state) {
                    return (tried, Some((state, input)));
                }
            }
        }
        (tried, None)
    }

    fn number(&mut self, machine: &A::Machine, origin: Origin<A::Start, A::Input>) -> u32 {
        let next = self.states.len() as u32;
        let number = *self.numbers.entry(self.actor.fingerprint(machine)).or_insert(next);
        if number == next {
            let view = self.actor.view(machine);
            self.states.push(Known { origin, view, steps: Vec::new() });
        }
        number
    }

    fn rebuild(&mut self, mut state: u32) -> A::Machine {
        let mut inputs = Vec::new();
        let start = loop {
            match &self.states[state as usize].origin {
                Origin::Start(start) => break start,
                Origin::Step(before, input) => {
                    inputs.push(*input);
                    state = *before;
                }
            }
        };
        let mut machine = self.actor.start(start);
        for input in inputs.into_iter().rev() {
            self.actor.step(&mut machine, input);
        }
        machine
    }
}

impl<A: Actor> fmt::Debug for TransitionCache<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memory").field("states", &self.states.len()).finish_non_exhaustive()
    }
}
