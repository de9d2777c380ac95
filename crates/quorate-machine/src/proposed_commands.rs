//! [`ProposedCommands`]: saves a node from decoding its own commands a second time.
//!
//! Before a node proposes a command of the state machine, it decodes the command once, to make sure that the replicas can.
//! It keeps the result while the caller waits, and applies that. Equal bytes decode to equal commands, so it does not
//! matter which of several equal commands is used.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// A decoded command of any state machine.
pub(crate) type AnyCommand = Box<dyn Any + Send>;

#[derive(Debug, Default)]
pub(crate) struct ProposedCommands(Mutex<BTreeMap<Bytes, Equal>>);

/// The commands with the same encoding. There is at most one for each caller that still waits.
#[derive(Debug, Default)]
struct Equal {
    commands: Vec<AnyCommand>,
    callers: usize,
}

impl ProposedCommands {
    /// Keeps `command` until it is taken, or the result is dropped.
    pub(crate) fn keep(&self, encoded: Bytes, command: AnyCommand) -> Kept<'_> {
        let mut all = self.all();
        let equal = all.entry(encoded.clone()).or_default();
        equal.commands.push(command);
        equal.callers += 1;
        Kept { proposed: self, encoded }
    }

    pub(crate) fn contains(&self, encoded: &Bytes) -> bool {
        self.all().get(encoded).is_some_and(|equal| !equal.commands.is_empty())
    }

    pub(crate) fn take(&self, encoded: &Bytes) -> Option<AnyCommand> {
        self.all().get_mut(encoded)?.commands.pop()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Bytes, Equal>> {
        // No code of the program runs under the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Forgets a command when it is dropped, unless other callers need all that are left.
pub(crate) struct Kept<'a> {
    proposed: &'a ProposedCommands,
    encoded: Bytes,
}

impl Drop for Kept<'_> {
    fn drop(&mut self) {
        let mut all = self.proposed.all();
        let Some(equal) = all.get_mut(&self.encoded) else { return };
        equal.callers -= 1;
        let spare = if equal.commands.len() > equal.callers { equal.commands.pop() } else { None };
        if equal.callers == 0 {
            all.remove(&self.encoded);
        }
        drop(all);
        // This runs code of the program, so it comes after the lock is released.
        drop(spare);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_that_overtakes_an_equal_command_leaves_one_for_it() {
        let proposed = ProposedCommands::default();
        let _first = proposed.keep("a".into(), Box::new(()));
        let second = proposed.keep("a".into(), Box::new(()));
        assert!(proposed.take(&"a".into()).is_some());
        drop(second);
        assert!(proposed.contains(&"a".into()));
    }

    #[test]
    fn a_command_is_taken_once_by_its_own_bytes_and_ends_with_its_caller() {
        let proposed = ProposedCommands::default();
        let take =
            |bytes| proposed.take(&Bytes::from(bytes)).map(|it| *it.downcast::<u8>().unwrap());
        let _first = proposed.keep("b".into(), Box::new(1_u8));
        let abandoned = proposed.keep("b".into(), Box::new(1_u8));
        let _other = proposed.keep("c".into(), Box::new(2_u8));
        drop(abandoned);
        assert_eq!([take("a"), take("b"), take("b"), take("c")], [None, Some(1), None, Some(2)]);
    }
}
