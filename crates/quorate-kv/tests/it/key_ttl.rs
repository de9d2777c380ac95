//! Keys with a TTL, beside a reference that forgets each key at its deadline.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::{Applied, ClusterTime, LogId};
use quorate_kv::{
    Command, Condition, Expected, FencingToken, KeyChange, Op, Rejection, Reply, Revision,
    SessionId, Store, Tag,
};

use crate::locks::Locks;

const SESSION: SessionId = SessionId(1);
const KEYS: [&str; 2] = ["a", "a key that is too long to be stored inline"];

/// A store with an open session, in which keys with a TTL are activated.
fn activated() -> Locks {
    let mut state = Locks::in_format_4();
    state.apply(Op::OpenSession { ttl_ms: 60_000 });
    state.apply(sweep(&[], 0));
    state
}

fn sweep(keys: &[&'static str], downtime_ms: u64) -> Op {
    Op::ExpireKeys {
        keys: keys.iter().copied().map(Bytes::from).collect(),
        wall_ms: Some(7),
        downtime_ms,
    }
}

fn set_with_ttl(key: &'static str, ttl_ms: u64) -> Op {
    Op::SetWithTtl { key: key.into(), value: "v".into(), ttl_ms }
}

fn deadline_ms(store: &Store, key: &[u8]) -> Option<u64> {
    Some(store.key_deadlines()?.of(key)?.0 / 1_000)
}

#[test]
fn a_ttl_is_refused_before_the_activation_and_outside_of_its_range() {
    let mut state = Locks::in_format_4();
    let digest = state.store.digest();
    let nested =
        Op::Txn { conditions: vec![], then: vec![], otherwise: vec![set_with_ttl("a", 1)] };
    for op in [set_with_ttl("a", 1), nested] {
        assert_eq!(state.apply(op), Reply::Rejected(Rejection::NoKeyExpiry));
    }
    assert_eq!(state.store.digest(), digest);

    let mut state = activated();
    for (ttl_ms, is_valid) in
        [(0, false), (1, true), (315_619_200_000, true), (315_619_200_001, false)]
    {
        let swap = Op::SwapWithTtl {
            key: "a".into(),
            expected: Expected::Absent,
            value: "v".into(),
            ttl_ms,
        };
        for op in [set_with_ttl("a", ttl_ms), swap] {
            assert_eq!(state.apply(op) != Reply::Rejected(Rejection::KeyTtl), is_valid, "{ttl_ms}");
        }
    }
}

#[test]
fn a_resent_write_does_not_restart_its_ttl() {
    let mut store = activated().store;
    let tag = Some(Tag { session: SESSION, seq: 1, acked: 0 });
    for (index, ms) in [(3, 0), (4, 500)] {
        let at = Applied { id: LogId::new(1, index), time: ClusterTime(ms * 1_000) };
        store.apply(at, Command { tag, op: set_with_ttl("a", 1_000) });
        assert_eq!(deadline_ms(&store, b"a"), Some(1_000));
    }
}

#[test]
fn a_refused_transaction_leaves_an_overdue_key_to_the_next_command() {
    let mut state = activated();
    state.apply(set_with_ttl("a", 10));
    state.wait(10);
    let absent = Condition::Key { key: "a".into(), expected: Expected::Absent };
    let lost = Condition::Lock { name: "lock".into(), ticket: FencingToken(1) };
    let txn = |conditions| Op::Txn { conditions, then: vec![], otherwise: vec![] };
    assert_eq!(state.apply(txn(vec![absent.clone(), lost])), Reply::Rejected(Rejection::LockLost));
    assert_eq!(state.store.revision(), Revision(1));
    let checked = Reply::Txn { succeeded: true, replies: vec![], revision: Revision(2) };
    assert_eq!(state.apply(txn(vec![absent])), checked);
    assert_eq!(state.store.expired_keys(), ["a"]);
}

#[test]
fn deadlines_count_towards_the_size_and_a_full_state_can_still_refresh_them() {
    let mut state = activated();
    for key in ["a", "b"] {
        state.apply(Op::Set { key: key.into(), value: "v".into() });
    }
    let plain = state.store.bytes();
    state.apply(set_with_ttl("a", 10));
    let limit = state.store.bytes();
    assert_eq!(limit - plain, 50);
    assert_eq!(state.store.has_room_for(&set_with_ttl("a", 20), limit), Ok(()));
    assert_eq!(
        state.store.has_room_for(&set_with_ttl("b", 20), limit),
        Err(Rejection::Full { limit })
    );
    assert_eq!(state.store.has_room_for(&sweep(&["a"], 0), limit), Ok(()));
    state.apply(Op::Set { key: "a".into(), value: "v".into() });
    assert_eq!(state.store.bytes(), plain);
}

#[test]
fn an_image_without_its_deadlines_is_not_restored() {
    let store = activated().store;
    assert!(Store::restore(store.image(), store.image_parts(), None).is_err());
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum End {
    Never,
    WithSession,
    InMs(u64),
}

#[derive(Default)]
struct Reference(BTreeMap<Bytes, End>);

impl Reference {
    fn pass(&mut self, ms: u64) {
        for end in self.0.values_mut() {
            if let End::InMs(left) = end {
                *left = left.saturating_sub(ms);
            }
        }
        self.0.retain(|_, end| *end != End::InMs(0));
    }

    fn matches(&self, key: &Bytes, expected: &Expected) -> bool {
        self.0.contains_key(key) != (*expected == Expected::Absent)
    }

    fn swap(&mut self, key: Bytes, expected: &Expected, end: End) {
        if self.matches(&key, expected) && !matches!(self.0.get(&key), Some(End::InMs(_))) {
            self.0.insert(key, end);
        }
    }

    fn apply(&mut self, op: Op) {
        match op {
            Op::Set { key, .. } => _ = self.0.insert(key, End::Never),
            Op::SetWithTtl { key, ttl_ms, .. } => _ = self.0.insert(key, End::InMs(ttl_ms)),
            Op::Keep { key, .. } => _ = self.0.insert(key, End::WithSession),
            Op::Delete { key } => _ = self.0.remove(&key),
            Op::CompareAndSwap { key, expected, .. } => self.swap(key, &expected, End::Never),
            Op::SwapWithTtl { key, expected, ttl_ms, .. } => {
                self.swap(key, &expected, End::InMs(ttl_ms));
            }
            Op::ExpireKeys { downtime_ms, .. } => self.pass(downtime_ms),
            Op::Txn { conditions, mut then, .. } => {
                if matches!(&conditions[0], Condition::Key { key, expected } if self.matches(key, expected))
                {
                    self.apply(then.remove(0));
                }
            }
            other => panic!("{other:?}"),
        }
    }
}

fn key_and_expected() -> impl Strategy<Value = (Bytes, Expected)> {
    let expected = prop_oneof![Just(Expected::Absent), Just(Expected::Value("v".into()))];
    (prop::sample::select(&KEYS[..]).prop_map(Bytes::from), expected)
}

fn write() -> impl Strategy<Value = Op> {
    (0..8, key_and_expected(), 1..8_u64).prop_map(|(kind, (key, expected), ttl_ms)| {
        let value = "v".into();
        match kind {
            0 => Op::Set { key, value },
            1 => Op::Keep { session: SESSION, key, value },
            2 => Op::Delete { key },
            3 => Op::CompareAndSwap { key, expected, new: Some(value) },
            4 | 5 => Op::SwapWithTtl { key, expected, value, ttl_ms },
            _ => Op::SetWithTtl { key, value, ttl_ms },
        }
    })
}

fn op() -> impl Strategy<Value = Op> {
    let txn = (key_and_expected(), write()).prop_map(|((key, expected), op)| Op::Txn {
        conditions: vec![Condition::Key { key, expected }],
        then: vec![op],
        otherwise: vec![],
    });
    prop_oneof![4 => write(), 2 => txn, 1 => (0..3_u64).prop_map(|downtime| sweep(&KEYS, downtime))]
}

/// How `key` ends; `None` if it is absent or overdue.
fn end_in(state: &Locks, key: &[u8]) -> Option<End> {
    let is_stored = state.store.get(key).is_some();
    match (is_stored, deadline_ms(&state.store, key), state.store.session_of(key)) {
        (false, None, None) => None,
        (true, None, None) => Some(End::Never),
        (true, None, Some(_)) => Some(End::WithSession),
        (true, Some(at), None) => (at > state.ms).then(|| End::InMs(at - state.ms)),
        impossible => panic!("{impossible:?}"),
    }
}

proptest! {
    #[test]
    fn k10_keys_end_as_in_the_reference_and_each_delete_is_reported(
        steps in prop::collection::vec((0..3_u64, op()), 0..60),
    ) {
        let mut state = activated();
        let mut reference = Reference::default();
        // The version of each key, as a watcher would count it.
        let mut watched = BTreeMap::<Bytes, u64>::new();
        for (ms, op) in steps {
            state.ms += ms;
            reference.pass(ms);
            reference.apply(op.clone());
            let before = state.store.revision();
            let reply = state.apply(op.clone());

            let store = &state.store;
            let changes = KeyChange::of(&op, &reply, store.revision());
            let has_changed = !changes.is_empty() || !store.expired_keys().is_empty();
            prop_assert_eq!(store.revision().0, before.0 + u64::from(has_changed));
            watched.retain(|key, _| !store.expired_keys().contains(key));
            for KeyChange { key, value, .. } in changes {
                let version = watched.remove(&key).unwrap_or(0) + 1;
                watched.extend(value.map(|_| (key, version)));
            }
            for key in KEYS.map(str::as_bytes) {
                prop_assert_eq!(end_in(&state, key), reference.0.get(key).copied());
                prop_assert_eq!(store.get(key).map(|item| item.version), watched.get(key).copied());
            }

            let deadlines = store.key_deadlines().unwrap();
            let overdue = deadlines.overdue(ClusterTime(state.ms * 1_000)).count();
            prop_assert_eq!(overdue, store.len() - reference.0.len());
            let is_sweep = matches!(op, Op::ExpireKeys { .. });
            prop_assert!(!is_sweep || overdue == 0);
            let restored =
                Store::restore(store.image(), store.image_parts(), Some(deadlines.clone()));
            prop_assert_eq!(restored.unwrap().bytes(), store.bytes());
        }
    }
}
