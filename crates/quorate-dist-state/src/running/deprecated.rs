//! Superseded calls, so that programs written for them keep working.
#![allow(deprecated)]

use super::State;
use super::link::Link;
use crate::caller::into_key::IntoKey;
use crate::protocol::answer::NotDone;
use crate::protocol::failure::Failure;
use crate::protocol::key_change::Seen;
use crate::protocol::request::{Query, ReadLevel};

#[doc(hidden)]
impl<L: Link> State<L> {
    /// Watches all keys that begin with `prefix`: every change that is committed after this call began. To
    /// follow keys from their current values on, begin the watch first, then read them.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Behind`](Failure::Behind) on a witness, which never sees a change.
    #[deprecated(note = "use `Collection::watch`, or `changes` with the revision of a `list`")]
    pub async fn watch<M>(&self, prefix: impl IntoKey<M> + Send) -> Result<L::Watch, L::ReadError> {
        if !self.link.sees_changes() {
            return Err(NotDone::Failed(Failure::Behind).into());
        }
        let (_, seen) = self.read_at(Query::Revision, ReadLevel::Linearizable).await?;
        Ok(self.watch_since(prefix, seen))
    }

    /// Watches all keys that begin with `prefix`, from the first change after `seen`. `seen` is a revision, or
    /// the position that a watch returned at any node.
    #[deprecated(note = "use `changes`, which also reports errors")]
    pub fn watch_since<M>(&self, prefix: impl IntoKey<M>, seen: impl Into<Seen>) -> L::Watch {
        self.link.watch(prefix.into_key(), seen.into())
    }
}
