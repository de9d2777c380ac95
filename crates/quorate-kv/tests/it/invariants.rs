//! Property tests, one or more per invariant of the crate.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::{Applied, ClusterTime, LogId};
use quorate_kv::{
    Command, Image, Item, Op, Page, Rejection, Reply, RestoreError, Revision, SEQ_WINDOW,
    SessionId, Store, Tag,
};

use crate::reference_store::ReferenceStore;
use crate::script::{Step, key, key_op, limits, script};

/// Applies `script` to a new store. Returns the store and its answers.
fn run(script: &[Step]) -> (Store, Vec<Reply>) {
    let mut store = Store::new(limits());
    let replies = script.iter().map(|(at, command)| store.apply(*at, command.clone())).collect();
    (store, replies)
}

/// All keys with their items, read page by page.
fn all(store: &Store) -> BTreeMap<Bytes, Item> {
    let mut keys = BTreeMap::new();
    let mut after = None;
    loop {
        let page = store.range(b"", after.as_deref(), usize::MAX);
        after = page.items.last().map(|(key, _)| key.clone());
        keys.extend(page.items);
        if !page.more {
            return keys;
        }
    }
}

/// The expected page, computed from all keys.
fn expected_page(
    reference: &ReferenceStore,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Page {
    let limits = limits();
    let fitting = reference
        .keys
        .iter()
        .filter(|(key, _)| key.starts_with(prefix) && after.is_none_or(|after| &key[..] > after));
    let mut page = Page::default();
    let mut bytes = 0;
    for (key, item) in fitting {
        bytes += key.len() + item.value.len();
        let count = page.items.len();
        let fits = count < limit.min(limits.page_items_max as usize)
            && bytes <= limits.page_bytes_max as usize;
        if count > 0 && !fits {
            page.more = true;
            break;
        }
        page.items.push((key.clone(), item.clone()));
    }
    page
}

fn image_through_text(image: &Image) -> Image {
    let text = serde_json::to_string(image).expect("an image can be encoded");
    serde_json::from_str(&text).expect("an encoded image can be decoded")
}

const fn is_rejected(reply: &Reply) -> bool {
    matches!(reply, Reply::Rejected(_))
}

/// The log entry of the last step, or the position before the first entry.
fn end(script: &[Step]) -> Applied {
    script.last().map_or(Applied { id: LogId::ZERO, time: ClusterTime::ZERO }, |(at, _)| *at)
}

const fn following(at: Applied) -> Applied {
    Applied { id: LogId { index: at.id.index.next(), ..at.id }, ..at }
}

proptest! {
    #[test]
    fn k1_answers_and_reads_are_equal_to_those_of_a_plain_map(
        script in script(),
        prefix in prop_oneof![1 => Just(Bytes::new()), 4 => key()],
        after in prop::option::of(key()),
        limit in 0..5_usize,
    ) {
        let mut store = Store::new(limits());
        let mut reference = ReferenceStore::new(limits());
        for (at, command) in script {
            let expected = reference.apply(at, &command);
            prop_assert_eq!(store.apply(at, command), expected);
            prop_assert_eq!(store.revision(), Revision(reference.revision));
            prop_assert_eq!(store.get(&prefix), reference.keys.get(&prefix).cloned());
            let page = expected_page(&reference, &prefix, after.as_deref(), limit);
            prop_assert_eq!(store.range(&prefix, after.as_deref(), limit), page);
        }
        prop_assert_eq!(all(&store), reference.keys);
    }

    #[test]
    fn k5_digests_are_equal_exactly_if_the_states_are_equal(
        script in script(),
        other in script(),
    ) {
        prop_assert_eq!(run(&script).1, run(&script).1);
        let mut digest_of = BTreeMap::new();
        let mut state_of = BTreeMap::new();
        for script in [script.clone(), other, script] {
            let mut store = Store::new(limits());
            let mut reference = ReferenceStore::new(limits());
            for (at, command) in script {
                reference.apply(at, &command);
                store.apply(at, command);
                let state = format!("{reference:?}");
                let digest = store.digest();
                prop_assert_eq!(*digest_of.entry(state.clone()).or_insert(digest), digest);
                prop_assert_eq!(state_of.entry(digest).or_insert_with(|| state.clone()), &state);
            }
        }
    }

    #[test]
    fn x1_a_tagged_command_takes_effect_at_most_once(script in script()) {
        let mut store = Store::new(limits());
        let mut first = BTreeMap::new();
        for (at, command) in script {
            let before = all(&store);
            let reply = store.apply(at, command.clone());
            let Some(tag) = command.tag else { continue };
            let Some((op, answer)) = first.get(&(tag.session, tag.seq)) else {
                if !is_rejected(&reply) {
                    first.insert((tag.session, tag.seq), (command.op, reply));
                }
                continue;
            };
            prop_assert_eq!(all(&store), before);
            match reply {
                Reply::Rejected(Rejection::SeqReused) => prop_assert_ne!(&command.op, op),
                Reply::Rejected(rejection) => {
                    let failed = command.op != *op || tag.acked >= tag.seq;
                    prop_assert!(rejection.is_unknown() || failed);
                }
                reply => {
                    prop_assert_eq!(&command.op, op);
                    prop_assert_eq!(&reply, answer);
                }
            }
        }
    }

    #[test]
    fn x2_a_number_used_for_another_operation_is_refused(
        script in script(),
        op in key_op(),
        other in key_op(),
    ) {
        prop_assume!(op != other && limits().check(&op).is_ok() && limits().check(&other).is_ok());
        let (mut store, _) = run(&script);
        let at = following(end(&script));
        let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 0 } };
        let Reply::Session { session, .. } = store.apply(at, open) else {
            return Ok(()); // The script has opened the largest number of sessions.
        };
        let tag = Some(Tag { session, seq: 1, acked: 0 });
        let at = following(at);
        let answer = store.apply(at, Command { tag, op });
        prop_assert!(!is_rejected(&answer));
        let before = all(&store);
        let answer = store.apply(following(at), Command { tag, op: other });
        prop_assert_eq!(answer, Reply::Rejected(Rejection::SeqReused));
        prop_assert_eq!(all(&store), before);
    }

    #[test]
    fn x3_a_refused_command_does_not_use_up_its_number(script in script(), op in key_op()) {
        prop_assume!(limits().check(&op).is_ok());
        let mut store = Store::new(limits());
        for (at, command) in script {
            let Some(tag) = command.tag else {
                store.apply(at, command);
                continue;
            };
            let before = all(&store);
            let reply = store.apply(at, command);
            let was_new = matches!(
                reply,
                Reply::Rejected(Rejection::TooLarge { .. } | Rejection::SeqTooFar { .. })
            );
            if is_rejected(&reply) {
                prop_assert_eq!(all(&store), before);
            }
            // The number of a refused command can still be used for any command.
            if !was_new {
                continue;
            }
            let Some(session) = store.session(tag.session) else { continue };
            let acked = session.acked.max(tag.seq.saturating_sub(SEQ_WINDOW));
            if tag.seq > acked {
                let retry = Tag { acked, ..tag };
                let mut fork = store.clone();
                let reply = fork.apply(at, Command { tag: Some(retry), op: op.clone() });
                let ran_before = matches!(
                    reply,
                    Reply::Rejected(Rejection::SeqReused | Rejection::SeqForgotten)
                );
                prop_assert!(!is_rejected(&reply) || ran_before, "{reply:?}");
            }
        }
    }

    #[test]
    fn k6_a_session_stays_open_for_its_ttl_and_its_id_is_never_used_again(script in script()) {
        let mut store = Store::new(limits());
        let mut highest = SessionId(0);
        // The open sessions with the earliest time at which each may expire.
        let mut deadlines: BTreeMap<SessionId, ClusterTime> = BTreeMap::new();
        for (at, command) in script {
            let due: Vec<SessionId> = store.sessions_due(at.time).collect();
            prop_assert!(due.iter().all(|id| deadlines[id] <= at.time));
            let before = all(&store);
            let reply = store.apply(at, command.clone());
            let used = match (&reply, command.tag, &command.op) {
                (Reply::Session { session, .. }, ..) => Some(*session),
                (Reply::Closed { .. }, None, Op::CloseSession { session }) => {
                    deadlines.remove(session);
                    None
                }
                (Reply::Rejected(_), ..) => None,
                (_, Some(tag), _) => Some(tag.session),
                _ => None,
            };
            if let Some(id) = used {
                let known = deadlines.contains_key(&id);
                prop_assert!(known || id > highest, "{id} was used before");
                highest = highest.max(id);
                let ttl_us = store.session(id).unwrap().ttl_ms * 1_000;
                deadlines.insert(id, ClusterTime(at.time.0 + ttl_us));
            }
            if let Some(tag) = command.tag && !deadlines.contains_key(&tag.session) {
                prop_assert!(is_rejected(&reply));
                prop_assert_eq!(all(&store), before);
            }
            deadlines.retain(|id, until| *until > at.time || store.session(*id).is_some());
            for id in deadlines.keys() {
                prop_assert!(store.session(*id).is_some(), "{id} ended too early");
            }
            prop_assert_eq!(store.sessions_len(), deadlines.len());
        }
    }

    #[test]
    fn k7_a_restored_store_equals_the_original_store(
        script in script(),
        at in any::<prop::sample::Index>(),
    ) {
        let (past, future) = script.split_at(at.index(script.len()));
        let (mut store, _) = run(past);
        let image = store.image();
        let mut restored = crate::restore_keys(image_through_text(&image)).unwrap();
        prop_assert_eq!(restored.digest(), store.digest());
        for (at, command) in future {
            let reply = store.apply(*at, command.clone());
            prop_assert_eq!(restored.apply(*at, command.clone()), reply);
            prop_assert_eq!(restored.digest(), store.digest());
            let due = |store: &Store| store.sessions_due(at.time).collect::<Vec<_>>();
            prop_assert_eq!(due(&restored), due(&store));
        }
        prop_assert_eq!(all(&restored), all(&store));
        prop_assert_eq!(restored.session_deadline(), store.session_deadline());
        let again = crate::restore_keys(image.clone()).unwrap();
        prop_assert_eq!(again.digest(), image.digest());
        prop_assert_eq!(all(&again), all(&run(past).0));
    }

    #[test]
    fn k8_the_revision_counts_the_changes(script in script()) {
        let mut store = Store::new(limits());
        for (at, command) in script {
            let before = all(&store);
            let revision = store.revision();
            store.apply(at, command);
            let after = all(&store);
            let next = if after == before { revision } else { revision.next() };
            prop_assert_eq!(store.revision(), next);
            for (key, item) in after.iter().filter(|(key, item)| before.get(*key) != Some(*item)) {
                let old = before.get(key);
                prop_assert_eq!(item.mod_revision, next);
                prop_assert_eq!(item.version, old.map_or(0, |old| old.version) + 1);
                let created = old.map_or(next, |old| old.create_revision);
                prop_assert_eq!(item.create_revision, created);
            }
        }
    }

    #[test]
    fn x7_the_memory_for_sessions_is_limited_and_errors_name_the_limit(script in script()) {
        let limits = limits();
        let mut store = Store::new(limits.clone());
        let mut reference = ReferenceStore::new(limits.clone());
        for (at, command) in script {
            let before = store.digest();
            let oversized = limits.check(&command.op);
            reference.apply(at, &command);
            let reply = store.apply(at, command);
            prop_assert!(store.sessions_len() as u64 <= limits.sessions_max);
            prop_assert!(reference.answer_bytes() <= limits.answer_bytes_max);
            prop_assert_eq!(store.answers_len(), reference.answers_len());
            if let Err(rejection) = oversized {
                prop_assert_eq!(reply, Reply::Rejected(rejection));
                prop_assert_eq!(store.digest(), before);
            }
        }
    }

    #[test]
    fn k7_a_damaged_image_is_refused(
        script in script(),
        place in any::<prop::sample::Index>(),
        digit in b'0'..=b'9',
    ) {
        let (store, _) = run(&script);
        let mut text = serde_json::to_vec(&store.image()).unwrap();
        let digits: Vec<usize> = (0..text.len()).filter(|i| text[*i].is_ascii_digit()).collect();
        let place = digits[place.index(digits.len())];
        prop_assume!(text[place] != digit);
        text[place] = digit;
        if let Ok(image) = serde_json::from_slice::<Image>(&text) {
            let refused = matches!(
                crate::restore_keys(image),
                Err(RestoreError::Damaged { .. } | RestoreError::Inconsistent { .. })
            );
            prop_assert!(refused);
        }
    }
}

#[test]
fn x11_a_resubmitted_command_applies_once_and_not_if_it_was_committed() {
    let at = |term, index| Applied { id: LogId::new(term, index), time: ClusterTime(0) };
    let put = |tag| Command { tag, op: Op::Set { key: "k".into(), value: "v".into() } };
    let again = |term, index| put(Some(Tag::of_rolled_back(LogId::new(term, index))));
    let mut store = Store::new(limits());
    store.apply(at(1, 4), put(None));
    store.apply(at(3, 6), put(None));
    // 1-4 is in the log. 1-5 and 2-5 were rolled back. 4-12 may still be committed.
    assert_eq!(store.apply(at(3, 7), again(1, 4)), Reply::Rejected(Rejection::AlreadyApplied));
    assert!(matches!(store.apply(at(3, 8), again(1, 5)), Reply::Set { version: 3, .. }));
    assert_eq!(store.apply(at(3, 9), again(1, 5)), Reply::Rejected(Rejection::AlreadyApplied));
    assert_eq!(store.apply(at(3, 10), again(4, 12)), Reply::Rejected(Rejection::BadTag));
    // The same is true after a restore from an image.
    let mut store = crate::restore_keys(image_through_text(&store.image())).unwrap();
    assert_eq!(store.apply(at(5, 11), again(1, 5)), Reply::Rejected(Rejection::AlreadyApplied));
    assert!(matches!(store.apply(at(5, 12), again(2, 5)), Reply::Set { version: 4, .. }));
    assert_eq!(store.revision(), Revision(4));
}
