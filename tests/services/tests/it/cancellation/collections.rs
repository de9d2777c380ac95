//! The rows for collections, streams and mirrors.
#![allow(clippy::unwrap_used, reason = "a failed trial reports its row and its mishap")]

use quorate_dist_state::{Collection, ErrorKind, Event};
use tokio::time::{sleep, timeout};

use super::rows::{Row, SOON, TTL, call, key_of, rows};
use super::{Mishap, Trial};

pub(super) fn table() -> Vec<Row> {
    rows! { t:
        "Collection::get" => {
            let numbers = t.filled().await;
            assert_eq!(call!(t, numbers.get("")), Some(7));
        },
        "Collection::list" => {
            let numbers = t.filled().await;
            assert_eq!(call!(t, numbers.list()), [(String::new(), 7)].into());
        },
        "Collection::set" => {
            call!(t, t.numbers().set("", &1));
            t.took_effect(t.writes().await);
        },
        "Collection::create" => {
            let numbers = t.numbers();
            if !matches!(t.attempt(numbers.create("", &1)).await, Some(Ok(()))) {
                assert!(!matches!(t.mishap, Mishap::ResponseLost(_)), "a retry recognises its own key");
                let again = numbers.create("", &1).await;
                assert!(again.err().is_none_or(|error| error.kind() == ErrorKind::AlreadyExists));
            }
            assert_eq!(t.writes().await, 1);
        },
        "Collection::delete" => {
            let numbers = t.filled().await;
            let existed = call!(t, numbers.delete(""));
            assert!(t.writes().await == 0 && (existed || !matches!(t.mishap, Mishap::ResponseLost(_))));
        },
        "Collection::update" => {
            let numbers = t.filled().await;
            t.took_effect(call!(t, numbers.update("", |number| *number += 1)) - 7);
        },
        "Collection::update_or_default" => {
            t.took_effect(call!(t, t.numbers().update_or_default("", |number| *number += 1)));
        },
        "Collection::try_update" => {
            let numbers = t.filled().await;
            let take = |left: &mut u64| left.checked_sub(7).map(|rest| *left = rest).ok_or("sold out");
            let _ = call!(t, numbers.try_update("", take));
            assert_eq!(t.writes().await, 2);
        },
        "Collection::ttl" => {
            t.node.state().set_with_ttl(t.key(), "7", TTL).await.unwrap();
            assert!(call!(t, t.numbers().ttl("")) > Some(TTL / 2));
        },
        "State::ttl" => {
            t.node.state().set_with_ttl(t.key(), "7", TTL).await.unwrap();
            assert!(call!(t, t.state.ttl(t.key())) > Some(TTL / 2));
        },
        "State::set_with_ttl" => {
            call!(t, t.state.with_retries().set_with_ttl(t.key(), "7", TTL));
            t.took_effect(t.writes().await);
        },
        "Collection::register" => {
            t.attempt(timeout(SOON, t.numbers().register("", &1))).await;
            sleep(SOON * 8).await;
            assert_eq!(t.writes().await, 0, "a dropped registration is withdrawn");
        },
        "Changes::next" => {
            let mut changes = t.state.changes(t.key(), t.node.state().seen());
            for key in t.write_soon() {
                let change = match t.attempt(changes.next()).await {
                    Some(change) => change,
                    None => changes.next().await,
                };
                assert_eq!(key_of(change), key);
            }
        },
        "Events::next" => {
            let mut events = t.numbers().watch();
            let first = match t.attempt(events.next()).await {
                Some(Some(Ok(event))) => event,
                _ => events.next().await.unwrap().unwrap(),
            };
            assert_eq!(first, Event::Reset([].into()));
            t.write_soon();
            for number in 0..4 {
                assert_eq!(events.next().await.unwrap().unwrap(), Event::Set(format!("/{number}"), 0));
            }
        },
        "Mirror::get" => {
            let mirror = t.filled().await.mirror();
            assert_eq!(call!(t, mirror.get("")), Some(7));
        },
        "Mirror::list" => {
            let mirror = t.filled().await.mirror();
            assert_eq!(call!(t, mirror.list()).len(), 1);
        },
        "Mirror::changed" => {
            let mut mirror = t.numbers().mirror();
            mirror.changed().await.unwrap();
            t.write_soon();
            call!(t, mirror.changed());
            assert!(!mirror.list().await.unwrap().is_empty());
        },
    }
}

impl Trial {
    /// The key `""` of this collection is the key of the trial.
    pub(super) fn numbers(&self) -> Collection<u64> {
        self.state.collection(&self.key())
    }

    pub(super) async fn filled(&self) -> Collection<u64> {
        self.node.state().set(self.key(), "7").await.unwrap();
        self.numbers()
    }

    /// A dropped call may take effect beside its repetition. One whose response was lost takes effect exactly once.
    pub(super) fn took_effect(&self, times: u64) {
        let is_dropped = !matches!(self.mishap, Mishap::ResponseLost(_));
        assert!(times == 1 || times == 2 && is_dropped, "{times} times");
    }
}
