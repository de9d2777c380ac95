//! Locks and transactions, beside a reference of plain queues.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::{Applied, ClusterTime, LogId};
use quorate_kv::{
    CLAIM, Command, Condition, Expected, FencingToken, LimitKind, Limits, LockOp, LockReply, Op,
    Rejection, Reply, Revision, Store, TICKETS_MAX, TXN_MAX,
};

/// A store, the next log index and the cluster time.
pub(crate) struct Locks {
    pub(crate) store: Store,
    pub(crate) index: u64,
    pub(crate) ms: u64,
}

impl Locks {
    pub(crate) fn new() -> Self {
        Self { store: Store::new(Limits::default()), index: 0, ms: 0 }
    }

    pub(crate) fn in_format_4() -> Self {
        let mut locks = Self::new();
        locks.store.begin_format(4);
        locks
    }

    pub(crate) fn apply(&mut self, op: Op) -> Reply {
        self.index += 1;
        let at = Applied { id: LogId::new(1, self.index), time: ClusterTime(self.ms * 1_000) };
        self.store.apply(at, Command { tag: None, op })
    }

    pub(crate) fn lock(&mut self, op: LockOp) -> LockReply {
        match self.apply(Op::Lock(op)) {
            Reply::Lock(reply) => reply,
            other => panic!("not the answer to a lock command: {other:?}"),
        }
    }

    fn acquire(&mut self, owner: &'static str, name: &'static str, wait_ms: u64) -> LockReply {
        let name = Bytes::from(name);
        let owner = Bytes::from(owner);
        self.lock(LockOp::Acquire { name, owner, ttl_ms: 1_000, wait_ms })
    }

    fn ticket(&mut self, owner: &'static str, name: &'static str) -> FencingToken {
        match self.acquire(owner, name, 60_000) {
            LockReply::Acquired { ticket, .. } => ticket,
            other => panic!("{owner} got no ticket for {name}: {other:?}"),
        }
    }

    fn extend(&mut self, name: &'static str, ticket: FencingToken) -> bool {
        let reply = self.lock(LockOp::Extend { name: name.into(), ticket });
        reply == LockReply::Extended { extended: true }
    }

    fn release(&mut self, name: &'static str, ticket: FencingToken) -> bool {
        let reply = self.lock(LockOp::Release { name: name.into(), ticket });
        reply == LockReply::Released { released: true }
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.ms += ms;
        assert_eq!(self.lock(LockOp::Expire), LockReply::Expired);
    }

    pub(crate) fn holder(&self, name: &'static str) -> Option<FencingToken> {
        self.store.lock_holder(&name.into()).map(|(ticket, _)| ticket)
    }
}

#[test]
pub(crate) fn l3_a_lock_has_one_holder_until_it_expires() {
    let mut locks = Locks::new();
    let a = locks.ticket("a", "x");
    locks.wait(400);
    let held = LockReply::Held { owner: "a".into(), ticket: a, expires_in_ms: 600 };
    assert_eq!(locks.acquire("b", "x", 0), held);
    locks.wait(599);
    assert_eq!(locks.holder("x"), Some(a));
    locks.wait(1);
    assert_eq!(locks.holder("x"), None);
    assert!(!locks.extend("x", a) && !locks.release("x", a), "the lock of `a` has expired");
}

#[test]
pub(crate) fn l1_tickets_rise_also_in_a_new_log_with_lower_indexes() {
    let mut locks = Locks::new();
    locks.index = 100;
    let first = locks.ticket("a", "x");
    locks.index = 10;
    let second = locks.ticket("a", "y");
    assert!(second > first, "{second} is not above {first}");
}

#[test]
fn l4_a_lock_lasts_for_its_time_to_live_after_each_extension() {
    let mut locks = Locks::new();
    let a = locks.ticket("a", "x");
    for _ in 0..5 {
        locks.wait(999);
        assert!(locks.extend("x", a));
    }
    locks.wait(1_000);
    assert!(!locks.extend("x", a));
}

#[test]
fn l8_waiters_get_the_lock_in_the_order_of_their_arrival() {
    let mut locks = Locks::new();
    let a = locks.ticket("a", "x");
    let b = locks.ticket("b", "x");
    let c = locks.ticket("c", "x");
    assert_eq!(locks.acquire("b", "x", 5), LockReply::Acquired { ticket: b, holds: false });
    assert!(!locks.extend("x", b), "a waiter holds nothing that it could extend");
    assert!(locks.release("x", a));
    assert!(locks.extend("x", b));
    // L7: a waiter that gave up never gets the lock.
    assert!(locks.release("x", c));
    assert!(locks.release("x", b));
    assert_eq!(locks.holder("x"), None);
}

#[test]
pub(crate) fn l10_a_waiter_holds_the_lock_from_its_expiry_and_must_extend_it() {
    let mut locks = Locks::new();
    locks.ticket("a", "x");
    let b = locks.ticket("b", "x");
    let c = locks.ticket("c", "x");
    locks.wait(1_500);
    assert_eq!(locks.holder("x"), Some(b));
    // `b` holds since 1,000 ms and does not extend.
    let claim = CLAIM.as_millis() as u64;
    locks.wait(claim - 501);
    assert_eq!(locks.holder("x"), Some(b));
    locks.wait(1);
    assert_eq!(locks.holder("x"), Some(c));
    assert!(locks.extend("x", c));
    locks.wait(1_000);
    assert_eq!(locks.holder("x"), None);
}

#[test]
fn l9_a_deadlock_is_refused_with_its_owners() {
    let mut locks = Locks::new();
    locks.ticket("a", "x");
    locks.ticket("b", "y");
    locks.ticket("c", "z");
    locks.ticket("a", "y");
    locks.ticket("b", "z");
    let owners = ["c", "a", "b"].map(Bytes::from).to_vec();
    assert_eq!(locks.acquire("c", "x", 9), LockReply::Deadlock { owners });
    assert!(matches!(locks.acquire("c", "x", 0), LockReply::Held { .. }));
}

/// Each owner holds a lock of its own, and waits for a common one.
#[test]
fn many_owners_wait_for_one_lock_without_a_search_of_its_queue() {
    let mut locks = Locks::new();
    locks.ticket("a", "common");
    let owners = 40_000;
    for n in 0..owners {
        let owner = Bytes::from(n.to_string());
        for (name, is_free) in [(owner.clone(), true), ("common".into(), false)] {
            let owner = owner.clone();
            let op = LockOp::Acquire { name, owner, ttl_ms: 1_000, wait_ms: 1_000 };
            let reply = locks.lock(op);
            assert!(matches!(reply, LockReply::Acquired { holds, .. } if holds == is_free));
        }
    }
    assert_eq!(locks.store.locks_from(&Bytes::new()).count(), 2 * owners + 1);
}

#[test]
#[ignore = "slow"]
fn a_lock_without_tickets_takes_no_memory_and_changes_no_old_state() {
    let mut locks = Locks::new();
    let before = locks.store.digest();
    locks.wait(1);
    assert_eq!(locks.store.digest(), before, "releases without locks have this digest");
    assert!(locks.store.lock_image().is_unused());
    for n in 0..1_000_000_u32 {
        let name = Bytes::from(n.to_string());
        let op =
            LockOp::Acquire { name: name.clone(), owner: "a".into(), ttl_ms: 1_000, wait_ms: 0 };
        let LockReply::Acquired { ticket, .. } = locks.lock(op) else { panic!("{n} is free") };
        locks.lock(LockOp::Release { name, ticket });
    }
    assert_eq!(locks.store.locks_from(&Bytes::new()).count(), 0);
    assert_eq!(locks.store.lock_deadline(), None);
}

#[test]
fn the_limits_of_locks_name_the_limit() {
    let mut locks = Locks::new();
    let acquire = |name: &str, ttl_ms, wait_ms| {
        let name = Bytes::from(name.to_owned());
        Op::Lock(LockOp::Acquire { name, owner: "a".into(), ttl_ms, wait_ms })
    };
    let day = 24 * 60 * 60 * 1_000;
    for (ttl_ms, wait_ms) in [(99, 0), (day + 1, 0), (100, day + 1)] {
        let refused = locks.apply(acquire("x", ttl_ms, wait_ms));
        assert_eq!(refused, Reply::Rejected(Rejection::LockTime));
    }
    assert_eq!(locks.apply(acquire("", 100, 0)), Reply::Rejected(Rejection::NoKey));
    for n in 0..TICKETS_MAX {
        let reply = locks.apply(acquire(&n.to_string(), day, day));
        assert!(matches!(reply, Reply::Lock(LockReply::Acquired { holds: true, .. })));
    }
    let refused = Rejection::TooManyLocks { limit: TICKETS_MAX as u64 };
    assert_eq!(locks.apply(acquire("x", 100, 0)), Reply::Rejected(refused));
}

fn set(key: &'static str, value: &'static str) -> Op {
    Op::Set { key: key.into(), value: value.into() }
}

#[test]
pub(crate) fn a_transaction_changes_all_keys_in_one_revision_or_none() {
    let mut locks = Locks::new();
    locks.apply(set("stock", "3"));
    let sell = || {
        let expected = Expected::Value("3".into());
        let conditions = vec![Condition::Key { key: "stock".into(), expected }];
        let then = vec![set("stock", "2"), set("order/7", "1"), Op::Delete { key: "x".into() }];
        Op::Txn { conditions, then, otherwise: vec![set("refused", "1")] }
    };
    let Reply::Txn { succeeded: true, revision: Revision(2), replies } = locks.apply(sell()) else {
        panic!("the condition is true");
    };
    assert_eq!(replies.len(), 3);
    let revision = |key: &[u8]| locks.store.get(key).map(|item| item.mod_revision);
    assert_eq!((revision(b"stock"), revision(b"order/7")), (Some(Revision(2)), Some(Revision(2))));
    let Reply::Txn { succeeded: false, revision: Revision(3), .. } = locks.apply(sell()) else {
        panic!("the condition is false");
    };
    assert_eq!(locks.store.get(b"stock").map(|item| item.version), Some(2));
    assert!(locks.store.get(b"refused").is_some());
}

#[test]
pub(crate) fn a_write_under_a_lock_has_no_effect_after_the_lock_was_lost() {
    let mut locks = Locks::new();
    let write = |ticket| {
        let conditions = vec![Condition::Lock { name: "x".into(), ticket }];
        Op::Txn { conditions, then: vec![set("k", "v")], otherwise: vec![set("k", "w")] }
    };
    let wrote = |reply| match reply {
        Reply::Txn { succeeded: true, .. } => true,
        Reply::Rejected(Rejection::LockLost) => false,
        other => panic!("neither written nor refused: {other:?}"),
    };
    let a = locks.ticket("a", "x");
    let b = locks.ticket("b", "x");
    assert!(wrote(locks.apply(write(a))) && !wrote(locks.apply(write(b))));
    // No `Expire` comes before the write: its own time counts.
    locks.ms += 1_000;
    assert!(!wrote(locks.apply(write(a))) && wrote(locks.apply(write(b))));
}

#[test]
fn a_transaction_beyond_a_limit_is_refused() {
    let mut locks = Locks::new();
    let mut refused = |then: Vec<Op>| match locks.apply(Op::Txn {
        conditions: vec![],
        then,
        otherwise: vec![],
    }) {
        Reply::Rejected(rejection) => rejection,
        other => panic!("not refused: {other:?}"),
    };
    assert_eq!(refused(vec![set("a", "1"), Op::Delete { key: "a".into() }]), Rejection::BadTxn);
    assert_eq!(refused(vec![Op::OpenSession { ttl_ms: 1_000 }]), Rejection::BadTxn);
    let many = vec![set("a", "1"); TXN_MAX + 1];
    assert!(matches!(refused(many), Rejection::TooLarge { what: LimitKind::Txn, .. }));
    let large = |key| Op::Set { key, value: vec![0; 1 << 20].into() };
    let large = vec![large("a".into()), large("b".into())];
    assert!(matches!(refused(large), Rejection::TooLarge { what: LimitKind::TxnBytes, .. }));
}

/// A ticket: its number, owner, and expiry in milliseconds.
type Queue = Vec<(u64, &'static str, u64)>;

/// The locks as plain queues.
#[derive(Default)]
struct Reference {
    queues: BTreeMap<&'static str, Queue>,
    last: u64,
}

const TTL: u64 = 1_000;

impl Reference {
    /// Removes the ticket at `place` of the queue; the next holder has [`CLAIM`] from `now` on.
    fn remove(&mut self, name: &str, place: usize, now: u64) {
        let queue = self.queues.get_mut(name).expect("the queue exists");
        queue.remove(place);
        if place == 0 && !queue.is_empty() {
            queue[0].2 = now + CLAIM.as_millis() as u64;
        }
    }

    fn expire_due(&mut self, now: u64) {
        loop {
            let tickets = self.queues.iter().flat_map(|(name, queue)| {
                queue
                    .iter()
                    .enumerate()
                    .map(|(place, (number, _, until))| (*until, *name, *number, place))
            });
            match tickets.min() {
                Some((until, name, _, place)) if until <= now => self.remove(name, place, until),
                _ => return,
            }
        }
    }

    /// Whether `owner` would wait for itself if it waited for `name`, by a search of all paths.
    fn would_deadlock(&self, owner: &str, name: &str) -> bool {
        let mut waits: BTreeSet<(&str, &str)> = BTreeSet::new();
        for queue in self.queues.values() {
            for (place, (_, behind, _)) in queue.iter().enumerate() {
                waits.extend(queue[..place].iter().map(|(_, ahead, _)| (*behind, *ahead)));
            }
        }
        let mut reached: BTreeSet<&str> =
            self.queues.get(name).into_iter().flatten().map(|(_, ahead, _)| *ahead).collect();
        loop {
            let more: BTreeSet<&str> = waits
                .iter()
                .filter(|(from, _)| reached.contains(from))
                .map(|(_, to)| *to)
                .collect();
            if more.is_subset(&reached) {
                return reached.contains(owner);
            }
            reached.extend(more);
        }
    }

    fn acquire(
        &mut self,
        index: u64,
        now: u64,
        owner: &'static str,
        name: &'static str,
        wait: u64,
    ) -> LockReply {
        let queue = self.queues.entry(name).or_default().clone();
        if let Some(place) = queue.iter().position(|(_, other, _)| *other == owner) {
            return LockReply::Acquired { ticket: FencingToken(queue[place].0), holds: false };
        }
        if let Some((ticket, holder, until)) = queue.first()
            && wait == 0
        {
            let owner = Bytes::from(*holder);
            let ticket = FencingToken(*ticket);
            return LockReply::Held { owner, ticket, expires_in_ms: until - now };
        }
        if self.would_deadlock(owner, name) {
            return LockReply::Deadlock { owners: vec![] };
        }
        self.last = index.max(self.last + 1);
        let until = now + if queue.is_empty() { TTL } else { wait };
        self.queues.get_mut(name).expect("the queue exists").push((self.last, owner, until));
        LockReply::Acquired { ticket: FencingToken(self.last), holds: queue.is_empty() }
    }
}

#[derive(Debug, Clone)]
enum Step {
    Acquire { owner: &'static str, name: &'static str, wait: u64 },
    Extend { owner: &'static str, name: &'static str },
    Release { owner: &'static str, name: &'static str },
    Restore,
}

fn steps() -> impl Strategy<Value = Vec<(u64, Step)>> {
    let owner = || prop::sample::select(vec!["a", "b", "c", "d", "e"]);
    let name = || prop::sample::select(vec!["v", "w", "x", "y"]);
    let wait = prop_oneof![1 => Just(0), 4 => 1..9_000_u64];
    let step = prop_oneof![
        6 => (owner(), name(), wait).prop_map(|(owner, name, wait)| Step::Acquire { owner, name, wait }),
        2 => (owner(), name()).prop_map(|(owner, name)| Step::Extend { owner, name }),
        2 => (owner(), name()).prop_map(|(owner, name)| Step::Release { owner, name }),
        1 => Just(Step::Restore),
    ];
    let pause = prop_oneof![4 => Just(0), 4 => 0..400_u64, 1 => 0..12_000_u64];
    prop::collection::vec((pause, step), 0..120)
}

proptest! {
    /// L1 to L10 of one store: it does the same as plain queues, also after a restore.
    #[test]
    fn locks_do_the_same_as_plain_queues(steps in steps()) {
        let mut locks = Locks::new();
        let mut reference = Reference::default();
        for (pause, step) in steps {
            locks.ms += pause;
            reference.expire_due(locks.ms);
            let place = |reference: &Reference, owner, name| {
                let queue = reference.queues.get(name)?;
                let place = queue.iter().position(|(_, other, _)| *other == owner)?;
                Some((place, queue[place].0))
            };
            match step {
                Step::Acquire { owner, name, wait } => {
                    let expected = reference.acquire(locks.index + 1, locks.ms, owner, name, wait);
                    match locks.acquire(owner, name, wait) {
                        LockReply::Deadlock { owners } => {
                            prop_assert_eq!(expected, LockReply::Deadlock { owners: vec![] });
                            prop_assert_eq!(&owners[0], owner);
                        }
                        reply => prop_assert_eq!(reply, expected),
                    }
                }
                Step::Extend { owner, name } => {
                    let found = place(&reference, owner, name);
                    let (place, ticket) = found.unwrap_or((1, 0));
                    prop_assert_eq!(locks.extend(name, FencingToken(ticket)), place == 0);
                    if place == 0 {
                        reference.queues.get_mut(name).unwrap()[0].2 = locks.ms + TTL;
                    }
                }
                Step::Release { owner, name } => {
                    let found = place(&reference, owner, name);
                    let ticket = found.map_or(0, |(_, ticket)| ticket);
                    prop_assert_eq!(locks.release(name, FencingToken(ticket)), found.is_some());
                    if let Some((place, _)) = found {
                        reference.remove(name, place, locks.ms);
                    }
                }
                Step::Restore => {
                    locks.wait(0);
let restored = Store::restore(locks.store.image(), locks.store.image_parts(), None).unwrap();
                    prop_assert_eq!(restored.digest(), locks.store.digest());
                    locks.store = restored;
                }
            }
            let tickets: Vec<(Bytes, u64)> =
                locks.store.locks_from(&Bytes::new()).map(|(name, ticket, _)| (name.clone(), ticket.0)).collect();
            let expected: Vec<(Bytes, u64)> = reference.queues.iter()
                .flat_map(|(name, queue)| queue.iter().map(|(ticket, ..)| (Bytes::from(*name), *ticket)))
                .collect();
            prop_assert_eq!(tickets, expected);
        }
    }
}

/// With hundreds of locks the map has several levels, and two images share most of their nodes.
#[test]
#[ignore = "slow"]
fn every_changed_ticket_is_reported_among_many_locks() {
    let tickets = |store: &Store| -> BTreeMap<_, _> {
        let first = Bytes::new();
        let all = store.locks_from(&first);
        all.map(|(name, ticket, place)| ((name.clone(), ticket), place.clone())).collect()
    };
    let mut locks = Locks::in_format_4();
    let mut rng = quorate_core::Rng::seeded(1);
    for _ in 0..5_000 {
        let image = locks.store.lock_image();
        let before = tickets(&locks.store);
        let name = Bytes::from(format!("lock {}", rng.below(200)));
        let owner = Bytes::from(format!("{name:?} {}", rng.below(3)));
        let holder = locks.store.lock_holder(&name).map(|(ticket, _)| ticket);
        locks.ms += 1;
        locks.lock(match (holder, rng.below(4)) {
            (Some(ticket), 0) => LockOp::Release { name, ticket },
            (Some(ticket), 1) => LockOp::Extend { name, ticket },
            _ => LockOp::Acquire { name, owner, ttl_ms: 900, wait_ms: 900 },
        });
        let after = tickets(&locks.store);
        let differs = |key: &&(Bytes, FencingToken)| before.get(*key) != after.get(*key);
        let changed: BTreeSet<_> = before.keys().chain(after.keys()).filter(differs).collect();
        let reported: BTreeSet<_> = locks.store.changed_tickets().iter().collect();
        assert_eq!(reported, changed);
        let names: Vec<&Bytes> = changed.iter().map(|(name, _)| name).collect();
        let now = locks.store.lock_image();
        assert_eq!(now.changed_since(&image).collect::<Vec<_>>(), names);
    }
}

#[test]
fn locks_count_towards_the_size_of_the_state() {
    const MAX: u64 = 100_000;
    let acquire = |number: u8| {
        let name = Bytes::from(vec![number; 4_096]);
        let owner = Bytes::from(vec![0; 4_096]);
        Op::Lock(LockOp::Acquire { name, owner, ttl_ms: 1_000, wait_ms: 0 })
    };
    let fill = |locks: &mut Locks| {
        let mut admit = |op| locks.store.has_room_for(&op, MAX).map(|()| locks.apply(op)).is_ok();
        (0..100).filter(|number| admit(acquire(*number))).count()
    };
    // An image has the name of each lock twice and its owner once, which is 12 KiB.
    let mut locks = Locks::new();
    assert_eq!(fill(&mut locks), 8);
    let restored = Store::restore(locks.store.image(), locks.store.image_parts(), None);
    assert_eq!(restored.unwrap().bytes(), locks.store.bytes());
    let set = |bytes| Op::Set { key: "key".into(), value: vec![0; bytes].into() };
    assert_eq!(locks.store.has_room_for(&set(2_000), MAX), Err(Rejection::Full { limit: MAX }));
    // A holder can still repeat its call and release its lock.
    let release = LockOp::Release { name: vec![0; 4_096].into(), ticket: FencingToken(1) };
    for op in [acquire(0), Op::Lock(release)] {
        assert_eq!(locks.store.has_room_for(&op, MAX), Ok(()));
    }
    locks.wait(1_000);
    assert_eq!(locks.store.bytes(), 0);
    // A state that is full of keys still takes locks, until they have an eighth of the limit.
    locks.apply(set(100_000));
    assert_eq!(fill(&mut locks), 2);
}
