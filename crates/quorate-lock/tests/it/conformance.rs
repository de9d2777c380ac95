//! The conformance suite finds each defect that is planted in a lock service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Asked, FencingToken, LockService, Unanswered};
use quorate_lock::{check_lock_service, check_lock_service_pair};
use tokio::task::yield_now;
use tokio::time::Instant;

use crate::clocks::in_simulated_time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    None,
    LockReadsThenWrites,
    TakeoverReadsThenWrites,
    CreateReadsThenWrites,
    SwapReadsThenWrites,
    ExtendDoesNothing,
    ExtendLastsForever,
    OneTtlForAllLocks,
    RefusesNul,
    EndsNamesAtNul,
    DropsNul,
    TokensPerLock,
    TokensPerConnection,
    TokenReadsThenWrites,
}

#[derive(Default)]
struct Store {
    locks: BTreeMap<String, Held>,
    records: BTreeMap<String, (Vec<u8>, u64)>,
    /// The last token of each sequence. A correct store has only one.
    tokens: BTreeMap<String, u64>,
    changes: u64,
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
    fn name(&self, name: &str) -> Result<String, Unanswered> {
        Ok(match (self.defect, name.split_once('\0')) {
            (Defect::RefusesNul, Some(_)) => {
                return Err(Unanswered::Refused("invalid text".to_owned()));
            }
            (Defect::EndsNamesAtNul, Some((start, _))) => start.to_owned(),
            (Defect::DropsNul, _) => name.replace('\0', ""),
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

    async fn next_token(&self, name: &str) -> FencingToken {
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
    ) -> Asked<'a, Option<FencingToken>> {
        Box::pin(async move {
            let name = self.name(name)?;
            let _turn = self.take_turn().await;
            if let Some(held) = self.held(&name) {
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
            let ttl =
                if self.defect == Defect::OneTtlForAllLocks { Duration::from_secs(2) } else { ttl };
            let mut store = self.store.lock();
            store.locks.insert(
                name,
                Held { owner: owner.to_owned(), token, ttl, until: Instant::now() + ttl },
            );
            store.changes += 1;
            Ok(Some(token))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, token: FencingToken) -> Asked<'a, bool> {
        Box::pin(async move {
            let name = self.name(name)?;
            let Some(held) = self.held(&name).filter(|held| held.token == token) else {
                return Ok(false);
            };
            let until = match self.defect {
                Defect::ExtendDoesNothing => held.until,
                Defect::ExtendLastsForever => Instant::now() + 1_000 * held.ttl,
                _ => Instant::now() + held.ttl,
            };
            self.store.lock().locks.insert(name, Held { until, ..held });
            Ok(true)
        })
    }

    fn release<'a>(&'a self, name: &'a str, token: FencingToken) -> Asked<'a, ()> {
        Box::pin(async move {
            let name = self.name(name)?;
            let mut store = self.store.lock();
            store.locks.retain(|other, held| (other, held.token) != (&name, token));
            store.changes += 1;
            Ok(())
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        Box::pin(
            async move { Ok(self.held(&self.name(name)?).map(|held| (held.owner, held.token))) },
        )
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move { Ok(self.store.lock().records.get(&self.name(key)?).cloned()) })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> Asked<'a, bool> {
        Box::pin(async move {
            let _turn = self.take_turn().await;
            if self.get(key).await?.map_or(0, |(_, version)| version) != version {
                return Ok(false);
            }
            self.gap(if version == 0 {
                Defect::CreateReadsThenWrites
            } else {
                Defect::SwapReadsThenWrites
            })
            .await;
            let mut store = self.store.lock();
            store.records.insert(self.name(key)?, (value, version + 1));
            store.changes += 1;
            Ok(true)
        })
    }

    fn changed<'a>(&'a self, _prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        Box::pin(async move {
            let end = Instant::now() + wait;
            while self.store.lock().changes == seen && Instant::now() < end {
                yield_now().await;
            }
            Ok(self.store.lock().changes)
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
fn the_suite_names_each_planted_defect() {
    in_simulated_time(async {
        let mut checks = Vec::new();
        for (defect, rule) in [
            (Defect::None, None),
            (Defect::LockReadsThenWrites, Some("got the same lock")),
            (Defect::TakeoverReadsThenWrites, Some("got the same lock")),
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
