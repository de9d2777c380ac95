//! [`Observed`]: what this process has seen of the objects and since when, and the watches that keep it current.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kube::core::WatchEvent;
use quorate_core::internal::Backoff;
use quorate_core::{BootClock, Clock as _, Instant, Unanswered};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::api::{Api, Object, failure, unanswered};
use crate::objects::{TOKEN, VERSION, number, ttl};

/// The objects of one kind.
#[derive(Debug, Default)]
pub(crate) struct Observed(watch::Sender<Objects>);

#[derive(Debug, Default)]
struct Objects {
    by_name: BTreeMap<String, Sighting>,
    /// How often each object was removed in this generation, so that a holder that came and went leaves a trace.
    removals: BTreeMap<String, u64>,
    /// Increases when `removals` is full and starts over, which counts as a change of every object.
    generation: u64,
    /// Why the watch is not working.
    problem: Option<Unanswered>,
}

impl Objects {
    /// Returns whether the object was known.
    fn remove(&mut self, name: &str) -> bool {
        let Some((name, _)) = self.by_name.remove_entry(name) else { return false };
        if self.removals.len() >= REMOVALS_MAX {
            self.removals.clear();
            self.generation += 1;
        }
        *self.removals.entry(name).or_default() += 1;
        true
    }
}

#[derive(Debug)]
struct Sighting {
    resource_version: Option<String>,
    /// The token of a lock, or the version of a record.
    number: u64,
    /// One TTL after this process first saw this version. No clock of another machine counts.
    expires: Option<Instant>,
    /// Whether this process has also seen another version.
    has_changed: bool,
}

/// An object that can be observed.
pub(crate) trait Observable: Object {
    /// Its number, and how long that is valid without a change.
    fn summary(&self) -> (u64, Option<Duration>);
}

impl Observable for Lease {
    fn summary(&self) -> (u64, Option<Duration>) {
        (number(self, TOKEN), Some(ttl(self)))
    }
}

impl Observable for ConfigMap {
    fn summary(&self) -> (u64, Option<Duration>) {
        (number(self, VERSION), None)
    }
}

impl Observed {
    /// Notes a version of an object, and returns when it expires. A stale version only postpones the expiry.
    pub(crate) fn saw(&self, object: &impl Observable) -> Option<Instant> {
        let (number, ttl) = object.summary();
        let resource_version = object.resource_version();
        let mut expires = ttl.map(|ttl| BootClock.now() + ttl);
        self.0.send_if_modified(|objects| match objects.by_name.get(&object.name_any()) {
            Some(known) if known.resource_version == resource_version => {
                expires = known.expires;
                false
            }
            known => {
                let has_changed = known.is_some();
                let sighting = Sighting { resource_version, number, expires, has_changed };
                objects.by_name.insert(object.name_any(), sighting);
                true
            }
        });
        expires
    }

    /// Whether this process saw the object change, and so knows the age of its version.
    pub(crate) fn has_seen_change(&self, name: &str) -> bool {
        self.0.borrow().by_name.get(name).is_some_and(|seen| seen.has_changed)
    }

    pub(crate) fn saw_none(&self, name: &str) {
        self.0.send_if_modified(|objects| objects.remove(name));
    }

    /// Returns after the next change. Changes count from this call on, even before the future is polled.
    pub(crate) fn next_change(&self) -> impl Future<Output = ()> + use<> {
        let mut changes = self.0.subscribe();
        async move {
            let _ = changes.changed().await;
        }
    }

    /// A hash of the past and present records or holders below the encoded `prefix`, and when the next of them expires.
    pub(crate) fn state_of(&self, prefix: &str) -> Result<(u64, Option<Instant>), Unanswered> {
        let objects = self.0.borrow();
        let now = BootClock.now();
        if let Some(problem) = &objects.problem {
            return Err(problem.clone());
        }
        let mut hash = DefaultHasher::new();
        objects.generation.hash(&mut hash);
        for removal in below(&objects.removals, prefix) {
            removal.hash(&mut hash);
        }
        let mut first = None;
        for (name, seen) in below(&objects.by_name, prefix) {
            let expires = seen.expires.filter(|at| *at > now);
            (name, seen.number, expires.is_some()).hash(&mut hash);
            first = first.into_iter().chain(expires).min();
        }
        Ok((hash.finish(), first))
    }

    /// Lists and watches the objects until the future is dropped.
    pub(crate) async fn follow<K: Observable>(&self, api: &Api) {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            // A connection can die silently, so the watch also has a deadline on this side.
            match timeout(WATCH_FOR + PAUSE_MAX, self.list_and_watch::<K>(api)).await {
                Ok(Err(error)) => {
                    tracing::debug!(%error, "a watch has failed; retrying");
                    self.0.send_modify(|objects| objects.problem = Some(error));
                }
                Ok(Ok(())) | Err(_) => backoff.reset(),
            }
            sleep(backoff.pause()).await;
        }
    }

    /// Returns when the watch has ended or its version has expired (410). Both call for a new list.
    async fn list_and_watch<K: Observable>(&self, api: &Api) -> Result<(), Unanswered> {
        let list = api.list::<K>().await?;
        for object in &list.items {
            self.saw(object);
        }
        let version = list.metadata.resource_version.clone().unwrap_or_default();
        let mut events = pin!(api.watch::<K>(&version, WATCH_FOR).await?);
        let names: BTreeSet<_> = list.into_iter().map(|object| object.name_any()).collect();
        self.0.send_modify(|objects| {
            let gone = objects.by_name.keys().filter(|name| !names.contains(*name));
            for name in Vec::from_iter(gone.cloned()) {
                objects.remove(&name);
            }
            objects.problem = None;
        });
        while let Some(event) = events.next().await {
            match event.map_err(|error| unanswered(&error))? {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    self.saw(&object);
                }
                WatchEvent::Deleted(object) => self.saw_none(&object.name_any()),
                WatchEvent::Bookmark(_) => {}
                WatchEvent::Error(status) if status.code == 410 => break,
                WatchEvent::Error(status) => return Err(failure(&status)),
            }
        }
        Ok(())
    }
}

fn below<'a, T>(
    by_name: &'a BTreeMap<String, T>,
    prefix: &'a str,
) -> impl Iterator<Item = (&'a String, &'a T)> {
    by_name.range(prefix.to_owned()..).take_while(move |(name, _)| name.starts_with(prefix))
}

const REMOVALS_MAX: usize = 4_096;
const WATCH_FOR: Duration = Duration::from_secs(120);
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(4);

#[cfg(test)]
mod tests {
    use quorate_core::FencingToken;

    use super::*;
    use crate::objects::{blank, grant};

    fn come_and_go(observed: &Observed, name: &str) {
        let mut lease: Lease = blank(name);
        grant(&mut lease, "owner", FencingToken(1), Duration::from_secs(60));
        observed.saw(&lease);
        observed.saw_none(name);
    }

    #[test]
    fn a_holder_that_came_and_went_changes_only_its_own_prefix_until_the_table_is_full() {
        let observed = Observed::default();
        let state = || observed.state_of("job").unwrap().0;
        let mut states = BTreeSet::from([state()]);
        come_and_go(&observed, "other");
        assert!(!states.insert(state()));
        for _ in 0..2 {
            come_and_go(&observed, "job");
            assert!(states.insert(state()));
        }
        for number in 0..REMOVALS_MAX {
            come_and_go(&observed, &number.to_string());
        }
        assert!(states.insert(state()));
        assert!(observed.0.borrow().removals.len() < REMOVALS_MAX);
    }
}
