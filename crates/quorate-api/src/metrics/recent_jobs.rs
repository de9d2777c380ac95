//! [`RecentJobs`]: one listing of the jobs, for all scrapes and dashboards of a node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, WeakShared};
use parking_lot::Mutex;
use quorate::internal::jobs_here;
use quorate::jobs::JobStatus;
use quorate::parts::ReadLevel;
use quorate::{Error, Node};

/// The jobs in the node's own state, so it needs no leader. The more jobs there are, the longer a listing is reused. That
/// bounds the share of CPU time that it takes, whatever the number of callers.
#[derive(Debug)]
pub(crate) struct RecentJobs<Job = JobStatus> {
    /// A task owns the listing, so that it ends even if its callers give up, and its memory is free once it is too old.
    latest: Mutex<Option<WeakShared<BoxFuture<'static, Listing<Job>>>>>,
}

type Listing<Job> = Result<Arc<Vec<Job>>, Error>;

impl<Job> Default for RecentJobs<Job> {
    fn default() -> Self {
        Self { latest: Mutex::new(None) }
    }
}

impl RecentJobs {
    /// All jobs, by name.
    pub(crate) async fn list(&self, node: &Node) -> Listing<JobStatus> {
        let node = node.clone();
        self.reuse_or(async move { jobs_here(&node, ReadLevel::Local, WAIT).await }).await
    }
}

impl<Job: Send + Sync + 'static> RecentJobs<Job> {
    /// Makes the next listing a new one.
    pub(crate) fn forget(&self) {
        *self.latest.lock() = None;
    }

    fn reuse_or(
        &self,
        list: impl Future<Output = Result<Vec<Job>, Error>> + Send + 'static,
    ) -> impl Future<Output = Listing<Job>> {
        let mut latest = self.latest.lock();
        if let Some(listing) = latest.as_ref().and_then(WeakShared::upgrade) {
            return listing;
        }
        let listing = list.map(|jobs| jobs.map(Arc::new)).boxed().shared();
        *latest = listing.downgrade();
        let kept = listing.clone();
        tokio::spawn(async move {
            if let Ok(jobs) = kept.clone().await
                && !jobs.is_empty()
            {
                let count = u32::try_from(jobs.len()).unwrap_or(u32::MAX);
                tokio::time::sleep((LIFETIME_PER_JOB * count).min(LIFETIME_MAX)).await;
            }
            drop(kept);
        });
        listing
    }
}

const WAIT: Duration = Duration::from_secs(1);

/// Listing a job with a full history takes 1 or 2 % of this.
const LIFETIME_PER_JOB: Duration = Duration::from_millis(1);
const LIFETIME_MAX: Duration = Duration::from_secs(15);

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use quorate::errors::Failure;
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// 5,000 times `job`, after ten seconds.
    async fn slow_listing(job: u8) -> Result<Vec<u8>, Error> {
        sleep(10 * SECOND).await;
        Ok(vec![job; 5_000])
    }

    #[tokio::test(start_paused = true)]
    async fn a_listing_outlives_its_caller_and_is_reused_until_it_is_old_or_forgotten() {
        let recent = RecentJobs::default();
        assert!(timeout(4 * SECOND, recent.reuse_or(slow_listing(1))).await.is_err());
        sleep(10 * SECOND).await;
        assert_eq!(recent.reuse_or(slow_listing(2)).await.expect("a listing")[0], 1);
        sleep(2 * SECOND).await;
        assert_eq!(recent.reuse_or(slow_listing(3)).await.expect("a listing")[0], 3);
        recent.forget();
        assert_eq!(recent.reuse_or(slow_listing(4)).await.expect("a listing")[0], 4);
    }

    #[tokio::test(start_paused = true)]
    async fn the_callers_of_a_stalled_node_share_one_failure() {
        let recent = RecentJobs::default();
        let stalled = || async {
            sleep(SECOND).await;
            Err(Failure::Behind.into())
        };
        let start = Instant::now();
        let listings = join_all((0..10).map(|_| recent.reuse_or(stalled()))).await;
        assert!(listings.iter().all(Result::is_err));
        assert_eq!(start.elapsed(), SECOND);
        sleep(SECOND).await;
        assert!(recent.reuse_or(slow_listing(1)).await.is_ok());
    }
}
