//! The conformance suite finds each defect that is planted in a lock service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{FencingToken, LockService, StoreFuture, Unanswered};
use quorate_lock::{check_lock_service, check_lock_service_pair};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use crate::clocks::in_simulated_time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    None,
    LockReadsThenWrites,
    TakeoverReadsThenWrites,
    CreateReadsThenWrites,
    SwapReadsThenWrites,
    DeleteIgnoresTheVersion,
    VersionsStartOver,
    ExtendDoesNothing,
    ExtendLastsForever,
    OneTtlForAllLocks,
    RefusesNul,
    EndsNamesAtNul,
    DropsNul,
    TokensPerLock,
    TokensPerConnection,
    TokenReadsThenWrites,
    SameOwnerReplacesTheTtl,
    ExtendAddsItsTtl,
    TokensStartOver,
    ChangedWatchesOneName,
    ChangedIgnoresItsWait,
    ExtendUsesTenSeconds,
    HolderShowsExpired,
    TtlIsRoundedDown,
    ValuesAreCut,
    ChangedKeepsItsNumber,
    ChangedHashesTheHolders,
    ChangedNeverWaits,
    NamesIgnoreCase,
    /// Only a job has such an owner.
    OwnersAreCut,
    /// Only a job watches a name with a NUL.
    ChangedMissesNul,
    // The trait allows the remaining ones.
    TtlIsRoundedUp,
    ChangedPolls,
    Slow,
}

#[derive(Default)]
struct Store {
    locks: BTreeMap<String, Held>,
    records: BTreeMap<String, (Vec<u8>, u64)>,
    /// The last token of each sequence. A correct store has only one.
    tokens: BTreeMap<String, u64>,
    /// The names that have changed, in order.
    changes: Vec<String>,
    has_changed: Arc<Notify>,
}

impl Store {
    fn note_change(&mut self, name: &str) {
        self.changes.push(name.to_owned());
        self.has_changed.notify_waiters();
    }
}

#[derive(Clone)]
struct Held {
    owner: String,
    token: FencingToken,
    ttl: Duration,
    until: Instant,
}

struct Connection {
    id: u64,
    defect: Defect,
    store: Arc<Mutex<Store>>,
    /// If set, the connection runs one write at a time, as a database connection does.
    turn: Option<tokio::sync::Mutex<()>>,
}

impl Connection {
    /// Begins a call: carries `name` to the store, and returns what arrives there.
    async fn send(&self, name: &str) -> Result<String, Unanswered> {
        if self.defect == Defect::Slow {
            sleep(Duration::from_millis(700)).await;
        }
        Ok(match (self.defect, name.split_once('\0')) {
            (Defect::RefusesNul, Some(_)) => {
                return Err(Unanswered::Refused("invalid text".to_owned()));
            }
            (Defect::EndsNamesAtNul, Some((start, _))) => start.to_owned(),
            (Defect::DropsNul, _) => name.replace('\0', ""),
            (Defect::NamesIgnoreCase, _) => name.to_lowercase(),
            _ => name.to_owned(),
        })
    }

    fn held(&self, name: &str) -> Option<Held> {
        self.store.lock().locks.get(name).filter(|held| held.until > Instant::now()).cloned()
    }

    async fn take_turn(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        Some(self.turn.as_ref()?.lock().await)
    }

    /// Lets other callers run in the middle of a call, if the connection has `defect`.
    async fn gap(&self, defect: Defect) {
        if self.defect == defect {
            yield_now().await;
        }
    }

    fn granted_ttl(&self, ttl: Duration) -> Duration {
        match self.defect {
            Defect::OneTtlForAllLocks => Duration::from_secs(2),
            Defect::TtlIsRoundedDown => Duration::from_secs(ttl.as_secs()),
            Defect::TtlIsRoundedUp => {
                Duration::from_secs(ttl.as_secs() + 1).max(Duration::from_secs(5))
            }
            _ => ttl,
        }
    }

    /// The number that `changed` returns for the current state below `prefix`.
    fn change_number(&self, prefix: &str) -> u64 {
        let is_watched = |name: &&String| match self.defect {
            Defect::ChangedWatchesOneName => *name == prefix,
            Defect::ChangedMissesNul => name.starts_with(prefix) && !name.contains('\0'),
            _ => name.starts_with(prefix),
        };
        let store = self.store.lock();
        if self.defect == Defect::ChangedHashesTheHolders {
            let holders = store.locks.iter().filter(|(name, _)| is_watched(name));
            return holders.map(|(_, held)| held.token.0).sum::<u64>() + 1;
        }
        store.changes.iter().filter(is_watched).count() as u64 + 1
    }

    async fn next_token(&self, name: &str) -> FencingToken {
        if self.defect == Defect::TokensStartOver {
            let highest = self.store.lock().locks.values().map(|held| held.token.0).max();
            return FencingToken(highest.unwrap_or(0) + 1);
        }
        let sequence = match self.defect {
            Defect::TokensPerLock => name.to_owned(),
            Defect::TokensPerConnection => self.id.to_string(),
            _ => String::new(),
        };
        let first = if self.defect == Defect::TokensPerConnection { 1_000 * self.id } else { 0 };
        let token = self.store.lock().tokens.get(&sequence).unwrap_or(&first) + 1;
        self.gap(Defect::TokenReadsThenWrites).await;
        self.store.lock().tokens.insert(sequence, token);
        FencingToken(token)
    }
}

impl LockService for Connection {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            let name = self.send(name).await?;
            let _turn = self.take_turn().await;
            let owner = match self.defect {
                Defect::OwnersAreCut => &owner[..owner.len().min(1)],
                _ => owner,
            };
            if let Some(held) = self.held(&name) {
                if self.defect == Defect::SameOwnerReplacesTheTtl && held.owner == owner {
                    self.store.lock().locks.insert(name, Held { ttl, ..held.clone() });
                }
                return Ok((held.owner == owner).then_some(held.token));
            }
            let has_expired = self.store.lock().locks.contains_key(&name);
            self.gap(if has_expired {
                Defect::TakeoverReadsThenWrites
            } else {
                Defect::LockReadsThenWrites
            })
            .await;
            let token = self.next_token(&name).await;
            let ttl = self.granted_ttl(ttl);
            let mut store = self.store.lock();
            store.note_change(&name);
            store.locks.insert(
                name,
                Held { owner: owner.to_owned(), token, ttl, until: Instant::now() + ttl },
            );
            Ok(Some(token))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, token: FencingToken) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let name = self.send(name).await?;
            let Some(held) = self.held(&name).filter(|held| held.token == token) else {
                return Ok(false);
            };
            let until = match self.defect {
                Defect::ExtendDoesNothing => held.until,
                Defect::ExtendLastsForever => Instant::now() + 1_000 * held.ttl,
                Defect::ExtendAddsItsTtl => held.until + held.ttl,
                Defect::ExtendUsesTenSeconds => Instant::now() + Duration::from_secs(10),
                _ => Instant::now() + held.ttl,
            };
            self.store.lock().locks.insert(name, Held { until, ..held });
            Ok(true)
        })
    }

    fn release<'a>(&'a self, name: &'a str, token: FencingToken) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let name = self.send(name).await?;
            let mut store = self.store.lock();
            store.locks.retain(|other, held| (other, held.token) != (&name, token));
            store.note_change(&name);
            Ok(())
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            let name = self.send(name).await?;
            let held = match self.defect {
                Defect::HolderShowsExpired => self.store.lock().locks.get(&name).cloned(),
                _ => self.held(&name),
            };
            Ok(held.map(|held| (held.owner, held.token)))
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move {
            let key = self.send(key).await?;
            Ok(self.store.lock().records.get(&key).cloned())
        })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        mut value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let key = self.send(key).await?;
            let _turn = self.take_turn().await;
            if self.store.lock().records.get(&key).map_or(0, |(_, version)| *version) != version {
                return Ok(false);
            }
            self.gap(if version == 0 {
                Defect::CreateReadsThenWrites
            } else {
                Defect::SwapReadsThenWrites
            })
            .await;
            if self.defect == Defect::ValuesAreCut {
                value.truncate(65_535);
            }
            let mut store = self.store.lock();
            store.note_change(&key);
            let version = match self.defect {
                Defect::VersionsStartOver => version + 1,
                _ => store.changes.len() as u64,
            };
            store.records.insert(key, (value, version));
            Ok(true)
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let key = self.send(key).await?;
            let mut store = self.store.lock();
            let is_deleted = store.records.get(&key).is_some_and(|(_, found)| {
                *found == version || self.defect == Defect::DeleteIgnoresTheVersion
            });
            if is_deleted {
                store.records.remove(&key);
                store.note_change(&key);
            }
            Ok(is_deleted)
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(async move {
            let prefix = self.send(prefix).await?;
            let has_changed = Arc::clone(&self.store.lock().has_changed);
            let change = async {
                while self.change_number(&prefix) == seen {
                    has_changed.notified().await;
                }
            };
            let pause = sleep(wait.min(Duration::from_millis(100)));
            match self.defect {
                Defect::ChangedPolls => {
                    pause.await;
                    return Ok(seen + 1);
                }
                Defect::ChangedKeepsItsNumber => {
                    pause.await;
                    return Ok(1);
                }
                Defect::ChangedNeverWaits => yield_now().await,
                Defect::ChangedIgnoresItsWait => change.await,
                _ => timeout(wait, change).await.unwrap_or_default(),
            }
            Ok(self.change_number(&prefix))
        })
    }
}

/// Runs the suite over two connections that each serialize their writes, or over one that does not.
async fn check(defect: Defect, is_pair: bool) -> Result<(), String> {
    let store = Arc::default();
    let connect = |id| Connection {
        id,
        defect,
        store: Arc::clone(&store),
        turn: is_pair.then(Default::default),
    };
    match is_pair {
        true => check_lock_service_pair(&connect(0), &connect(1), "suite").await,
        false => check_lock_service(&connect(0), "suite").await,
    }
}

#[test]
#[ignore = "slow"]
fn the_suite_names_each_planted_defect() {
    in_simulated_time(async {
        let mut checks = Vec::new();
        for (defect, rule) in [
            (Defect::None, None),
            (Defect::LockReadsThenWrites, Some("got the same lock")),
            (Defect::TakeoverReadsThenWrites, Some("got the same lock")),
            (Defect::DeleteIgnoresTheVersion, Some("a wrong version deleted a key")),
            (Defect::VersionsStartOver, Some("repeated a version")),
            (Defect::CreateReadsThenWrites, Some("replaced the same version")),
            (Defect::SwapReadsThenWrites, Some("replaced the same version")),
            (Defect::ExtendDoesNothing, Some("expired before 0.8")),
            (Defect::ExtendLastsForever, Some("expires soon after its ttl")),
            (Defect::OneTtlForAllLocks, Some("a lock with a long ttl")),
            (Defect::RefusesNul, Some("may contain NUL")),
            (Defect::EndsNamesAtNul, Some("after a NUL")),
            (Defect::DropsNul, Some("after a NUL")),
            (Defect::TokensPerLock, Some("across all locks")),
            (Defect::TokensPerConnection, Some("across all locks")),
            (Defect::TokenReadsThenWrites, Some("different tokens")),
            (Defect::SameOwnerReplacesTheTtl, Some("a lock with a long ttl")),
            (Defect::ExtendAddsItsTtl, Some("expires soon after its ttl")),
            (Defect::TokensStartOver, Some("tickets rise")),
            (Defect::ChangedWatchesOneName, Some("a new holder is a change")),
            (Defect::ChangedIgnoresItsWait, Some("returns after its `wait`")),
            (Defect::ExtendUsesTenSeconds, Some("a lock with a long ttl")),
            (Defect::HolderShowsExpired, Some("an expired lock has no holder")),
            (Defect::TtlIsRoundedDown, Some("expired before 0.8")),
            (Defect::ValuesAreCut, Some("1,000,000 bytes")),
            (Defect::ChangedKeepsItsNumber, Some("a new holder is a change")),
            (Defect::ChangedHashesTheHolders, Some("a holder that came and went")),
            (Defect::ChangedNeverWaits, Some("waits while nothing changes")),
            (Defect::NamesIgnoreCase, Some("are different names")),
            (Defect::OwnersAreCut, Some("on two nodes at once")),
            (Defect::ChangedMissesNul, Some("a job obeys `pause`")),
            (Defect::TtlIsRoundedUp, None),
            (Defect::ChangedPolls, None),
            (Defect::Slow, None),
        ] {
            // A single connection has a single sequence of tokens.
            for is_pair in [true, false]
                .into_iter()
                .filter(|is_pair| *is_pair || defect != Defect::TokensPerConnection)
            {
                checks.push((defect, rule, tokio::spawn(check(defect, is_pair))));
            }
        }
        let mut wrong = Vec::new();
        for (defect, rule, check) in checks {
            let found = check.await.expect("the suite does not panic").err();
            let is_right = match (&found, rule) {
                (Some(found), Some(rule)) => found.contains(rule),
                (found, rule) => found.is_none() && rule.is_none(),
            };
            if !is_right {
                wrong.push((defect, found));
            }
        }
        assert_eq!(wrong, []);
    });
}
