//! [`Shards`]: which pod serves each shard.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::status::ClusterId;

use super::pods::PodId;

pub(crate) const SHARDS: usize = 6;

/// One call of a shard's work.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stay {
    pub(crate) cluster: ClusterId,
    pub(crate) shard: usize,
    pub(crate) token: u64,
}

#[derive(Default)]
pub(crate) struct Shards {
    newest: BTreeMap<(ClusterId, usize), Holder>,
    moved_at: Duration,
}

struct Holder {
    token: u64,
    /// `None` once its work has ended.
    pod: Option<PodId>,
}

impl Shards {
    pub(crate) fn begin(&mut self, stay: Stay, pod: PodId, now: Duration) {
        if !self.is_replaced(stay) {
            let holder = Holder { token: stay.token, pod: Some(pod) };
            self.newest.insert((stay.cluster, stay.shard), holder);
            self.moved_at = now;
        }
    }

    pub(crate) fn end(&mut self, stay: Stay) {
        let holder = self.newest.get_mut(&(stay.cluster, stay.shard));
        if let Some(holder) = holder.filter(|holder| holder.token == stay.token) {
            holder.pod = None;
        }
    }

    pub(crate) fn is_replaced(&self, stay: Stay) -> bool {
        self.newest.get(&(stay.cluster, stay.shard)).is_some_and(|newest| newest.token > stay.token)
    }

    pub(crate) fn has_any(&self, cluster: ClusterId, pod: PodId) -> bool {
        self.newest.range((cluster, 0)..(cluster, SHARDS)).any(|(_, it)| it.pod == Some(pod))
    }

    pub(crate) fn served(&self, cluster: ClusterId) -> BTreeSet<usize> {
        let holders = self.newest.range((cluster, 0)..(cluster, SHARDS));
        holders.filter(|(_, it)| it.pod.is_some()).map(|((_, shard), _)| *shard).collect()
    }

    /// Whether each of `pods` serves its share.
    pub(crate) fn are_balanced(&self, cluster: ClusterId, pods: &[PodId]) -> bool {
        let holders = self.newest.range((cluster, 0)..(cluster, SHARDS));
        let load = |pod: &PodId| holders.clone().filter(|(_, it)| it.pod == Some(*pod)).count();
        let loads = pods.iter().map(load);
        loads.clone().sum::<usize>() == SHARDS
            && loads.clone().max().zip(loads.min()).is_some_and(|(max, min)| max - min <= 1)
    }

    pub(crate) const fn moved_at(&self) -> Duration {
        self.moved_at
    }
}
