//! Keys that end with their session, and the other rules of format 4 for keys and transactions.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::ClusterTime;
use quorate_kv::{
    Command, Condition, Expected, FencingToken, LimitKind, LockOp, Op, Rejection, Reply, Revision,
    SESSION_KEYS_MAX, SessionId, StateMachineOp, Store, TXN_MAX,
};

use crate::locks::Locks;

const FIRST: SessionId = SessionId(1);
const SECOND: SessionId = SessionId(2);
const TTL_MS: u64 = 1_000;

/// A store in format 4 with two sessions.
fn with_sessions() -> Locks {
    let mut state = Locks::in_format_4();
    for _ in 0..2 {
        state.apply(Op::OpenSession { ttl_ms: TTL_MS });
    }
    state
}

fn keep(session: SessionId, key: &str) -> Op {
    Op::Keep { session, key: key.to_owned().into(), value: "here".into() }
}

fn set(key: &str) -> Op {
    Op::Set { key: key.to_owned().into(), value: "set".into() }
}

const fn txn(then: Vec<Op>) -> Op {
    Op::Txn { conditions: vec![], then, otherwise: vec![] }
}

#[test]
pub(crate) fn a_key_ends_with_its_session_in_one_revision_with_the_others() {
    for closes in [false, true] {
        let mut state = with_sessions();
        let first = Reply::Set { mod_revision: Revision(1), version: 1 };
        assert_eq!(state.apply(keep(FIRST, "a")), first);
        state.apply(txn(vec![keep(FIRST, "b"), keep(SECOND, "c")]));
        assert_eq!(state.store.session_of(b"b"), Some(FIRST));
        let end = if closes {
            Op::CloseSession { session: FIRST }
        } else {
            state.ms = 2 * TTL_MS;
            Op::ExpireSessions { sessions: vec![FIRST], at: ClusterTime(state.ms * 1_000) }
        };
        assert_eq!(state.store.keys_of_ending(&end), ["a", "b"].map(Bytes::from));
        state.apply(end);
        assert_eq!((state.store.len(), state.store.revision()), (1, Revision(3)));
        assert!(state.store.get(b"c").is_some());
        let refused = Reply::Rejected(Rejection::SessionExpired);
        assert_eq!(state.apply(txn(vec![set("d"), keep(FIRST, "a")])), refused);
        assert_eq!(state.store.len(), 1, "a refused transaction changes nothing");
    }
}

#[test]
pub(crate) fn a_later_write_makes_the_key_permanent() {
    let swap =
        |expected| Op::CompareAndSwap { key: "a".into(), expected, new: Some("swapped".into()) };
    let writes = [
        (set("a"), true),
        (swap(Expected::Value("here".into())), true),
        (swap(Expected::Absent), false),
        (txn(vec![set("a")]), true),
        (keep(SECOND, "a"), true),
    ];
    for (write, stays) in writes {
        let mut state = with_sessions();
        state.apply(keep(FIRST, "a"));
        state.apply(write.clone());
        state.apply(Op::CloseSession { session: FIRST });
        assert_eq!(state.store.get(b"a").is_some(), stays, "{write:?}");
    }
    let mut state = with_sessions();
    state.apply(keep(FIRST, "a"));
    state.apply(Op::Delete { key: "a".into() });
    state.apply(set("a"));
    state.apply(Op::CloseSession { session: FIRST });
    assert!(state.store.get(b"a").is_some());
}

#[test]
fn a_session_that_writes_its_key_again_does_not_expire() {
    let mut state = with_sessions();
    for _ in 0..4 {
        state.apply(keep(FIRST, "a"));
        state.ms += TTL_MS;
        let at = ClusterTime(state.ms * 1_000);
        state.apply(Op::ExpireSessions { sessions: vec![FIRST, SECOND], at });
    }
    assert!(state.store.session(FIRST).is_some() && state.store.session(SECOND).is_none());
}

#[test]
fn a_session_has_a_limited_number_of_keys() {
    let mut state = with_sessions();
    for n in 0..SESSION_KEYS_MAX {
        assert!(matches!(state.apply(keep(FIRST, &n.to_string())), Reply::Set { .. }));
    }
    let refused = Rejection::TooManySessionKeys { limit: SESSION_KEYS_MAX as u64 };
    assert_eq!(state.apply(keep(FIRST, "more")), Reply::Rejected(refused));
    assert!(matches!(state.apply(keep(FIRST, "7")), Reply::Set { version: 2, .. }));
    // One entry ends only whole sessions, and not too many keys.
    state.apply(keep(SECOND, "more"));
    let now = ClusterTime(u64::MAX / 2);
    assert_eq!(state.store.sessions_to_expire(now, |_, _| true), (vec![FIRST], true));
}

#[test]
pub(crate) fn a_leader_can_spare_an_overdue_session() {
    let state = with_sessions();
    let due = state.store.sessions_to_expire(ClusterTime(9_000_000), |id, _| id != FIRST);
    assert_eq!(due, (vec![SECOND], false));
}

fn command(name: &str) -> Op {
    Op::StateMachine(StateMachineOp::Apply { name: name.to_owned(), command: "do".into() })
}

#[test]
pub(crate) fn a_command_of_a_state_machine_runs_only_while_its_lock_is_held() {
    let mut state = with_sessions();
    let begin = StateMachineOp::Begin { name: "shop".to_owned(), state: Bytes::new() };
    state.apply(Op::StateMachine(begin));
    let name = Bytes::from("x");
    let owner = Bytes::from("a");
    state.apply(Op::Lock(LockOp::Acquire { name: name.clone(), owner, ttl_ms: 500, wait_ms: 0 }));
    let under = |ticket, op| Command { tag: None, op }.under_lock(&name, FencingToken(ticket)).0.op;
    let reply = state.apply(under(4, command("shop")));
    let answer = Reply::StateMachine { answer: Bytes::new(), revision: Revision(1) };
    let replies = vec![answer];
    assert_eq!(reply, Reply::Txn { succeeded: true, replies, revision: Revision(1) });
    let refused = [
        (under(3, command("shop")), Rejection::LockLost),
        (under(4, command("bank")), Rejection::NoStateMachine),
        (txn(vec![command("shop"), set("a")]), Rejection::BadTxn),
        (under(4, txn(vec![command("shop"), set("a")])), Rejection::BadTxn),
    ];
    for (op, why) in refused {
        assert_eq!(state.apply(op.clone()), Reply::Rejected(why), "{op:?}");
    }
    state.ms += 500;
    assert_eq!(state.apply(under(4, command("shop"))), Reply::Rejected(Rejection::LockLost));
    assert_eq!(state.store.revision(), Revision(1));
}

#[test]
fn a_command_has_the_same_room_under_a_lock_as_without_one() {
    let mut state = with_sessions();
    let name = Bytes::from("x");
    let owner = Bytes::from("a");
    state.apply(Op::Lock(LockOp::Acquire { name: name.clone(), owner, ttl_ms: 500, wait_ms: 0 }));
    let mebibyte = || Bytes::from(vec![7; 1 << 20]);
    let swap = |key: &str| Op::CompareAndSwap {
        key: key.to_owned().into(),
        expected: Expected::Value(mebibyte()),
        new: Some(mebibyte().slice(..(1 << 20) - key.len())),
    };
    let many = txn((0..TXN_MAX).map(|n| set(&n.to_string())).collect());
    for op in [many, swap("k")] {
        let (under, _) = Command { tag: None, op }.under_lock(&name, FencingToken(3));
        assert!(matches!(state.apply(under.op), Reply::Txn { succeeded: true, .. }));
    }
    let held = Condition::Lock { name, ticket: FencingToken(3) };
    let op = Op::Txn { conditions: vec![held; TXN_MAX + 1], then: vec![], otherwise: vec![] };
    let reply = state.apply(op);
    let Reply::Rejected(Rejection::TooLarge { what, .. }) = reply else { panic!("{reply:?}") };
    assert_eq!(what, LimitKind::Txn);
}

#[test]
fn only_a_lone_compare_and_swap_answers_with_the_item() {
    let mut state = with_sessions();
    let swap = |key: &str| Op::CompareAndSwap {
        key: key.to_owned().into(),
        expected: Expected::Absent,
        new: Some("new".into()),
    };
    let mut items = |ops| match state.apply(txn(ops)) {
        Reply::Txn { replies, .. } => replies
            .iter()
            .map(|reply| matches!(reply, Reply::Swapped { current: Some(_), .. }))
            .collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!(items(vec![swap("a")]), [true]);
    assert_eq!(items(vec![swap("b"), swap("c")]), [false, false]);
}

fn op() -> impl Strategy<Value = Op> {
    let key = || prop::sample::select(vec!["a", "b", "c", "d"]);
    let session = || prop::sample::select(vec![FIRST, SECOND]);
    let write = || {
        prop_oneof![
            4 => (session(), key()).prop_map(|(session, key)| keep(session, key)),
            2 => key().prop_map(set),
            1 => key().prop_map(|key| Op::Delete { key: key.into() }),
        ]
    };
    prop_oneof![
        6 => write(),
        2 => (write(), write()).prop_map(|(one, other)| txn(vec![one, other])),
        1 => session().prop_map(|session| Op::CloseSession { session }),
    ]
}

/// The keys of the reference, each with its session.
type Keys = BTreeMap<Bytes, Option<SessionId>>;

fn write(keys: &mut Keys, op: &Op) {
    match op {
        Op::Keep { session, key, .. } => _ = keys.insert(key.clone(), Some(*session)),
        Op::Set { key, .. } => _ = keys.insert(key.clone(), None),
        Op::Delete { key } => _ = keys.remove(key),
        Op::CloseSession { session } => keys.retain(|_, of| *of != Some(*session)),
        Op::Txn { then, .. } => {
            for op in then {
                write(keys, op);
            }
        }
        _ => {}
    }
}

proptest! {
    /// K9: the store has the keys of a plain map from keys to sessions, also after a restore.
    #[test]
    fn k9_keys_end_with_their_session(ops in prop::collection::vec(op(), 0..40)) {
        let mut state = with_sessions();
        let mut keys = Keys::new();
        for op in ops {
            if !matches!(state.apply(op.clone()), Reply::Rejected(_)) {
                write(&mut keys, &op);
            }
            let found = state.store.range(b"", None, 9).items;
            let found: Keys = found
                .into_iter()
                .map(|(key, _)| (key.clone(), state.store.session_of(&key)))
                .collect();
            prop_assert_eq!(&found, &keys);
            let restored = Store::restore(state.store.image(), state.store.image_parts(), None);
            let restored = restored.unwrap();
            prop_assert_eq!(restored.digest(), state.store.digest());
            state.store = restored;
        }
    }
}
