//! [`Tenants`]: when the key of each tenant is known to exist, and what has become of its job.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::status::ClusterId;

use super::shards::Shards;

/// Tenants are numbered like shards.
pub(crate) const TENANTS: usize = 3;

#[derive(Default)]
pub(crate) struct Tenants {
    /// The pod that serves each tenant.
    pub(crate) holders: Shards,
    keys: BTreeMap<(ClusterId, usize), Key>,
    census: Option<Census>,
}

#[derive(Default)]
struct Key {
    /// When its creation was acknowledged, if no delete has begun since.
    created_at: Option<Duration>,
    /// These may take effect at any time.
    unacknowledged_deletes: usize,
}

/// What the console has read.
pub(crate) struct Census {
    pub(crate) cluster: ClusterId,
    pub(crate) began: Duration,
    pub(crate) keys: BTreeSet<usize>,
    pub(crate) jobs: BTreeSet<usize>,
    pub(crate) records: BTreeSet<usize>,
}

impl Tenants {
    pub(crate) fn created(&mut self, cluster: ClusterId, tenant: usize, now: Duration) {
        self.key(cluster, tenant).created_at.get_or_insert(now);
    }

    pub(crate) fn begin_delete(&mut self, cluster: ClusterId, tenant: usize) {
        let key = self.key(cluster, tenant);
        key.created_at = None;
        key.unacknowledged_deletes += 1;
    }

    pub(crate) fn deleted(&mut self, cluster: ClusterId, tenant: usize) {
        self.key(cluster, tenant).unacknowledged_deletes -= 1;
    }

    /// Whether the key has certainly existed from before `time` until now.
    pub(crate) fn has_existed_since(
        &self,
        cluster: ClusterId,
        tenant: usize,
        time: Duration,
    ) -> bool {
        self.keys.get(&(cluster, tenant)).is_some_and(|key| {
            key.unacknowledged_deletes == 0 && key.created_at.is_some_and(|at| at < time)
        })
    }

    pub(crate) fn counted(&mut self, census: Census) {
        self.census = Some(census);
    }

    /// Whether exactly the tenants with a key are served, listed and recorded, by a census that began after `since`.
    pub(crate) fn match_their_keys(&self, cluster: ClusterId, since: Duration) -> bool {
        self.census.as_ref().is_some_and(|census| {
            let served = self.holders.served(cluster);
            let found = [&census.jobs, &census.records, &served];
            census.cluster == cluster && census.began > since && found == [&census.keys; 3]
        })
    }

    fn key(&mut self, cluster: ClusterId, tenant: usize) -> &mut Key {
        self.keys.entry((cluster, tenant)).or_default()
    }
}
