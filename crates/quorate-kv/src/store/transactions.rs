//! Applies transactions: evaluates the conditions, and runs one of the two branches in a single revision.

use quorate_core::{Applied, ClusterTime, mutant};

use super::Store;
use crate::protocol::command::{Condition, Op};
use crate::protocol::reply::{Rejection, Reply};
use crate::protocol::state_machine::RunStateMachine;

impl Store {
    pub(super) fn run_transaction(
        &mut self,
        at: Applied,
        conditions: &[Condition],
        then: Vec<Op>,
        otherwise: Vec<Op>,
        state_machine: RunStateMachine<'_>,
    ) -> Result<Reply, Rejection> {
        let succeeded = self.evaluate(at.time, conditions)? || mutant!("txn-ignores-conditions");
        let ops = if succeeded { then } else { otherwise };
        let replies = match ops.as_slice() {
            [Op::StateMachine(op)] => vec![self.run_state_machine(at, op, state_machine)?],
            _ => self.change_keys(at.time, conditions, ops)?,
        };
        Ok(Reply::Txn { succeeded, replies, revision: self.revision() })
    }

    /// Whether all conditions of a transaction are true. A lost lock refuses the whole transaction instead, even if
    /// an earlier condition is false.
    fn evaluate(&self, time: ClusterTime, conditions: &[Condition]) -> Result<bool, Rejection> {
        let mut succeeded = true;
        for condition in conditions {
            match condition {
                // It is deleted later, because a refused transaction must change nothing.
                Condition::Key { key, expected } if self.is_overdue(time, key) => {
                    succeeded &= expected.is_absent();
                }
                Condition::Key { key, expected } => {
                    succeeded &= self.keys.matches(key, expected);
                }
                Condition::Lock { name, ticket } => {
                    self.check_fencing_token(name, *ticket)?;
                }
            }
        }
        Ok(succeeded)
    }

    /// Changes the keys of a transaction, all in one revision.
    fn change_keys(
        &mut self,
        time: ClusterTime,
        conditions: &[Condition],
        ops: Vec<Op>,
    ) -> Result<Vec<Reply>, Rejection> {
        self.check_sessions(&ops)?;
        let now = self.revision().next();
        for condition in conditions {
            if let Condition::Key { key, .. } = condition {
                self.delete_if_overdue(time, now, key);
            }
        }
        // Stored logs of format 3 must replay to the same replies.
        let has_items = ops.len() == 1 || self.format < 4;
        let replies = ops.into_iter().map(|op| match self.change_key(time, now, op) {
            // Together, the items could be larger than a response may be.
            Reply::Swapped { swapped, revision, .. } if !has_items => {
                Reply::Swapped { swapped, current: None, revision }
            }
            reply => reply,
        });
        Ok(replies.collect())
    }
}
