//! The changes of keys that a command has made, for watches.

use bytes::Bytes;

use super::Store;
use crate::protocol::command::Op;
use crate::protocol::key_change::KeyChange;
use crate::protocol::reply::Reply;

/// All changes of the command that `store` has just applied, in order. `session_keys` is the result of
/// [`keys_of_ending`](Store::keys_of_ending) from before the command.
#[must_use]
pub fn all_changes(
    store: &Store,
    op: &Op,
    reply: &Reply,
    session_keys: Vec<Bytes>,
) -> Vec<KeyChange> {
    let revision = store.revision();
    let delete = |key| KeyChange { revision, key, value: None };
    let mut changes = KeyChange::of(op, reply, revision);
    changes.splice(..0, store.expired_keys().iter().cloned().map(delete));
    let deleted = session_keys.into_iter().filter(|key| store.get(key).is_none());
    changes.extend(deleted.map(delete));
    changes
}
