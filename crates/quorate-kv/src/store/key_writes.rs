//! Applies the write of one key, and decides whether it then ends with a session, at a deadline, or never.

use bytes::Bytes;
use quorate_core::{ClusterTime, mutant};

use super::Store;
use crate::protocol::command::{Expected, Op};
use crate::protocol::item::Revision;
use crate::protocol::reply::{Rejection, Reply};

impl Store {
    /// Sets, deletes, or compares and swaps a key in revision `now`.
    pub(super) fn change_key(&mut self, time: ClusterTime, now: Revision, op: Op) -> Reply {
        if let Some(write) = op.key_write() {
            self.delete_if_overdue(time, now, write.key);
        }
        match op {
            Op::Set { key, value } => {
                self.detach_from_session(&key);
                self.remove_deadline(&key);
                self.put(now, key, value)
            }
            Op::SetWithTtl { key, value, ttl_ms } => {
                self.detach_from_session(&key);
                self.start_ttl(time, &key, ttl_ms);
                self.put(now, key, value)
            }
            Op::Keep { session, key, value } => {
                self.sessions.touch(session, time);
                self.session_keys.insert(&key, session);
                self.remove_deadline(&key);
                self.put(now, key, value)
            }
            Op::Delete { key } => {
                let deleted = self.delete(now, &key) || mutant!("delete-always-deletes");
                Reply::Deleted { deleted, revision: self.revision() }
            }
            Op::CompareAndSwap { key, expected, new } => {
                self.compare_and_swap(now, &key, &expected, new)
            }
            Op::SwapWithTtl { key, expected, value, ttl_ms } => {
                let reply = self.compare_and_swap(now, &key, &expected, Some(value));
                if matches!(reply, Reply::Swapped { swapped: true, .. }) {
                    self.start_ttl_unless_running(time, &key, ttl_ms);
                }
                reply
            }
            // `Limits::check` refuses a transaction with any other operation.
            Op::OpenSession { .. }
            | Op::KeepAlive { .. }
            | Op::CloseSession { .. }
            | Op::ExpireSessions { .. }
            | Op::ExpireKeys { .. }
            | Op::Lock(_)
            | Op::Txn { .. }
            | Op::StateMachine(_) => Reply::Rejected(Rejection::BadTxn),
        }
    }

    fn put(&mut self, now: Revision, key: Bytes, value: Bytes) -> Reply {
        let (mod_revision, version) = self.keys.put(now, key, value);
        Reply::Set { mod_revision, version }
    }

    fn delete(&mut self, now: Revision, key: &[u8]) -> bool {
        self.detach_from_session(key);
        self.remove_deadline(key);
        self.keys.delete(now, key)
    }

    fn compare_and_swap(
        &mut self,
        now: Revision,
        key: &Bytes,
        expected: &Expected,
        new: Option<Bytes>,
    ) -> Reply {
        let swapped = self.keys.matches(key, expected) || mutant!("cas-always-swaps");
        if swapped {
            if let Some(value) = new {
                self.detach_from_session(key);
                self.keys.put(now, key.clone(), value);
            } else {
                self.delete(now, key);
            }
        }
        Reply::Swapped { swapped, current: self.get(key), revision: self.revision() }
    }
}
