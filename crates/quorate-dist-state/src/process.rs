//! [`Process`]: what all handles of one node or connection share, whatever wraps their link.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::NodeId;
use quorate_core::internal::process_name;
use quorate_kv::Revision;
use quorate_lock::internal::ProcessJobs;
use tokio::runtime::Handle;

use crate::keys::registered_keys::RegisteredKeys;
use crate::lifecycle::shutdown_steps::ShutdownSteps;
use crate::lifecycle::{Lifecycle, LifecycleHooks};
use crate::pools::Pools;
use crate::runner::jobs_for::prefixes::JobPrefixes;

/// One instance of a service, as the shared state knows it. It also identifies the handles that a lock's scope fences.
#[derive(Debug)]
pub struct Process {
    runtime: Handle,
    /// The ID of its node, or else its host and process ID.
    name: Arc<str>,
    lifecycle: Lifecycle,
    profile: LinkProfile,
    jobs: ProcessJobs,
    job_prefixes: JobPrefixes,
    registered_keys: Arc<RegisteredKeys>,
    /// The highest revision in any response.
    seen: AtomicU64,
    pools: Pools,
}

/// What quorate knows about one of its own links. The default is safe for any link.
#[derive(Debug, Default)]
pub struct LinkProfile {
    /// The node in this process, for the names of owners.
    pub node: Option<NodeId>,
    /// As [`LockService::election_max`](quorate_core::LockService::election_max).
    pub election_max: Duration,
    /// Whether the link never sends a command again after a lost response.
    pub sends_once: bool,
    /// Whether the link's waits for locks end with the shutdown. Otherwise the handle drops them.
    pub ends_lock_waits: bool,
    /// For a store in which a session gets slower with each write.
    pub session_writes_max: Option<u64>,
}

impl Process {
    /// Its tasks run on the current tokio runtime.
    pub fn new(
        steps: ShutdownSteps,
        hooks: Arc<dyn LifecycleHooks>,
        profile: LinkProfile,
    ) -> Arc<Self> {
        let name = profile.node.as_ref().map(NodeId::to_string).or_else(process_name);
        Arc::new(Self {
            runtime: Handle::current(),
            name: name.as_deref().unwrap_or("client").into(),
            lifecycle: Lifecycle::new(steps, hooks),
            jobs: ProcessJobs::default(),
            job_prefixes: JobPrefixes::default(),
            registered_keys: Arc::default(),
            seen: AtomicU64::new(0),
            pools: Pools::new(profile.session_writes_max),
            profile,
        })
    }

    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    pub(crate) const fn name(&self) -> &Arc<str> {
        &self.name
    }

    pub(crate) const fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    pub(crate) const fn profile(&self) -> &LinkProfile {
        &self.profile
    }

    pub(crate) const fn node(&self) -> Option<&NodeId> {
        self.profile.node.as_ref()
    }

    pub(crate) const fn jobs(&self) -> &ProcessJobs {
        &self.jobs
    }

    pub(crate) const fn job_prefixes(&self) -> &JobPrefixes {
        &self.job_prefixes
    }

    pub(crate) const fn registered_keys(&self) -> &Arc<RegisteredKeys> {
        &self.registered_keys
    }

    pub(crate) const fn pools(&self) -> &Pools {
        &self.pools
    }

    pub(crate) fn seen(&self) -> Revision {
        Revision(self.seen.load(Ordering::Relaxed))
    }

    pub(crate) fn note_seen(&self, revision: Revision) {
        // Most reads find the same revision, and need not write to memory that all threads share.
        if revision > self.seen() {
            self.seen.fetch_max(revision.0, Ordering::Relaxed);
        }
    }
}
