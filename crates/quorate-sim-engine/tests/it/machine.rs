//! Runs a user's `Machine` in the simulator, with and without bugs.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use quorate_core::{Instant, Machine, Outbox};
use quorate_sim_engine::machine::{self, Actions, Ask, MachineEvent, MachineWorld, Start};
use quorate_sim_engine::{FaultKind, Hunt, hunt};

use crate::test_worlds::short;

/// The bugs of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    None,
    ConfirmsBeforeItSaves,
    WakesEarly,
    WakesForEver,
    DrawsFromElsewhere,
    Panics,
    NeverTells,
}

/// Stores the highest number it has received.
struct Highest {
    number: u32,
    next: Instant,
    bug: Bug,
    elsewhere: Rc<Cell<u32>>,
}

enum Input {
    Heard(u32),
    Asked(u64, u32),
}

#[derive(Debug)]
enum Output {
    Tell(u32),
    Save(u32),
    Confirm(u64, u32),
}

impl Machine for Highest {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, _: Instant, input: Input, out: &mut Outbox<Output>) {
        let (Input::Heard(number) | Input::Asked(_, number)) = input;
        let confirmed = self.number.max(number);
        let confirm = match input {
            Input::Asked(id, _) => Some(Output::Confirm(id, confirmed)),
            Input::Heard(_) => None,
        };
        let saves = number > self.number;
        self.number = confirmed;
        assert!(self.bug != Bug::Panics || number < 990, "too high");
        if self.bug == Bug::ConfirmsBeforeItSaves {
            out.extend(confirm);
            out.push(Output::Save(self.number));
        } else {
            if saves {
                out.push(Output::Save(self.number));
            }
            out.extend(confirm);
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if now < self.next && self.bug != Bug::WakesEarly {
            return;
        }
        if self.bug != Bug::WakesForEver {
            self.next = now + Duration::from_millis(100);
        }
        self.elsewhere.set(self.elsewhere.get() + 1);
        match self.bug {
            Bug::NeverTells => {}
            Bug::DrawsFromElsewhere => out.push(Output::Tell(self.elsewhere.get())),
            _ => out.push(Output::Tell(self.number)),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        Some(self.next)
    }
}

fn number(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.try_into().ok()?))
}

fn world(bug: Bug) -> MachineWorld<Highest> {
    let elsewhere = Rc::new(Cell::new(0));
    let start = move |start: &Start| Highest {
        number: start.saved().and_then(number).unwrap_or(0),
        next: start.now,
        bug,
        elsewhere: Rc::clone(&elsewhere),
    };
    let input = |happened: MachineEvent<'_>| match happened {
        MachineEvent::Message { bytes, .. } => Some(Input::Heard(number(bytes)?)),
        MachineEvent::Asked { id, number } => Some(Input::Asked(id, number)),
        _ => None,
    };
    let output = |output, wants: &mut Actions| match output {
        Output::Tell(number) => wants.send_all(number.to_le_bytes()),
        Output::Save(number) => wants.save(number.to_le_bytes()),
        Output::Confirm(id, number) => wants.reply(id, number.to_le_bytes()),
    };
    let mut told = BTreeMap::new();
    MachineWorld::new(start, input, output)
        .always("kept", move |live| {
            told.extend(live.answers().iter().map(|told| (told.seat, number(&told.answer))));
            live.iter().all(|(seat, node)| told.get(&seat) <= Some(&Some(node.number)))
        })
        .eventually("known", |core| core.iter().is_sorted_by(|(_, a), (_, b)| a.number == b.number))
}

fn seeds(bug: Bug, count: u64) -> Hunt<Ask> {
    hunt(machine::plans(&short(), 0..count), |_| world(bug))
}

#[test]
#[should_panic = "nothing would be tested"]
fn a_hunt_without_a_plan_does_not_pass() {
    let _ = seeds(Bug::None, 0);
}

#[test]
fn a_correct_machine_passes_under_all_faults() {
    let hunt = seeds(Bug::None, 150);
    assert!(hunt.found.is_none(), "{hunt}");
    assert_eq!(hunt.runs, 150);
    // Some faults need a world that supports them: bursts, misbehaving clients, membership changes.
    // Faults that harm disks need a world that permits them.
    let elsewhere = ["B1", "B2", "D3", "D4", "D5", "N11", "O1", "O4", "P9"];
    for kind in FaultKind::supported().filter(|kind| !elsewhere.contains(&kind.id())) {
        assert!(hunt.tally.faults.of(kind) > 0, "{} never struck", kind.id());
    }
}

#[test]
fn bugs_of_a_machine_are_found_and_minimised() {
    let expected = [
        (Bug::ConfirmsBeforeItSaves, "kept"),
        (Bug::WakesEarly, "patience"),
        (Bug::WakesForEver, "progress"),
        (Bug::DrawsFromElsewhere, "determinism"),
        (Bug::Panics, "panic"),
        (Bug::NeverTells, "known"),
    ];
    for (bug, promise) in expected {
        let hunt = seeds(bug, 200);
        let found = hunt.found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert_eq!(found.small.violation.invariant, promise, "{bug:?}");
        let plan = &found.small.plan;
        assert!(plan.faults.len() <= 2 && plan.operations.len() <= 2, "{bug:?}: {plan:?}");
        assert!(found.to_html().contains(promise));
    }
}
