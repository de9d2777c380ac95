//! L1 to L10: locks have one holder, tickets rise, and writes under a lock never interleave.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kv::{Condition, FencingToken, LockOp, LockReply, Op, Reply, Store, TicketState};
use quorate_sim_engine::Violation;

use super::reference_store::{Breach, is_as_expected};
use super::{Checks, place};

/// L1 and L2: checks the committed commands in the order of the log.
#[derive(Debug, Default)]
pub(super) struct AppliedLocks {
    /// The highest ticket so far.
    newest: FencingToken,
    /// The ticket of the last write under a lock to each key.
    writers: BTreeMap<Bytes, FencingToken>,
}

impl AppliedLocks {
    /// Checks the effect of `op`, with the states before and after it.
    pub(super) fn applied(
        &mut self,
        before: &Store,
        after: &Store,
        op: &Op,
        reply: &Reply,
    ) -> Result<(), Breach> {
        match (op, reply) {
            (
                Op::Lock(
                    LockOp::Acquire { name, owner, .. } | LockOp::AcquireCall { name, owner, .. },
                ),
                Reply::Lock(LockReply::Acquired { ticket, .. }),
            ) => {
                let of_lock = before.locks_from(name).take_while(|(other, ..)| *other == name);
                let mut known = of_lock.filter(|(.., place)| place.owner == *owner);
                if known.any(|(_, known, _)| known == *ticket) {
                    return Ok(());
                }
                if *ticket <= self.newest {
                    return Err(("L1", "created a ticket below an earlier one"));
                }
                self.newest = *ticket;
                Ok(())
            }
            (Op::Txn { conditions, then, otherwise }, Reply::Txn { succeeded, .. }) => {
                let is_met = |condition: &Condition| match condition {
                    Condition::Key { key, expected } => {
                        is_as_expected(before.get(key).as_ref(), expected)
                    }
                    _ => true,
                };
                if *succeeded != conditions.iter().all(is_met) {
                    return Err(("K2", "ignored a condition"));
                }
                let ops = if *succeeded { then } else { otherwise };
                for condition in conditions {
                    let Condition::Lock { name, ticket } = condition else { continue };
                    if after.lock_holder(name).is_none_or(|(holder, _)| holder != *ticket) {
                        return Err(("L2", "wrote under a lock that it had lost"));
                    }
                    self.wrote(*ticket, ops)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn wrote(&mut self, ticket: FencingToken, ops: &[Op]) -> Result<(), Breach> {
        for op in ops {
            let Op::Set { key, .. } = op else { continue };
            let last = self.writers.insert(key.clone(), ticket);
            if last.is_some_and(|last| last > ticket) {
                return Err(("L2", "wrote under a lock after a later holder had written"));
            }
        }
        Ok(())
    }
}

/// The locks on which the simulated clients rely. Times are simulated time in nanoseconds.
#[derive(Debug)]
pub(super) struct LockBeliefs {
    /// Whether clocks differ by less than 20 %. Otherwise a client may rely on a lost lock, and only
    /// its writes are safe.
    is_steady: bool,
    /// The clients that rely on a lock.
    holders: Vec<RelyingClient>,
    /// Calls whose release was confirmed.
    released: BTreeSet<HeldBy>,
    /// The [`Store::lock_digest`] at the last check.
    checked: u64,
}

/// The name of a lock, and the ticket and the call by which a client holds it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HeldBy {
    pub(crate) name: Bytes,
    pub(crate) ticket: FencingToken,
    pub(crate) call: u64,
}

/// The call number of a client that doesn't number its calls, like one over HTTP.
pub(crate) const UNNUMBERED_CALL: u64 = 0;

/// A client that relies on a lock.
#[derive(Debug)]
struct RelyingClient {
    by: HeldBy,
    /// The client relies on the lock until then.
    until: u64,
}

impl LockBeliefs {
    pub(super) const fn new(is_steady: bool) -> Self {
        Self { is_steady, holders: Vec::new(), released: BTreeSet::new(), checked: 0 }
    }
}

impl Checks {
    /// L3: a client relies on a lock from `now` to `until`. No client with another ticket may do so.
    pub(crate) fn relies_on_lock(
        &mut self,
        by: HeldBy,
        now: u64,
        until: u64,
    ) -> Result<(), Violation> {
        if !self.locks.is_steady {
            return Ok(());
        }
        self.count("L3");
        self.stops_relying(&by);
        self.locks.holders.retain(|holder| holder.until > now);
        if until <= now {
            return Ok(());
        }
        let HeldBy { name, ticket, .. } = &by;
        let other = self
            .locks
            .holders
            .iter()
            .find(|other| other.by.name == *name && other.by.ticket != *ticket);
        if let Some(other) = other {
            let message = format!(
                "ticket {ticket} of {name:?} was acknowledged {} us before the holder of ticket {} stops \
                 relying on it",
                (other.until - now) / 1_000,
                other.by.ticket
            );
            return Err(Violation::new("L3", message));
        }
        self.locks.holders.push(RelyingClient { by, until });
        self.check_holders(now)
    }

    /// A client no longer relies on its lock.
    pub(crate) fn stops_relying(&mut self, by: &HeldBy) {
        self.locks.holders.retain(|holder| holder.by != *by);
    }

    /// No client relies on a lock any more.
    pub(crate) fn all_stop_relying(&mut self) {
        self.locks.holders.clear();
    }

    /// L7: the release of a call was confirmed, so the call must never hold the lock with this ticket again. A
    /// late repetition of its first command may do that if other calls share the ticket.
    pub(crate) fn released_lock(&mut self, by: HeldBy) {
        self.count("L7");
        if by.call == UNNUMBERED_CALL {
            self.locks.released.insert(by);
        }
        self.locks.checked = 0;
    }

    /// L4 and L7: checks the committed queues, if they have changed.
    pub(crate) fn check_locks(&mut self, now: u64) -> Result<(), Violation> {
        let digest = self.log.store().lock_digest();
        if digest == self.locks.checked || !self.log.has_seen_all() {
            return Ok(());
        }
        self.locks.checked = digest;
        self.count("L1");
        let store = self.log.store();
        for (name, ticket, _) in store.locks_from(&Bytes::new()) {
            for call in store.lock_calls(name, ticket) {
                if self.locks.released.contains(&HeldBy { name: name.clone(), ticket, call }) {
                    let message = format!(
                        "call {call} of ticket {ticket} of {name:?} is back after its release"
                    );
                    return Err(Violation::new("L7", message));
                }
            }
        }
        self.check_holders(now)
    }

    /// L4: each client that relies on a lock holds it in the committed state.
    fn check_holders(&mut self, now: u64) -> Result<(), Violation> {
        let store = self.log.store();
        let queues = store.lock_image();
        for RelyingClient { by, until } in &self.locks.holders {
            let HeldBy { name, ticket, call } = by;
            self.counts[place("L4")] += 1;
            let is_lost = match queues.state_of(name, *ticket) {
                TicketState::Gone | TicketState::Waits => true,
                TicketState::Holds => store.lock_calls(name, *ticket).all(|other| other != *call),
                TicketState::NotApplied => false,
            };
            if *until > now && is_lost {
                let message = format!(
                    "call {call} of ticket {ticket} lost the lock {name:?} {} us before its holder stops relying on it",
                    (until - now) / 1_000
                );
                return Err(Violation::new("L4", message));
            }
        }
        Ok(())
    }
}
