//! The model checker on worlds with so few states that a person can count them.

use quorate_sim_engine::Violation;
use quorate_sim_engine::exhaust::{
    Actor, Counts, Limits, SmallWorld, TransitionCache, explore, fingerprint, replay,
};

/// A lock with two processes: mutual exclusion.
struct Door {
    /// Whether a process tests and takes the lock in one step.
    is_atomic: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum At {
    Home,
    Waiting,
    /// The process has seen that the lock is free, but not taken it yet.
    Looked,
    Inside,
}

#[derive(Debug, Clone, Hash)]
struct Both {
    at: [At; 2],
    locked: bool,
}

impl SmallWorld for Door {
    type State = Both;
    type Action = usize;

    fn initial(&mut self) -> Both {
        Both { at: [At::Home; 2], locked: false }
    }

    fn actions(&mut self, state: &Both, out: &mut Vec<usize>) {
        out.extend([0, 1].iter().filter(|who| state.at[**who] != At::Waiting || !state.locked));
    }

    fn apply(&mut self, state: &Both, who: &usize) -> Option<Both> {
        let mut next = state.clone();
        next.at[*who] = match state.at[*who] {
            At::Home => At::Waiting,
            At::Waiting if !self.is_atomic => At::Looked,
            At::Waiting | At::Looked => At::Inside,
            At::Inside => At::Home,
        };
        next.locked = next.at.contains(&At::Inside);
        Some(next)
    }

    fn check(&self, state: &Both) -> Result<(), Violation> {
        if state.at == [At::Inside; 2] {
            return Err(Violation::new("D1", "both are inside"));
        }
        Ok(())
    }

    fn describe(&self, who: &usize) -> String {
        format!("{who} goes on")
    }

    fn fingerprint(&mut self, state: &Both) -> u128 {
        fingerprint(state)
    }
}

#[test]
fn an_atomic_lock_has_the_expected_number_of_states() {
    let found = explore(&mut Door { is_atomic: true }, Limits::default(), |_| ());
    assert!(found.complete && found.broken.is_none());
    // Without a process inside: 2 x 2 states. With one inside and the other at home or waiting: 2 x
    // 2 more. Transitions: two from each of the first 4 states and of the 2 states in which the
    // other process is at home. In the last 2 states only the process inside can act: 6 x 2 + 2.
    assert_eq!(found.counts, Counts { states: 8, transitions: 14, beyond: 0, finals: 0, depth: 3 });
}

#[test]
fn a_non_atomic_lock_gives_the_shortest_counterexample() {
    let mut door = Door { is_atomic: false };
    let found = explore(&mut door, Limits::default(), |_| ());
    let broken = found.broken.expect("both can be inside");
    // Each process waits, sees a free lock, and enters.
    assert_eq!(broken.actions.len(), 6, "{broken}");
    assert!(broken.to_string().starts_with("D1 violated after 6 actions: both are inside\n   1. "));
    let (words, held) = replay(&mut door, &broken.path);
    assert_eq!((words, held), (broken.actions, Err(broken.violation)));
}

#[test]
fn limits_end_the_search_as_incomplete() {
    let mut door = Door { is_atomic: true };
    let few = Limits { states_max: 5, ..Limits::default() };
    let found = explore(&mut door, few, |_| ());
    assert_eq!((found.complete, found.counts.states), (false, 5));
    let shallow = Limits { depth_max: 2, ..Limits::default() };
    let found = explore(&mut door, shallow, |_| ());
    assert_eq!((found.complete, found.counts.depth), (false, 2));
}

/// Counts modulo 4. It is not `Clone`.
struct Counter(u8);

#[derive(Default)]
struct Counters {
    steps: u32,
}

impl Actor for Counters {
    type Machine = Counter;
    type Start = u8;
    type Input = u8;
    type Output = u8;
    type View = u8;

    fn start(&mut self, at: &u8) -> Counter {
        Counter(*at)
    }

    fn step(&mut self, counter: &mut Counter, by: u8) -> u8 {
        self.steps += 1;
        counter.0 = (counter.0 + by) % 4;
        counter.0
    }

    fn fingerprint(&self, counter: &Counter) -> u128 {
        fingerprint(&counter.0)
    }

    fn view(&self, counter: &Counter) -> u8 {
        counter.0
    }
}

#[test]
fn the_transition_cache_runs_each_input_once_per_state() {
    let mut memory = TransitionCache::new(Counters::default());
    let start = memory.start(1);
    let mut state = start;
    for expected in [3, 1, 3, 1, 3, 1] {
        let step = memory.step(state, 2);
        assert_eq!((*step.output, *memory.view(step.state)), (expected, expected));
        state = step.state;
    }
    assert_eq!(state, start);
    assert_eq!(memory.len(), 2);
    // One step from the start. Two steps for the other state: one to rebuild it and one for the
    // input.
    assert_eq!(memory.actor().steps, 3);
}

/// A counter with an incomplete fingerprint.
struct Forgetful;

impl Actor for Forgetful {
    type Machine = Counter;
    type Start = u8;
    type Input = u8;
    type Output = ();
    type View = ();

    fn start(&mut self, at: &u8) -> Counter {
        Counter(*at)
    }

    fn step(&mut self, counter: &mut Counter, by: u8) {
        counter.0 = (counter.0 + by) % 16;
    }

    fn fingerprint(&self, counter: &Counter) -> u128 {
        // Keeps only the parity of numbers above seven.
        fingerprint(&if counter.0 < 8 { counter.0 } else { 8 + counter.0 % 2 })
    }

    fn view(&self, _: &Counter) {}
}

#[test]
fn verify_fingerprint_finds_an_incomplete_fingerprint() {
    let mut memory = TransitionCache::new(Counters::default());
    let mut state = memory.start(0);
    for by in [1, 1, 1, 1, 2, 2, 2] {
        state = memory.step(state, by).state;
    }
    assert!(matches!(memory.verify_fingerprint(|_, one, other| one == other), (1.., None)));

    let mut memory = TransitionCache::new(Forgetful);
    let start = memory.start(0);
    let eight = memory.step(start, 8).state;
    assert_eq!(memory.step(start, 14).state, eight);
    assert_eq!(memory.verify_fingerprint(|_, (), ()| true), (0, None));
    // 14 + 2 gives 0 modulo 16, but 8 + 2 does not.
    memory.step(eight, 2);
    assert_eq!(memory.verify_fingerprint(|_, (), ()| true), (1, Some((eight, 2))));
}
