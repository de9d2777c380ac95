//! Runs a user's `RawStateMachine` under all faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quorate_core::{Applied, RawStateMachine, RestoreError};
use quorate_sim::cluster::replicas;
use quorate_sim::machine::{self, Ask};
use quorate_sim::{FaultKind, Hunt, Swarm, hunt};

/// The bugs of the state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    None,
    ForgetsInSnapshots,
    AddsToWhatItRestores,
    RefusesItsSnapshots,
    DrawsFromElsewhere,
    ReadsItsOwnLife,
    Panics,
}

/// Adds and counts numbers.
struct Sum {
    sum: u64,
    count: u64,
    /// How many commands this instance has applied. Snapshots do not contain this number.
    here: u64,
    bug: Bug,
    elsewhere: Arc<AtomicU64>,
}

impl Sum {
    const fn new(bug: Bug, elsewhere: Arc<AtomicU64>) -> Self {
        Self { sum: 0, count: 0, here: 0, bug, elsewhere }
    }
}

impl RawStateMachine for Sum {
    fn apply(&mut self, _: Applied, command: &[u8]) -> Bytes {
        assert!(self.bug != Bug::Panics || command[0] != 77, "not that number");
        self.here += 1;
        self.count += 1;
        self.sum += u64::from(command[0]);
        let drawn = self.elsewhere.fetch_add(1, Ordering::Relaxed);
        let answer = match self.bug {
            Bug::DrawsFromElsewhere => drawn,
            Bug::ReadsItsOwnLife => self.here,
            _ => self.count,
        };
        Bytes::from(answer.to_string())
    }

    fn snapshot(&self) -> Bytes {
        let count = if self.bug == Bug::ForgetsInSnapshots { 0 } else { self.count };
        [self.sum.to_le_bytes(), count.to_le_bytes()].concat().into()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        if self.bug == Bug::RefusesItsSnapshots {
            return Err(RestoreError("never seen".to_owned()));
        }
        let number = |at: usize| {
            let bytes = snapshot.get(at..at + 8).and_then(|bytes| bytes.try_into().ok());
            bytes.map(u64::from_le_bytes).ok_or_else(|| RestoreError("too short".to_owned()))
        };
        let sum = if self.bug == Bug::AddsToWhatItRestores { self.sum } else { 0 };
        let restored_sum = number(0)?;
        self.count = number(8)?;
        self.sum = sum + restored_sum;
        Ok(())
    }

    fn digest(&self) -> u64 {
        self.sum.rotate_left(32) ^ self.count
    }
}

fn seeds(bug: Bug, count: u64) -> Hunt<Ask> {
    let swarm = Swarm { calm_at: (2_000_000_000, 8_000_000_000), ..Swarm::default() };
    let world = || {
        let elsewhere = Arc::new(AtomicU64::new(0));
        replicas(move || Sum::new(bug, Arc::clone(&elsewhere)), |number| vec![number as u8])
    };
    hunt(machine::plans(&swarm, 0..count), |_| world())
}

#[test]
#[ignore = "slow"]
fn a_correct_state_machine_is_equal_on_all_replicas() {
    let hunt = seeds(Bug::None, 150);
    assert!(hunt.found.is_none(), "{hunt}");
    let elsewhere = ["B1", "B2", "D3", "D4", "D5", "N11", "O1", "O4", "P9"];
    for kind in FaultKind::supported().filter(|kind| !elsewhere.contains(&kind.id())) {
        assert!(hunt.tally.faults.of(kind) > 0, "{} never struck", kind.id());
    }
}

#[test]
#[ignore = "slow"]
fn bugs_of_a_state_machine_are_found_and_minimised() {
    let expected = [
        (Bug::ForgetsInSnapshots, "restore"),
        (Bug::AddsToWhatItRestores, "restore"),
        (Bug::RefusesItsSnapshots, "restore"),
        (Bug::DrawsFromElsewhere, "K5"),
        (Bug::ReadsItsOwnLife, "K5"),
        (Bug::Panics, "panic"),
    ];
    for (bug, promise) in expected {
        let hunt = seeds(bug, 100);
        let found = hunt.found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert_eq!(found.small.violation.invariant, promise, "{bug:?}: {}", found.small.violation);
        let plan = &found.small.plan;
        assert!(plan.faults.len() <= 3 && plan.operations.len() <= 12, "{bug:?}: {plan:?}");
    }
}

#[test]
fn a_typed_state_machine_is_tested_with_the_rules_of_its_version() {
    #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    struct Stock {
        oversells: bool,
        left: i64,
    }

    impl quorate::StateMachine for Stock {
        const VERSION: u32 = 2;
        type Command = ();
        type Reply = ();

        fn upgrade(&mut self, _: u32) {
            self.oversells = true;
        }

        fn apply(&mut self, _: Applied, (): ()) {
            self.left -= i64::from(self.oversells);
        }
    }

    let world = || {
        quorate_sim::cluster::state_machine(Stock::default(), |_| ())
            .always("nothing is oversold", |live| live.iter().all(|(_, it)| it.state().left >= 0))
    };
    assert!(hunt(machine::plans(&Swarm::default(), 0..3), |_| world()).found.is_some());
}

#[test]
fn a_command_that_real_nodes_refuse_is_reported() {
    #[derive(Clone, serde::Serialize, serde::Deserialize)]
    struct Counter(u32);

    impl quorate::StateMachine for Counter {
        type Command = (u32, Option<()>);
        type Reply = ();

        fn required_version(command: &Self::Command) -> u32 {
            command.0
        }

        fn apply(&mut self, _: Applied, _: Self::Command) {
            self.0 += 1;
        }
    }

    for (command, why) in [((2, None), "needs version 2"), ((1, Some(())), "decoded as `None`")] {
        let world = || quorate_sim::cluster::state_machine(Counter(0), move |_| command);
        let hunt = hunt(machine::plans(&Swarm::default(), 0..3), |_| world());
        assert!(hunt.to_string().contains(why), "{hunt}");
    }
}

#[test]
fn a_reply_that_cannot_be_decoded_is_reported() {
    #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    struct Receipt {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        items: Vec<u32>,
    }

    #[derive(Clone, serde::Serialize, serde::Deserialize)]
    struct Shop;

    impl quorate::StateMachine for Shop {
        type Command = u32;
        type Reply = Receipt;

        fn apply(&mut self, _: Applied, _: u32) -> Receipt {
            Receipt::default()
        }
    }

    let world = || quorate_sim::cluster::state_machine(Shop, |number| number);
    let hunt = hunt(machine::plans(&Swarm::default(), 0..3), |_| world());
    assert!(hunt.to_string().contains("cannot be decoded: missing field `items`"), "{hunt}");
}
