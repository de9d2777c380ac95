//! Locks in format 4, beside a reference of plain queues: the calls of one owner share a ticket.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_kv::{CALLS_MAX, CLAIM, FencingToken, LockOp, LockReply, Op, Rejection, Reply, Store};

use crate::locks::Locks;

const CLAIM_MS: u64 = CLAIM.as_millis() as u64;

/// Numbered calls for the lock `x`.
impl Locks {
    fn acquire_call(
        &mut self,
        owner: &'static str,
        call: u64,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> LockReply {
        let name = Bytes::from("x");
        let owner = Bytes::from(owner);
        self.lock(LockOp::AcquireCall { name, owner, call, ttl_ms, wait_ms })
    }

    fn extend_call(&mut self, ticket: FencingToken, call: u64) -> bool {
        let reply = self.lock(LockOp::ExtendCall { name: "x".into(), ticket, call });
        reply == LockReply::Extended { extended: true }
    }

    fn release_call(&mut self, ticket: FencingToken, call: u64) -> bool {
        let reply = self.lock(LockOp::ReleaseCall { name: "x".into(), ticket, call });
        reply == LockReply::Released { released: true }
    }
}

const fn holds(ticket: u64) -> LockReply {
    LockReply::Acquired { ticket: FencingToken(ticket), holds: true }
}

const fn waits(ticket: u64) -> LockReply {
    LockReply::Acquired { ticket: FencingToken(ticket), holds: false }
}

#[test]
pub(crate) fn a_lock_lasts_until_the_last_call_of_its_owner_has_ended() {
    let mut locks = Locks::in_format_4();
    assert_eq!(locks.acquire_call("a", 1, 1_000, 0), holds(1));
    assert_eq!(locks.acquire_call("a", 2, 5_000, 0), holds(1));
    assert_eq!(locks.acquire_call("b", 3, 1_000, 60_000), waits(3));
    locks.wait(1_000);
    assert!(!locks.extend_call(FencingToken(1), 1), "call 1 has ended");
    assert!(locks.extend_call(FencingToken(1), 2));
    assert_eq!(locks.acquire_call("a", 4, 1_000, 0), holds(1));
    assert!(locks.release_call(FencingToken(1), 2) && !locks.release_call(FencingToken(1), 2));
    assert_eq!(locks.holder("x"), Some(FencingToken(1)));
    assert!(locks.release_call(FencingToken(1), 4));
    assert_eq!(locks.holder("x"), Some(FencingToken(3)));
}

#[test]
pub(crate) fn one_entry_lets_no_queue_expire() {
    let mut locks = Locks::in_format_4();
    for (call, owner) in (1..).zip(["a", "b", "c"]) {
        locks.acquire_call(owner, call, 1_000, 59_000);
    }
    // No node applied an entry for 25 s.
    locks.wait(25_000);
    assert_eq!(locks.holder("x"), Some(FencingToken(2)));
    locks.wait(CLAIM_MS - 1);
    assert!(locks.extend_call(FencingToken(2), 2));
    locks.wait(1_000);
    assert_eq!(locks.holder("x"), Some(FencingToken(3)));
}

#[test]
fn a_repeated_call_keeps_its_longest_time_to_live() {
    let mut locks = Locks::in_format_4();
    for ttl_ms in [3_000, 60_000, 1_000] {
        assert_eq!(locks.acquire_call("a", 1, ttl_ms, 0), holds(1));
    }
    locks.wait(59_999);
    assert_eq!(locks.holder("x"), Some(FencingToken(1)));
}

#[test]
fn the_operations_of_format_3_are_those_of_call_0() {
    let mut locks = Locks::in_format_4();
    let acquire = |ttl_ms| {
        let name = Bytes::from("x");
        let owner = Bytes::from("a");
        LockOp::Acquire { name, owner, ttl_ms, wait_ms: 0 }
    };
    assert_eq!(locks.acquire_call("a", 1, 1_000, 0), holds(1));
    assert_eq!(locks.lock(acquire(3_000)), holds(1), "it joins call 1");
    assert_eq!(locks.lock(acquire(60_000)), holds(1), "another caller with the same owner");
    assert_eq!(locks.lock(acquire(1_000)), holds(1));
    locks.wait(59_999);
    assert_eq!(locks.holder("x"), Some(FencingToken(1)));
    let release = LockOp::Release { name: "x".into(), ticket: FencingToken(1) };
    assert_eq!(locks.lock(release), LockReply::Released { released: true });
    assert_eq!(locks.holder("x"), None);
}

#[test]
fn an_operation_without_a_number_concerns_all_calls_of_a_lock_that_has_only_numbered_ones() {
    let mut locks = Locks::in_format_4();
    let release = || LockOp::Release { name: "x".into(), ticket: FencingToken(1) };
    locks.acquire_call("a", 1, 1_000, 0);
    locks.acquire_call("a", 2, 1_000, 0);
    locks.wait(999);
    let extend = LockOp::Extend { name: "x".into(), ticket: FencingToken(1) };
    assert_eq!(locks.lock(extend), LockReply::Extended { extended: true });
    locks.wait(999);
    assert_eq!(locks.lock(release()), LockReply::Released { released: true });
    assert_eq!(locks.holder("x"), None);

    let holds = |ticket| LockOp::Release { name: "x".into(), ticket };
    locks.acquire_call("a", 0, 1_000, 0);
    locks.acquire_call("a", 2, 1_000, 0);
    let ticket = locks.holder("x").expect("it is held");
    assert_eq!(locks.lock(holds(ticket)), LockReply::Released { released: true });
    assert_eq!(locks.lock(holds(ticket)), LockReply::Released { released: false }, "a repetition");
    assert_eq!(locks.holder("x"), Some(ticket));
}

#[test]
fn a_call_waits_for_its_own_time() {
    let mut locks = Locks::in_format_4();
    assert_eq!(locks.acquire_call("a", 1, 9_000, 0), holds(1));
    assert_eq!(locks.acquire_call("b", 2, 1_000, 500), waits(2));
    assert_eq!(locks.acquire_call("b", 3, 1_000, 8_000), waits(2));
    let held = LockReply::Held { owner: "a".into(), ticket: FencingToken(1), expires_in_ms: 9_000 };
    assert_eq!(locks.acquire_call("b", 4, 1_000, 0), held, "this call does not want to wait");
    assert_eq!(locks.acquire_call("b", 3, 1_000, 0), waits(2), "a repetition finds its ticket");
    locks.wait(1_000);
    assert!(!locks.release_call(FencingToken(2), 2) && locks.release_call(FencingToken(2), 3));
}

#[test]
fn the_number_of_calls_that_share_a_ticket_is_limited() {
    let mut locks = Locks::in_format_4();
    for call in 0..CALLS_MAX as u64 {
        assert_eq!(locks.acquire_call("a", call, 1_000, 0), holds(1));
    }
    let name = Bytes::from("x");
    let owner = Bytes::from("a");
    let more = LockOp::AcquireCall { name, owner, call: u64::MAX, ttl_ms: 1_000, wait_ms: 0 };
    let refused = Reply::Rejected(Rejection::TooManyLocks { limit: CALLS_MAX as u64 });
    assert_eq!(locks.apply(Op::Lock(more)), refused);
    locks.wait(1_000);
    assert_eq!(locks.holder("x"), None);
}

/// A ticket of the reference.
#[derive(Debug, Clone)]
struct Place {
    ticket: u64,
    owner: &'static str,
    /// The TTL and the end of each call.
    calls: BTreeMap<u64, (u64, u64)>,
    /// Whether one of the calls was call 0.
    had_0: bool,
}

/// The queue of one lock.
#[derive(Default)]
struct Reference(Vec<Place>);

impl Reference {
    fn end(&mut self, ticket: u64, call: u64, now: u64) -> bool {
        let Some(place) = self.0.iter().position(|place| place.ticket == ticket) else {
            return false;
        };
        let existed = self.0[place].calls.remove(&call).is_some();
        if self.0[place].calls.is_empty() {
            self.0.remove(place);
            if place == 0
                && let Some(next) = self.0.first_mut()
            {
                for (_, until) in next.calls.values_mut() {
                    *until = now + CLAIM_MS;
                }
            }
        }
        existed
    }

    fn release(&mut self, ticket: u64, call: u64, now: u64) -> bool {
        let place = self.0.iter().find(|place| place.ticket == ticket);
        let Some(place) = place.filter(|place| call == 0 && !place.had_0) else {
            return self.end(ticket, call, now);
        };
        let numbers: Vec<u64> = place.calls.keys().copied().collect();
        numbers.into_iter().all(|number| self.end(ticket, number, now))
    }

    fn expire_due(&mut self, now: u64) {
        loop {
            let calls = self.0.iter().flat_map(|place| {
                place.calls.iter().map(|(call, (_, until))| (*until, place.ticket, *call))
            });
            match calls.min() {
                Some((until, ticket, call)) if until <= now => _ = self.end(ticket, call, now),
                _ => return,
            }
        }
    }

    fn acquire(
        &mut self,
        index: u64,
        now: u64,
        (owner, call): (&'static str, u64),
        (ttl, wait): (u64, u64),
    ) -> Option<LockReply> {
        let holder = self.0.first().map(|place| place.ticket);
        let place = self.0.iter_mut().find(|place| place.owner == owner);
        let is_known = place.as_ref().is_some_and(|place| place.calls.contains_key(&call));
        let is_free = holder.is_none() || place.as_ref().map(|place| place.ticket) == holder;
        if !is_free && !is_known && wait == 0 {
            return None;
        }
        let ticket = place.as_ref().map_or(index, |place| place.ticket);
        if place.is_none() {
            self.0.push(Place { ticket, owner, calls: BTreeMap::new(), had_0: false });
        }
        let place = self.0.iter_mut().find(|place| place.owner == owner)?;
        let (longest, until) = place.calls.get(&call).copied().unwrap_or_default();
        let ttl = ttl.max(longest);
        let until = if is_free { now + ttl } else { until.max(now + wait) };
        place.calls.insert(call, (ttl, until));
        place.had_0 |= call == 0;
        Some(LockReply::Acquired { ticket: FencingToken(ticket), holds: is_free })
    }
}

#[derive(Debug, Clone)]
enum Step {
    Acquire { owner: &'static str, call: u64, ttl: u64, wait: u64 },
    Extend { owner: &'static str, call: u64 },
    Release { owner: &'static str, call: u64 },
    Restore,
}

fn steps() -> impl Strategy<Value = Vec<(u64, Step)>> {
    let owner = || prop::sample::select(vec!["a", "b", "c"]);
    let call = || 0..4_u64;
    let ttl = prop::sample::select(vec![100_u64, 1_000, 20_000]);
    let wait = prop_oneof![1 => Just(0), 4 => 1..30_000_u64];
    let step = prop_oneof![
        6 => (owner(), call(), ttl, wait)
            .prop_map(|(owner, call, ttl, wait)| Step::Acquire { owner, call, ttl, wait }),
        4 => (owner(), call()).prop_map(|(owner, call)| Step::Extend { owner, call }),
        3 => (owner(), call()).prop_map(|(owner, call)| Step::Release { owner, call }),
        1 => Just(Step::Restore),
    ];
    let pause = prop_oneof![4 => Just(0), 4 => 0..400_u64, 1 => 0..25_000_u64];
    prop::collection::vec((pause, step), 0..120)
}

proptest! {
    /// L1 to L10 in format 4: the store does the same as a plain queue, also after a restore. No two owners rely
    /// on the lock at the same time, if each call counts with its own TTL from its command on.
    #[test]
    fn shared_locks_do_the_same_as_a_plain_queue(steps in steps()) {
        let mut locks = Locks::in_format_4();
        let mut reference = Reference::default();
        // Until when each call relies on the lock. Two callers may use one number.
        let mut relies: BTreeMap<(&str, u64), u64> = BTreeMap::new();
        for (pause, step) in steps {
            locks.ms += pause;
            let now = locks.ms;
            let index = locks.index + 1;
            reference.expire_due(now);
            let ticket = |owner| reference.0.iter().find(|it| it.owner == owner).map_or(0, |it| it.ticket);
            match step {
                Step::Acquire { owner, call, ttl, wait } => {
                    let reply = locks.acquire_call(owner, call, ttl, wait);
                    match reference.acquire(index, now, (owner, call), (ttl, wait)) {
                        Some(expected) => prop_assert_eq!(&reply, &expected),
                        None => {
                            let is_held = matches!(reply, LockReply::Held { .. });
                            prop_assert!(is_held, "{reply:?}");
                        }
                    }
                    if matches!(reply, LockReply::Acquired { holds: true, .. }) {
                        let until = relies.entry((owner, call)).or_default();
                        *until = (*until).max(now + ttl);
                    }
                }
                Step::Extend { owner, call } => {
                    let ticket = ticket(owner);
                    let extended = locks.extend_call(FencingToken(ticket), call);
                    let place = reference.0.first_mut().filter(|place| place.ticket == ticket);
                    let mut expected = false;
                    if let Some(place) = place {
                        let concerns_all = call == 0 && !place.had_0;
                        for (number, (ttl, until)) in &mut place.calls {
                            if concerns_all || *number == call {
                                *until = now + *ttl;
                                relies.insert((owner, *number), *until);
                                expected = true;
                            }
                        }
                    }
                    prop_assert_eq!(extended, expected);
                }
                Step::Release { owner, call } => {
                    let ticket = ticket(owner);
                    let expected = reference.release(ticket, call, now);
                    let ended = reference.0.iter().all(|place| place.ticket != ticket);
                    relies.retain(|it, _| *it != (owner, call) && !(ended && it.0 == owner));
                    prop_assert_eq!(locks.release_call(FencingToken(ticket), call), expected);
                }
                Step::Restore => {
                    locks.wait(0);
                    let restored = Store::restore(locks.store.image(), locks.store.image_parts(), None);
                    let restored = restored.unwrap();
                    prop_assert_eq!(restored.digest(), locks.store.digest());
                    locks.store = restored;
                }
            }
            let tickets: Vec<(u64, Vec<u64>)> = locks
                .store
                .locks_from(&Bytes::new())
                .map(|(name, ticket, _)| (ticket.0, locks.store.lock_calls(name, ticket).collect()))
                .collect();
            let expected: Vec<(u64, Vec<u64>)> =
                reference.0.iter().map(|it| (it.ticket, it.calls.keys().copied().collect())).collect();
            prop_assert_eq!(&tickets, &expected);
            let holder = reference.0.first().map(|place| place.owner);
            for ((owner, call), until) in &relies {
                prop_assert!(*until <= now || holder == Some(*owner), "call {call} of {owner} lost the lock");
            }
        }
    }
}
