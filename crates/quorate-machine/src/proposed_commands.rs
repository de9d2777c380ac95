//! [`ProposedCommands`]: saves a node from decoding its own commands a second time.
//!
//! Before a node proposes a command of the state machine, it decodes the command once, to make sure that the replicas can.
//! It keeps the result while the caller waits, and applies that. Equal bytes decode to equal commands, so it does not
//! matter which of several equal commands is used.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// A decoded command of any state machine.
pub(crate) type AnyCommand = Box<dyn Any + Send>;

/// The encoded command, and a number that tells equal ones apart.
type Key = (Bytes, u64);

#[derive(Debug, Default)]
pub(crate) struct ProposedCommands {
    commands: Mutex<BTreeMap<Key, AnyCommand>>,
    numbers: AtomicU64,
}

impl ProposedCommands {
    /// Keeps `command` until it is taken, or the result is dropped.
    pub(crate) fn keep(&self, encoded: Bytes, command: AnyCommand) -> Kept<'_> {
        let key = (encoded, self.numbers.fetch_add(1, Ordering::Relaxed));
        self.commands().insert(key.clone(), command);
        Kept { proposed: self, key }
    }

    pub(crate) fn contains(&self, encoded: &Bytes) -> bool {
        first_key(&self.commands(), encoded).is_some()
    }

    pub(crate) fn take(&self, encoded: &Bytes) -> Option<AnyCommand> {
        let mut commands = self.commands();
        let key = first_key(&commands, encoded)?.clone();
        commands.remove(&key)
    }

    fn commands(&self) -> MutexGuard<'_, BTreeMap<Key, AnyCommand>> {
        // No code of the program runs under the lock.
        self.commands.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn first_key<'a>(commands: &'a BTreeMap<Key, AnyCommand>, encoded: &Bytes) -> Option<&'a Key> {
    if commands.is_empty() {
        return None;
    }
    let (key, _) = commands.range((encoded.clone(), 0)..).next()?;
    (key.0 == *encoded).then_some(key)
}

/// Forgets its command when it is dropped.
pub(crate) struct Kept<'a> {
    proposed: &'a ProposedCommands,
    key: Key,
}

impl Drop for Kept<'_> {
    fn drop(&mut self) {
        let command = self.proposed.commands().remove(&self.key);
        // This runs code of the program, so it comes after the lock is released.
        drop(command);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
