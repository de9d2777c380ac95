//! The calls that hold the tickets of locks: all calls of one owner for one lock share a ticket.

use std::time::Duration;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use quorate_core::{ClusterTime, FencingToken};
use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::store::keys::size;
use crate::store::sorted;

/// A call that holds a ticket, alone or with other calls of the same owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Call {
    /// The call ends this long after it acquired or extended the lock.
    pub(crate) ttl_ms: u64,
    /// The call ends at this time.
    pub(crate) until: ClusterTime,
}

impl Call {
    /// The call after it acquired or extended the lock at `now`.
    pub(crate) fn extended(self, now: ClusterTime) -> Self {
        Self { until: now + Duration::from_millis(self.ttl_ms), ..self }
    }
}

/// A tombstone for a call 0 that has ended before the other calls of its ticket.
pub(crate) const ENDED: Call = Call { ttl_ms: 0, until: ClusterTime(u64::MAX) };

/// A ticket by the name of its lock, and the number of a call.
pub(crate) type CallId = (Bytes, FencingToken, u64);

/// The calls that hold the tickets of locks, as in an image of the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallImage(#[serde(with = "sorted")] OrdMap<CallId, Call>);

/// All calls that hold tickets.
#[derive(Clone, Default)]
pub(crate) struct Calls {
    map: OrdMap<CallId, Call>,
    /// Invariant: all calls by the time at which they end. A restore computes it.
    due: OrdSet<(ClusterTime, CallId)>,
    /// Invariant: the sum of the digests of all calls.
    sum: u64,
    /// Invariant: the size of all calls in an image.
    bytes: u64,
}

impl Calls {
    pub(crate) fn restore(CallImage(image): CallImage) -> Self {
        let mut calls = Self::default();
        for (id, call) in image {
            calls.set(id, call);
        }
        calls
    }

    pub(crate) fn image(&self) -> CallImage {
        CallImage(self.map.clone())
    }

    pub(crate) const fn sum(&self) -> u64 {
        self.sum
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.map.len()
    }

    pub(crate) fn get(&self, id: &CallId) -> Option<Call> {
        self.map.get(id).copied().filter(|call| *call != ENDED)
    }

    /// Whether `ticket` has or had a call 0.
    pub(crate) fn had_call_0(&self, name: &Bytes, ticket: FencingToken) -> bool {
        self.map.contains_key(&(name.clone(), ticket, 0))
    }

    /// The calls that share a ticket.
    pub(crate) fn of(
        &self,
        name: &Bytes,
        ticket: FencingToken,
    ) -> impl Iterator<Item = (u64, Call)> {
        let calls = self.map.range((name.clone(), ticket, 0)..);
        calls
            .take_while(move |((of, other, _), _)| (*other, of) == (ticket, name))
            .map(|((.., number), call)| (*number, *call))
            .filter(|(_, call)| *call != ENDED)
    }

    /// The call that ends next, and when.
    pub(crate) fn next_due(&self) -> Option<&(ClusterTime, CallId)> {
        self.due.get_min()
    }

    /// Adds or replaces a call.
    pub(crate) fn set(&mut self, id: CallId, call: Call) {
        self.sum = self.sum.wrapping_add(call_digest(&id, call));
        self.bytes += size(&id.0, &[]);
        if let Some(old) = self.map.insert(id.clone(), call) {
            self.forget(&id, old);
        }
        self.due.insert((call.until, id));
    }

    /// Removes a call, if it exists.
    pub(crate) fn remove(&mut self, id: &CallId) {
        if let Some(call) = self.map.remove(id) {
            self.forget(id, call);
        }
    }

    fn forget(&mut self, id: &CallId, call: Call) {
        self.sum = self.sum.wrapping_sub(call_digest(id, call));
        self.bytes -= size(&id.0, &[]);
        self.due.remove(&(call.until, id.clone()));
    }
}

/// The part of a call in the digest of the store.
fn call_digest((name, ticket, number): &CallId, Call { ttl_ms, until }: Call) -> u64 {
    let digest = Digest::new("call").bytes(name).word(ticket.0).word(*number);
    digest.word(ttl_ms).word(until.0).finish()
}
