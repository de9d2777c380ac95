//! [`RegisteredKeys`]: the keys that this process has registered, and therefore refuses to write.
//!
//! A write detaches a key from its session, so the registration would outlive the process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_kv::{Op, Rejection};

use crate::state::State;

#[derive(Debug, Default)]
pub(crate) struct RegisteredKeys {
    /// The number of registrations of each key.
    counts: RwLock<BTreeMap<Bytes, usize>>,
    /// Saves the writes of most processes the lock.
    has_any: AtomicBool,
}

/// Keeps this process from writing a key, until it is dropped.
#[derive(Debug)]
pub struct Registered {
    keys: Arc<RegisteredKeys>,
    key: Bytes,
}

impl RegisteredKeys {
    pub(crate) fn add(self: &Arc<Self>, key: Bytes) -> Registered {
        let mut counts = self.counts.write();
        *counts.entry(key.clone()).or_default() += 1;
        self.has_any.store(true, Ordering::SeqCst);
        Registered { keys: Arc::clone(self), key }
    }

    /// A delete is harmless, because the registration restores its key.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Rejection> {
        if !self.has_any.load(Ordering::SeqCst) || matches!(op, Op::Keep { .. }) {
            return Ok(());
        }
        let counts = self.counts.read();
        if op.puts().any(|(key, _)| counts.contains_key(key)) {
            return Err(Rejection::Registered);
        }
        Ok(())
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        let mut counts = self.keys.counts.write();
        let Some(count) = counts.get_mut(&self.key) else { return };
        *count -= 1;
        if *count == 0 {
            counts.remove(&self.key);
        }
        self.keys.has_any.store(!counts.is_empty(), Ordering::SeqCst);
    }
}

/// The handle for a server that makes the calls of other processes. Every node then treats those alike.
#[must_use]
pub fn as_relay(state: State) -> State {
    State { is_relay: true, ..state }
}
