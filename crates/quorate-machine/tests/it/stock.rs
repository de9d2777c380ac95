//! A state machine for tests: the stock of a shop. The tests of `quorate` use this file, too.

use quorate_core::Applied;
use quorate_kv::{Command, Op, StateMachineOp};
use quorate_machine::NamedStateMachine;
use quorate_raft::StateMachine;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stock {
    pub(crate) left: u32,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Sell { amount: u32 },
    Restock { amount: u32 },
}

impl StateMachine for Stock {
    type Command = Order;
    /// What is left; `None` if there was not enough.
    type Reply = Option<u32>;

    fn apply(&mut self, _: Applied, order: Order) -> Option<u32> {
        self.left = match order {
            Order::Sell { amount } => self.left.checked_sub(amount)?,
            Order::Restock { amount } => self.left + amount,
        };
        Some(self.left)
    }
}

pub(crate) fn stock() -> NamedStateMachine {
    NamedStateMachine::new("stock", Stock { left: 10 })
}

/// The command to sell 3, encoded as a node does.
pub(crate) fn sell_3() -> Command {
    let command = b"\x81\xa4Sell\x81\xa6amount\x03";
    let op = StateMachineOp::Apply { name: "stock".to_owned(), command: command[..].into() };
    Command { tag: None, op: Op::StateMachine(op) }
}
