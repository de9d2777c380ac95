//! Scenario tests of the store: retries, sessions, limits, images.

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, LogId};
use quorate_kv::{
    Command, EXPIRE_MAX, Expected, Image, Limits, Op, Rejection, Reply, RestoreError, Revision,
    SEQ_WINDOW, SessionId, Store, Tag,
};

/// A store with a simulated log.
pub(crate) struct Log {
    pub(crate) store: Store,
    index: u64,
    time: ClusterTime,
}

impl Log {
    pub(crate) fn new() -> Self {
        Self { store: Store::new(Limits::default()), index: 0, time: ClusterTime::ZERO }
    }

    const fn wait_ms(&mut self, ms: u64) {
        self.time.0 += ms * 1_000;
    }

    fn apply(&mut self, tag: Option<Tag>, op: Op) -> Reply {
        self.index += 1;
        let at = Applied { id: LogId::new(1, self.index), time: self.time };
        self.store.apply(at, Command { tag, op })
    }

    fn open(&mut self, ttl_ms: u64) -> SessionId {
        match self.apply(None, Op::OpenSession { ttl_ms }) {
            Reply::Session { session, .. } => session,
            reply => panic!("no session: {reply:?}"),
        }
    }

    /// Closes the expired sessions, as a leader does.
    fn expire(&mut self) -> Reply {
        let sessions = self.store.sessions_due(self.time).collect();
        self.apply(None, Op::ExpireSessions { sessions, at: self.time })
    }

    fn restart(&mut self) {
        self.store =
            crate::restore_keys(self.store.image()).expect("the store's own image is valid");
    }

    fn version(&self, key: &str) -> u64 {
        self.store.get(key.as_bytes()).map_or(0, |item| item.version)
    }
}

fn put(key: &str, value: &str) -> Op {
    Op::Set {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
    }
}

fn cas(key: &str, expected: Expected, new: Option<&str>) -> Op {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    Op::CompareAndSwap { key: bytes(key), expected, new: new.map(bytes) }
}

const fn tag(session: SessionId, seq: u64, acked: u64) -> Option<Tag> {
    Some(Tag { session, seq, acked })
}

const fn rejected(rejection: Rejection) -> Reply {
    Reply::Rejected(rejection)
}

#[test]
pub(crate) fn a_retry_gets_the_first_answer_also_after_other_writes() {
    let mut log = Log::new();
    let session = log.open(10_000);
    let first = log.apply(tag(session, 1, 0), put("k", "mine"));
    log.apply(None, put("k", "theirs"));
    assert_eq!(log.apply(tag(session, 1, 0), put("k", "mine")), first);
    assert_eq!(log.store.get(b"k").unwrap().value, "theirs");
}

#[test]
pub(crate) fn a_retry_gets_the_first_answer_from_a_store_restored_from_an_image() {
    let mut log = Log::new();
    let session = log.open(10_000);
    let first = log.apply(tag(session, 1, 0), put("k", "v"));
    log.restart();
    assert_eq!(log.apply(tag(session, 1, 0), put("k", "v")), first);
    assert_eq!(log.version("k"), 1);
}

#[test]
pub(crate) fn revisions_continue_after_a_restore_from_an_image() {
    let mut log = Log::new();
    log.apply(None, put("a", "1"));
    log.apply(None, put("b", "2"));
    log.restart();
    let reply = log.apply(None, put("c", "3"));
    assert_eq!(reply, Reply::Set { mod_revision: Revision(3), version: 1 });
}

#[test]
pub(crate) fn a_retry_in_an_expired_session_has_no_effect_and_an_unknown_outcome() {
    let mut log = Log::new();
    let session = log.open(1_000);
    log.apply(tag(session, 1, 0), put("k", "v"));
    log.wait_ms(2_000);
    assert_eq!(log.expire(), Reply::Expired { count: 1 });
    let reply = log.apply(tag(session, 1, 0), put("k", "v"));
    assert_eq!(reply, rejected(Rejection::SessionExpired));
    assert!(Rejection::SessionExpired.is_unknown());
    assert_eq!(log.version("k"), 1);
}

#[test]
pub(crate) fn a_compare_and_swap_changes_the_key_only_if_the_condition_is_true() {
    let mut log = Log::new();
    let put = log.apply(None, cas("k", Expected::Absent, Some("1")));
    assert!(matches!(put, Reply::Swapped { swapped: true, revision: Revision(1), .. }));
    for wrong in [
        Expected::Absent,
        Expected::Value(Bytes::from("2")),
        Expected::Revision(Revision(7)),
        Expected::Revision(Revision::ZERO),
    ] {
        let Reply::Swapped { swapped, current, revision } =
            log.apply(None, cas("k", wrong, Some("3")))
        else {
            panic!("a compare-and-swap has its own kind of answer");
        };
        assert!(!swapped);
        assert_eq!(current, log.store.get(b"k"));
        assert_eq!((revision, log.version("k")), (Revision(1), 1));
    }
    let gone = log.apply(None, cas("k", Expected::Revision(Revision(1)), None));
    assert_eq!(gone, Reply::Swapped { swapped: true, current: None, revision: Revision(2) });
    // The key is absent already, so this succeeds without a change.
    let gone = log.apply(None, cas("k", Expected::Absent, None));
    assert_eq!(gone, Reply::Swapped { swapped: true, current: None, revision: Revision(2) });
}

#[test]
fn a_deleted_key_starts_again_at_version_1() {
    let mut log = Log::new();
    let delete = || Op::Delete { key: Bytes::from("k") };
    log.apply(None, put("k", "1"));
    log.apply(None, put("k", "2"));
    assert_eq!(log.apply(None, delete()), Reply::Deleted { deleted: true, revision: Revision(3) });
    assert_eq!(log.apply(None, delete()), Reply::Deleted { deleted: false, revision: Revision(3) });
    log.apply(None, put("k", "3"));
    let item = log.store.get(b"k").unwrap();
    assert_eq!(
        (item.create_revision, item.mod_revision, item.version),
        (Revision(4), Revision(4), 1)
    );
}

#[test]
fn numbers_can_arrive_in_any_order_within_the_window() {
    let mut log = Log::new();
    let session = log.open(10_000);
    for seq in (1..=SEQ_WINDOW).rev() {
        assert!(matches!(log.apply(tag(session, seq, 0), put("k", "v")), Reply::Set { .. }));
    }
    assert_eq!(log.version("k"), SEQ_WINDOW);
    let far = log.apply(tag(session, SEQ_WINDOW + 1, 0), put("k", "v"));
    assert_eq!(far, rejected(Rejection::SeqTooFar { acked: 0 }));
    assert!(matches!(log.apply(tag(session, SEQ_WINDOW + 1, 1), put("k", "v")), Reply::Set { .. }));
    assert_eq!(log.store.answers_len() as u64, SEQ_WINDOW);
    let old = log.apply(tag(session, 1, 0), put("k", "v"));
    assert_eq!(old, rejected(Rejection::SeqForgotten));
    assert!(Rejection::SeqForgotten.is_unknown());
    assert_eq!(log.version("k"), SEQ_WINDOW + 1);
}

#[test]
fn a_session_that_is_used_before_its_expiry_is_applied_stays_open() {
    let mut log = Log::new();
    let session = log.open(1_000);
    log.wait_ms(2_000);
    let found: Vec<SessionId> = log.store.sessions_due(log.time).collect();
    assert_eq!(found, [session]);
    // The client uses the session after the leader has found it expired, but before the entry is
    // applied.
    let proposed_at = log.time;
    log.apply(tag(session, 1, 0), put("k", "v"));
    let late = Op::ExpireSessions { sessions: found, at: proposed_at };
    assert_eq!(log.apply(None, late), Reply::Expired { count: 0 });
    // A leader cannot close the session early with a time in the future either.
    let early = Op::ExpireSessions { sessions: vec![session], at: ClusterTime(u64::MAX) };
    assert_eq!(log.apply(None, early), Reply::Expired { count: 0 });
    log.wait_ms(500);
    log.apply(None, Op::KeepAlive { session });
    log.wait_ms(999);
    assert_eq!(log.expire(), Reply::Expired { count: 0 });
    log.wait_ms(100);
    assert_eq!(log.expire(), Reply::Expired { count: 1 });
    let gone = log.apply(None, Op::KeepAlive { session });
    assert_eq!(gone, rejected(Rejection::SessionExpired));
    assert_eq!(log.store.session_deadline(), None);
}

#[test]
fn a_closed_session_leaves_no_answers_and_its_id_is_never_used_again() {
    let mut log = Log::new();
    let session = log.open(10_000);
    log.apply(tag(session, 1, 0), put("k", "v"));
    let close = || Op::CloseSession { session };
    assert_eq!(log.apply(None, close()), Reply::Closed { closed: true });
    assert_eq!(log.apply(None, close()), Reply::Closed { closed: false });
    assert_eq!((log.store.answers_len(), log.store.sessions_len()), (0, 0));
    // After a recovery, a new log starts again at index 1.
    log.restart();
    log.index = 0;
    assert!(log.open(10_000) > session);
}

#[test]
fn a_command_beyond_a_size_limit_is_refused_and_the_error_names_the_limit() {
    let mut log = Log::new();
    let limits = Limits::default();
    let key = "k".repeat(limits.key_bytes_max as usize + 1);
    let value = "v".repeat(limits.value_bytes_max as usize + 1);
    let mut refusal = |op: Op| {
        let refused = limits.check(&op).unwrap_err();
        assert_eq!(log.apply(None, op), rejected(refused));
        refused.to_string()
    };
    let text = "the key (bytes) is too large: 4097, the limit is 4096";
    assert_eq!(refusal(put(&key, "v")), text);
    assert_eq!(refusal(Op::Delete { key: Bytes::from(key.clone()) }), text);
    assert_eq!(refusal(cas(&key, Expected::Absent, None)), text);
    let text = "the value (bytes) is too large: 1048577, the limit is 1048576";
    assert_eq!(refusal(put("k", &value)), text);
    assert_eq!(refusal(cas("k", Expected::Absent, Some(&value))), text);
    let expected = Expected::Value(Bytes::from(value.clone()));
    assert_eq!(refusal(cas("k", expected, None)), text);
    let sessions = vec![SessionId(1); EXPIRE_MAX + 1];
    let text = "the list of sessions is too large: 1025, the limit is 1024";
    assert_eq!(refusal(Op::ExpireSessions { sessions, at: ClusterTime::ZERO }), text);
    assert!(log.store.is_empty());
}

#[test]
fn the_retry_of_a_command_with_a_too_large_answer_has_an_unknown_outcome() {
    let limits = Limits { answer_bytes_max: 3, ..Limits::default() };
    let mut log = Log { store: Store::new(limits), ..Log::new() };
    let session = log.open(10_000);
    let swap = |to| cas("k", Expected::Absent, Some(to));
    let swapped = log.apply(tag(session, 1, 0), swap("four"));
    assert!(matches!(swapped, Reply::Swapped { swapped: true, .. }));
    let again = log.apply(tag(session, 1, 0), swap("four"));
    assert_eq!(again, rejected(Rejection::SeqForgotten));
    assert_eq!(log.apply(tag(session, 1, 0), swap("five")), rejected(Rejection::SeqReused));
    assert_eq!(log.version("k"), 1);
}

#[test]
fn an_invalid_tag_is_refused() {
    let mut log = Log::new();
    let session = log.open(10_000);
    for bad in [tag(session, 0, 0), tag(session, 1, 1), tag(session, 1, u64::MAX)] {
        assert_eq!(log.apply(bad, put("k", "v")), rejected(Rejection::BadTag));
    }
    let close = log.apply(tag(session, 1, 0), Op::CloseSession { session });
    assert_eq!(close, rejected(Rejection::BadTag));
    let edge = log.apply(tag(session, u64::MAX, u64::MAX - 1), put("k", "v"));
    assert!(matches!(edge, Reply::Set { .. }));
    assert!(crate::restore_keys(log.store.image()).is_ok());
}

#[test]
fn the_digest_of_a_state_never_changes() {
    let mut log = Log::new();
    let session = log.open(10_000);
    log.apply(tag(session, 1, 0), put("a", "1"));
    log.apply(tag(session, 2, 0), cas("a", Expected::Absent, Some("2")));
    log.apply(tag(session, 4, 1), Op::Delete { key: Bytes::from("a") });
    log.apply(None, put("b", "some longer value"));
    // Replicas of two releases compare their digests. If a new release computed other digests, each
    // rolling upgrade would raise a false alarm.
    assert_eq!(log.store.digest(), 0xf192_3620_d2fe_2246);
}

#[test]
fn an_inconsistent_image_is_refused() {
    let mut log = Log::new();
    let session = log.open(10_000);
    log.apply(tag(session, 1, 0), put("a", "1"));
    log.apply(None, put("b", "2"));
    let text = serde_json::to_string(&log.store.image()).unwrap();
    let restore = |from: &str, to: &str| {
        assert!(text.contains(from), "{text}");
        serde_json::from_str::<Image>(&text.replacen(from, to, 1)).map(crate::restore_keys)
    };
    let inconsistent = |(from, to): (&str, &str)| {
        matches!(restore(from, to), Ok(Err(RestoreError::Inconsistent { .. })))
    };
    assert!(inconsistent((r#""revision":2"#, r#""revision":18446744073709551615"#)));
    assert!(inconsistent((r#""revision":2"#, r#""revision":1"#)));
    assert!(inconsistent((r#""version":1"#, r#""version":9"#)));
    assert!(inconsistent((r#""session_last":1"#, r#""session_last":0"#)));
    assert!(inconsistent((r#""acked":0"#, r#""acked":1"#)));
    assert!(matches!(restore("[49]", "[50]"), Ok(Err(RestoreError::Damaged { .. }))));
    assert!(restore("[[[97]", "[[[99]").is_err(), "the keys are not in increasing order");
}

#[test]
fn later_commands_do_not_change_an_image_or_a_clone() {
    let mut log = Log::new();
    for n in 0..1_000 {
        log.apply(None, put(&format!("key-{n}"), "old"));
    }
    let image = log.store.image();
    let reader = log.store.clone();
    for n in 0..1_000 {
        log.apply(None, put(&format!("key-{n}"), "new"));
    }
    assert_eq!(reader.get(b"key-7").unwrap().value, "old");
    assert_eq!(crate::restore_keys(image).unwrap().get(b"key-999").unwrap().value, "old");
    assert_eq!(log.store.get(b"key-7").unwrap().value, "new");
    assert_eq!(log.store.len(), 1_000);
}

#[test]
fn a_full_store_accepts_only_commands_that_do_not_make_it_larger() {
    const MAX: u64 = 2 * (48 + 2);
    let mut log = Log::new();
    log.apply(None, put("a", "1"));
    log.apply(None, put("b", "1"));
    assert_eq!(log.store.bytes(), MAX);
    let swap = |new| {
        let key = "c".into();
        let expected = Expected::Absent;
        Op::CompareAndSwap { key, expected, new }
    };
    let full = Err(Rejection::Full { limit: MAX });
    for (op, answer) in [
        (put("c", ""), full),
        (put("a", "12"), full),
        (swap(Some("".into())), full),
        (swap(None), Ok(())),
        (put("a", "2"), Ok(())),
        (Op::Delete { key: "a".into() }, Ok(())),
    ] {
        assert_eq!(log.store.has_room_for(&op, MAX), answer, "{op:?}");
    }
    let record = put(&quorate_core::internal::reserved_names::failover_record(""), "{}");
    let large = 1_000;
    let mut full_log = Log::new();
    full_log.apply(None, put("a", &"x".repeat(large - 49)));
    assert_eq!(full_log.store.has_room_for(&record, large as u64), Ok(()), "it uses the reserve");
    assert!(full_log.store.has_room_for(&record, large as u64 * 8 / 9).is_err());
    log.apply(None, Op::Delete { key: "a".into() });
    assert_eq!(log.store.has_room_for(&put("c", "3"), MAX), Ok(()));
    let session = log.open(10_000);
    log.apply(tag(session, 1, 0), put("b", "123"));
    assert_eq!(log.store.bytes(), 3 * 48 + 4);
    assert_eq!(crate::restore_keys(log.store.image()).unwrap().bytes(), log.store.bytes());
}
