//! The state machine of the simulated program.

use quorate_core::Applied;
use quorate_kv::{Command, Op, StateMachineOp};
use quorate_machine::NamedStateMachine;
use quorate_raft::StateMachine;
use serde::{Deserialize, Serialize};

const NAME: &str = "counter";

/// Counts its commands. The store's digest covers each reply, so K5 notices a command that is skipped or runs twice.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = ();
    type Reply = u64;

    fn apply(&mut self, _: Applied, (): ()) -> u64 {
        self.0 += 1;
        self.0
    }
}

pub(super) fn state_machine() -> NamedStateMachine {
    NamedStateMachine::new(NAME, Counter(0))
}

pub(super) fn increment() -> Command {
    let command = quorate_raft::encode(&()).expect("it is empty");
    let op = StateMachineOp::Apply { name: NAME.to_owned(), command };
    Command { tag: None, op: Op::StateMachine(op) }
}
