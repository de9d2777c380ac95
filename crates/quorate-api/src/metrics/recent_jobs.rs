//! [`RecentJobs`]: one listing of the jobs, for all scrapes and dashboards of a node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate::internal::jobs_here;
use quorate::jobs::JobStatus;
use quorate::parts::ReadLevel;
use quorate::{Error, Node};
use quorate_core::{BootClock, Clock as _, Instant};
use tokio::sync::Mutex;

/// The jobs in the node's own state, so it needs no leader. The more jobs there are, the longer a listing is reused. That
/// bounds the share of CPU time that it takes, whatever the number of callers.
#[derive(Debug, Default)]
pub(crate) struct RecentJobs(Mutex<Option<Listing>>);

#[derive(Debug)]
struct Listing {
    /// A task owns them, so that their memory is free once nobody asks.
    jobs: Weak<Vec<JobStatus>>,
    until: Instant,
}

impl RecentJobs {
    /// All jobs, by name.
    pub(crate) async fn list(&self, node: &Node) -> Result<Arc<Vec<JobStatus>>, Error> {
        let mut latest = self.0.lock().await;
        let current = latest.as_ref().filter(|listing| BootClock.now() < listing.until);
        if let Some(jobs) = current.and_then(|listing| listing.jobs.upgrade()) {
            return Ok(jobs);
        }
        let jobs = Arc::new(jobs_here(node, ReadLevel::Local, WAIT).await?);
        let count = u32::try_from(jobs.len()).unwrap_or(u32::MAX);
        let lifetime = (LIFETIME_PER_JOB * count).min(LIFETIME_MAX);
        *latest = Some(Listing { jobs: Arc::downgrade(&jobs), until: BootClock.now() + lifetime });
        let kept = Arc::clone(&jobs);
        tokio::spawn(async move {
            tokio::time::sleep(lifetime).await;
            drop(kept);
        });
        Ok(jobs)
    }

    /// Makes the next listing a new one.
    pub(crate) async fn forget(&self) {
        *self.0.lock().await = None;
    }
}

const WAIT: Duration = Duration::from_secs(1);

/// Listing a job with a full history takes 1 or 2 % of this.
const LIFETIME_PER_JOB: Duration = Duration::from_millis(1);
const LIFETIME_MAX: Duration = Duration::from_secs(15);
