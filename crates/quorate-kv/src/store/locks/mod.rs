//! The replicated state of locks: a queue of tickets for each name. The first ticket of a queue holds the lock.
//!
//! A ticket lasts until the last of its `ticket_calls` is released or expires. A new ticket is refused if it would
//! cause a `deadlock`.

mod deadlock;
pub(crate) mod ticket_calls;

use std::time::Duration;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use quorate_core::{Applied, ClusterTime, FencingToken, mutant};
use serde::{Deserialize, Serialize};

use self::ticket_calls::{Call, CallId, CallImage, Calls, ENDED};
use super::keys::size;
use super::sorted;
use crate::digest::Digest;
use crate::protocol::answer::TicketState;
use crate::protocol::limits::{CALLS_MAX, TICKETS_MAX};
use crate::protocol::lock_op::{DEFAULT_CALL, LockOp};
use crate::protocol::reply::{LockReply, Rejection};

/// A waiter that becomes the holder must extend the lock within this time, even if its TTL is shorter, because it first
/// has to learn that it holds the lock.
pub const CLAIM: Duration = Duration::from_secs(10);

/// A ticket in the queue of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The owner.
    pub owner: Bytes,
    /// The longest TTL of its calls.
    pub ttl_ms: u64,
    /// The ticket expires at this time, with the last of its calls.
    pub until: ClusterTime,
}

/// All tickets, as in an image of the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockImage {
    #[serde(with = "sorted")]
    places: OrdMap<(Bytes, FencingToken), Place>,
    last: FencingToken,
}

impl LockImage {
    /// Whether no lock was ever acquired.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.last == FencingToken(0)
    }

    /// The number of tickets, of holders and waiters together.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "nobody asks whether there are none")]
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// The names and the holders of all held locks that begin with `prefix`.
    pub fn holders(&self, prefix: &[u8]) -> impl Iterator<Item = (&Bytes, FencingToken)> {
        let first = (Bytes::copy_from_slice(prefix), FencingToken(0));
        let places = self.places.range(first..).map(|((name, ticket), _)| (name, *ticket));
        // The first ticket of each name is its holder.
        let mut last = None;
        places
            .take_while(|(name, _)| name.starts_with(prefix))
            .filter(move |(name, _)| last.replace(*name) != Some(*name))
    }

    /// Lists the locks whose tickets differ from those in `before`, by name. O(tickets).
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Bytes> {
        self.changed_places(before).map(|(name, _)| name)
    }

    /// The tickets that were added, changed or removed since `before`, in order.
    fn changed_places<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = &'a (Bytes, FencingToken)> {
        let mut old = before.places.iter().peekable();
        let mut new = self.places.iter().peekable();
        std::iter::from_fn(move || {
            loop {
                let next = old.peek().into_iter().chain(new.peek()).map(|(key, _)| *key).min()?;
                if old.next_if(|(key, _)| *key == next) != new.next_if(|(key, _)| *key == next) {
                    return Some(next);
                }
            }
        })
    }

    /// Lists the tickets that have a turn, are new or have gone since `before`, as keys: see
    /// [`ticket_key`](Self::ticket_key). A ticket may be listed twice. O(tickets); to follow a store entry by
    /// entry, use [`Store::changed_tickets`](crate::Store::changed_tickets).
    pub fn tickets_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Bytes> + 'a {
        self.changed_places(before).flat_map(|(name, ticket)| {
            let holder = first_of(&self.places, name).map(|(holder, _)| holder);
            let tickets = std::iter::once(*ticket).chain(holder);
            tickets.map(|ticket| Self::ticket_key(name, ticket))
        })
    }

    /// A key for `ticket` that begins with the name of its lock.
    #[must_use]
    pub fn ticket_key(name: &Bytes, ticket: FencingToken) -> Bytes {
        [&name[..], &ticket.0.to_be_bytes()].concat().into()
    }

    /// The place of `ticket` in the queue; `None` if the ticket was released, has expired, or is unknown.
    #[must_use]
    pub fn place(&self, name: &Bytes, ticket: FencingToken) -> Option<&Place> {
        self.places.get(&(name.clone(), ticket))
    }

    /// The owner that holds the lock `name`.
    #[must_use]
    pub fn owner_of(&self, name: &Bytes) -> Option<&Bytes> {
        first_of(&self.places, name).map(|(_, place)| &place.owner)
    }

    /// The state of `ticket`.
    #[must_use]
    pub fn state_of(&self, name: &Bytes, ticket: FencingToken) -> TicketState {
        if ticket > self.last {
            return TicketState::NotApplied;
        }
        match first_of(&self.places, name) {
            Some((holder, _)) if holder == ticket => TicketState::Holds,
            _ if self.places.contains_key(&(name.clone(), ticket)) => TicketState::Waits,
            _ => TicketState::Gone,
        }
    }
}

fn first_of<'a>(
    places: &'a OrdMap<(Bytes, FencingToken), Place>,
    name: &Bytes,
) -> Option<(FencingToken, &'a Place)> {
    let first = places.range((name.clone(), FencingToken(0))..).next();
    first.filter(|((of, _), _)| of == name).map(|((_, ticket), place)| (*ticket, place))
}

/// The queues of all locks.
#[derive(Clone, Default)]
pub(crate) struct Locks {
    /// Invariant: the first ticket of a name holds the lock.
    places: OrdMap<(Bytes, FencingToken), Place>,
    /// Invariant: at least one call for each ticket.
    calls: Calls,
    /// Invariant: the highest ticket so far.
    last: FencingToken,
    /// Invariant: all tickets by owner. A restore computes it.
    owners: OrdSet<(Bytes, Bytes, FencingToken)>,
    /// Invariant: the sum of the digests of all tickets.
    sum: u64,
    /// Invariant: the size of all tickets in an image, without their calls.
    bytes: u64,
    /// The tickets that the current entry has added, changed or removed.
    changed: Vec<(Bytes, FencingToken)>,
}

/// How a command acquires a lock.
struct Acquire {
    name: Bytes,
    owner: Bytes,
    call: u64,
    ttl_ms: u64,
    wait_ms: u64,
}

impl Locks {
    pub(crate) fn restore(image: LockImage, calls: CallImage) -> Self {
        let mut locks = Self { last: image.last, calls: Calls::restore(calls), ..Self::default() };
        for ((name, ticket), place) in image.places {
            // Before format 4 each ticket has only call 0, which is not in the image.
            if locks.calls.of(&name, ticket).next().is_none() {
                let Place { ttl_ms, until, .. } = place;
                locks.calls.set((name.clone(), ticket, DEFAULT_CALL), Call { ttl_ms, until });
            }
            locks.insert(name, ticket, place);
        }
        Self { changed: Vec::new(), ..locks }
    }

    pub(crate) fn image(&self) -> LockImage {
        LockImage { places: self.places.clone(), last: self.last }
    }

    pub(crate) fn changed(&self) -> &[(Bytes, FencingToken)] {
        &self.changed
    }

    /// An upper bound for the encoded size of all tickets and their calls.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes + self.calls.bytes()
    }

    /// The most that `op` adds to [`bytes`](Self::bytes). Repeating a call adds nothing.
    pub(crate) fn growth(&self, op: &LockOp) -> u64 {
        let LockOp::AcquireCall { name, owner, call, .. } = op.clone().numbered() else { return 0 };
        match self.ticket_of(&owner, &name) {
            Some(ticket) if self.calls.get(&(name.clone(), ticket, call)).is_some() => 0,
            Some(_) => size(&name, &[]),
            None => size(&name, &owner) + size(&name, &[]),
        }
    }

    pub(crate) const fn calls(&self) -> &Calls {
        &self.calls
    }

    /// A number that changes with every change of a ticket, even if a new ticket has already been removed again.
    pub(crate) const fn sum(&self) -> u64 {
        self.sum.wrapping_add(self.last.0)
    }

    /// Adds the locks to the digest of the store. If the store never had a lock, its digest equals that of releases
    /// that had no locks.
    pub(crate) const fn digest(&self, digest: Digest) -> Digest {
        if self.last.0 == 0 { digest } else { digest.word(self.last.0).word(self.sum) }
    }

    /// Executes `op` in the log entry `at`. Call [`begin_entry`](Self::begin_entry) first.
    pub(crate) fn execute(
        &mut self,
        format: u32,
        at: Applied,
        op: LockOp,
    ) -> Result<LockReply, Rejection> {
        match op.numbered() {
            LockOp::AcquireCall { name, owner, call, ttl_ms, wait_ms } => {
                let acquire = Acquire { name, owner, call, ttl_ms, wait_ms };
                match self.ticket_of(&acquire.owner, &acquire.name) {
                    // The TTL stays, so the owner does not know how long the lock lasts.
                    // Stored logs of format 3 must replay with this rule.
                    Some(ticket) if format < 4 => Ok(LockReply::Acquired { ticket, holds: false }),
                    Some(ticket) => self.join(at.time, ticket, acquire),
                    None => self.acquire(at, acquire),
                }
            }
            LockOp::ExtendCall { name, ticket, call } => {
                let extend = |locks: &mut Self, id: &CallId| locks.extend(at.time, id);
                let extended = self.for_calls(&(name, ticket, call), extend);
                Ok(LockReply::Extended { extended })
            }
            LockOp::ReleaseCall { name, ticket, call } => {
                let end = |locks: &mut Self, id: &CallId| locks.end(id, at.time);
                let released = self.for_calls(&(name, ticket, call), end);
                Ok(LockReply::Released { released })
            }
            _ => Ok(LockReply::Expired),
        }
    }

    /// Adds a ticket to the queue of a lock.
    fn acquire(&mut self, at: Applied, acquire: Acquire) -> Result<LockReply, Rejection> {
        let Acquire { name, owner, call, ttl_ms, wait_ms } = acquire;
        let is_held = self.holder(&name).is_some();
        if is_held
            && wait_ms == 0
            && !mutant!("lock-held-twice")
            && let Some(held) = self.held(at.time, &name)
        {
            return Ok(held);
        }
        if is_held && let Some(owners) = self.cycle(&owner, &name) {
            return Ok(LockReply::Deadlock { owners });
        }
        self.has_room_for_a_call()?;
        // As for sessions: after a recovery a new log may start again at low indexes.
        let index = at.id.index.0;
        let ticket = if mutant!("ticket-goes-back") {
            FencingToken(index)
        } else {
            FencingToken(index.max(self.last.0.saturating_add(1)))
        };
        self.last = ticket;
        let until = at.time + Duration::from_millis(if is_held { wait_ms } else { ttl_ms });
        self.calls.set((name.clone(), ticket, call), Call { ttl_ms, until });
        self.insert(name, ticket, Place { owner, ttl_ms, until });
        Ok(LockReply::Acquired { ticket, holds: !is_held })
    }

    /// Adds a call to a ticket of its owner, or repeats one of its calls.
    fn join(
        &mut self,
        now: ClusterTime,
        ticket: FencingToken,
        acquire: Acquire,
    ) -> Result<LockReply, Rejection> {
        let Acquire { name, call, ttl_ms, wait_ms, .. } = acquire;
        let holds = self.is_held_by(&name, ticket);
        let id = (name.clone(), ticket, call);
        let known = self.calls.get(&id);
        if known.is_none() {
            if !holds
                && wait_ms == 0
                && let Some(held) = self.held(now, &name)
            {
                return Ok(held);
            }
            self.has_room_for_a_call()?;
            if self.calls.of(&name, ticket).count() >= CALLS_MAX {
                return Err(Rejection::TooManyLocks { limit: CALLS_MAX as u64 });
            }
        }
        // The TTL never shrinks. A retry may request a different one while the caller still relies on an earlier
        // response, and each of the callers that share call 0 relies on the TTL that it requested.
        let ttl_ms = known.map_or(0, |known| known.ttl_ms).max(ttl_ms);
        let waits_until = now + Duration::from_millis(wait_ms);
        let until = known.map_or(waits_until, |known| known.until.max(waits_until));
        let call = Call { ttl_ms, until };
        self.calls.set(id, if holds { call.extended(now) } else { call });
        self.calls_changed(&name, ticket);
        Ok(LockReply::Acquired { ticket, holds })
    }

    /// The response to a command that does not wait for the lock `name`; `None` if the lock is free.
    fn held(&self, now: ClusterTime, name: &Bytes) -> Option<LockReply> {
        let (ticket, Place { owner, until, .. }) = self.holder(name)?;
        let expires_in_ms = ms_between(now, *until);
        Some(LockReply::Held { owner: owner.clone(), ticket, expires_in_ms })
    }

    pub(crate) fn calls_len(&self) -> usize {
        self.calls.len()
    }

    fn has_room_for_a_call(&self) -> Result<(), Rejection> {
        let has_room = self.calls.len() < TICKETS_MAX;
        if has_room { Ok(()) } else { Err(Rejection::TooManyLocks { limit: TICKETS_MAX as u64 }) }
    }

    /// Restarts the TTL of a call. Returns whether it holds the lock.
    fn extend(&mut self, now: ClusterTime, id: &CallId) -> bool {
        let (name, ticket, _) = id;
        let Some(call) = self.calls.get(id) else { return false };
        if !self.is_held_by(name, *ticket) {
            return false;
        }
        self.calls.set(id.clone(), call.extended(now));
        self.calls_changed(name, *ticket);
        true
    }

    /// Begins a log entry at `now`: ends the calls that are due. O(ended x log calls).
    ///
    /// Before format 4 the next ticket in a queue holds the lock from the moment at which the ticket before it expired.
    /// After a long time without entries, a single entry can therefore expire a whole queue.
    pub(crate) fn begin_entry(&mut self, format: u32, now: ClusterTime) {
        debug_assert_eq!(self.owners.len(), self.places.len(), "each ticket has one owner");
        debug_assert!(self.calls.len() >= self.places.len(), "a ticket without a call never ends");
        self.changed.clear();
        while let Some(due) = self.calls.next_due().filter(|(until, _)| *until <= now) {
            let (until, id) = due.clone();
            // Stored logs of format 3 must replay with the earlier start of a turn.
            let turn_at =
                if format >= 4 && !mutant!("queue-expires-at-once") { now } else { until };
            self.end(&id, turn_at);
        }
    }

    /// The time at which the next call ends.
    pub(crate) fn deadline(&self) -> Option<ClusterTime> {
        self.calls.next_due().map(|(until, _)| *until)
    }

    /// The ticket that holds the lock.
    pub(crate) fn holder(&self, name: &Bytes) -> Option<(FencingToken, &Place)> {
        first_of(&self.places, name)
    }

    /// Whether `ticket` holds the lock.
    pub(crate) fn is_held_by(&self, name: &Bytes, ticket: FencingToken) -> bool {
        self.holder(name).is_some_and(|(holder, _)| holder == ticket)
    }

    pub(crate) const fn places(&self) -> &OrdMap<(Bytes, FencingToken), Place> {
        &self.places
    }

    fn ticket_of(&self, owner: &Bytes, name: &Bytes) -> Option<FencingToken> {
        let first = (owner.clone(), name.clone(), FencingToken(0));
        let last = (owner.clone(), name.clone(), FencingToken(u64::MAX));
        self.owners.range(first..=last).next().map(|(.., ticket)| *ticket)
    }

    /// Applies `act` to the call `id`. If `id` names call 0 and its ticket never had one, applies it to all calls of
    /// the ticket instead. Returns whether `act` returned `true` for any call.
    fn for_calls(&mut self, id: &CallId, act: impl Fn(&mut Self, &CallId) -> bool) -> bool {
        let (name, ticket, call) = id;
        if *call != DEFAULT_CALL || self.calls.had_call_0(name, *ticket) {
            return act(self, id);
        }
        let numbers: Vec<u64> = self.calls.of(name, *ticket).map(|(number, _)| number).collect();
        let mut has_acted = false;
        for number in numbers {
            has_acted |= act(self, &(name.clone(), *ticket, number));
        }
        has_acted
    }

    /// Ends a call, and its ticket with the last of its calls. If the ticket held the lock, the next ticket
    /// holds it from `turn_at` on. Returns whether the call existed.
    fn end(&mut self, id: &CallId, turn_at: ClusterTime) -> bool {
        if self.calls.get(id).is_none() {
            return false;
        }
        self.calls.remove(id);
        let (name, ticket, number) = id;
        if self.calls.of(name, *ticket).next().is_some() && !mutant!("first-call-ends-ticket") {
            if *number == DEFAULT_CALL {
                // A repeated release must not end the other calls.
                self.calls.set(id.clone(), ENDED);
            }
            self.calls_changed(name, *ticket);
            return true;
        }
        self.calls.remove(&(name.clone(), *ticket, DEFAULT_CALL));
        let was_holder = self.is_held_by(name, *ticket);
        self.remove(name, *ticket);
        if was_holder && let Some(next) = self.holder(name).map(|(ticket, _)| ticket) {
            let calls: Vec<(u64, Call)> = self.calls.of(name, next).collect();
            for (number, call) in calls {
                let until = turn_at + CLAIM;
                self.calls.set((name.clone(), next, number), Call { until, ..call });
            }
            self.calls_changed(name, next);
        }
        true
    }

    /// Updates the place of a ticket after a change of its calls.
    fn calls_changed(&mut self, name: &Bytes, ticket: FencingToken) {
        let mut ttl_ms = 0;
        let mut until = ClusterTime::ZERO;
        for (_, call) in self.calls.of(name, ticket) {
            ttl_ms = ttl_ms.max(call.ttl_ms);
            until = until.max(call.until);
        }
        if let Some(place) = self.places.get_mut(&(name.clone(), ticket)) {
            self.sum = self.sum.wrapping_sub(place_digest(name, ticket, place));
            place.ttl_ms = ttl_ms;
            place.until = until;
            self.sum = self.sum.wrapping_add(place_digest(name, ticket, place));
            self.changed.push((name.clone(), ticket));
        }
    }

    fn insert(&mut self, name: Bytes, ticket: FencingToken, place: Place) {
        self.sum = self.sum.wrapping_add(place_digest(&name, ticket, &place));
        self.bytes += size(&name, &place.owner);
        self.owners.insert((place.owner.clone(), name.clone(), ticket));
        self.changed.push((name.clone(), ticket));
        self.places.insert((name, ticket), place);
    }

    fn remove(&mut self, name: &Bytes, ticket: FencingToken) {
        let Some(place) = self.places.remove(&(name.clone(), ticket)) else { return };
        self.sum = self.sum.wrapping_sub(place_digest(name, ticket, &place));
        self.bytes -= size(name, &place.owner);
        self.owners.remove(&(place.owner, name.clone(), ticket));
        self.changed.push((name.clone(), ticket));
    }
}

const fn ms_between(now: ClusterTime, until: ClusterTime) -> u64 {
    until.0.saturating_sub(now.0).div_ceil(1_000)
}

/// The part of a ticket in the digest of the store.
fn place_digest(name: &[u8], ticket: FencingToken, place: &Place) -> u64 {
    let Place { owner, ttl_ms, until } = place;
    Digest::new("lock").bytes(name).word(ticket.0).bytes(owner).word(*ttl_ms).word(until.0).finish()
}
