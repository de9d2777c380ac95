//! [`Spread`]: a set of jobs that quorate keeps balanced over the processes that offer them.
//!
//! Each process is a `member`, and together they keep a `plan` that gives every job an *assignee*. The plan is only advice: a job's
//! `placement` gives the assignee a head start for the lock, and makes any other holder hand it over. The lock alone still
//! decides who runs the job, so a wrong plan can neither double nor strand it.

mod member;
pub(crate) mod placement;
mod plan;
mod settling;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{LockService, Unanswered};
use tokio::sync::{OnceCell, watch};

use self::member::{Advice, Member};
use self::placement::{Placement, Roster};
use super::index::JobIndex;
use super::watches::Watches;
use super::{Job, Jobs, admission};

/// A named set of jobs that spread evenly over the processes that offer them. It is cheap to clone.
///
/// ```no_run
/// # use quorate_lock::{MemoryLocks, Spread};
/// # async fn run(store: MemoryLocks) {
/// let shards = Spread::new(store, "shards");
/// for number in 0..60 {
///     tokio::spawn(shards.job(format!("shard/{number}")).try_run(move |lock| async move {
///         println!("serving shard {number}");
///         lock.ends().await; // returns when the shard moves to another process
///         Ok(())
///     }));
/// }
/// # }
/// ```
///
/// The jobs are ordinary ones, and each still runs in one process at a time. To move a continuous job, the holder ends it as
/// in a shutdown. A scheduled job moves only between runs.
#[derive(Clone)]
pub struct Spread<S> {
    new_job: NewJob<S>,
    share: Arc<SpreadShare>,
}

type NewJob<S> = Arc<dyn Fn(&str) -> Job<S> + Send + Sync>;

impl<S: LockService + Clone + 'static> Spread<S> {
    /// The spread `name` over `service`. Create it once in each process, and clone it.
    pub fn new(service: S, name: impl AsRef<str>) -> Self {
        let process = ProcessJobs::default();
        let new_job = move |job: &str| Job::new(service.clone(), job);
        process.spread(name.as_ref(), Arc::new(|| true), new_job)
    }

    /// The job `name` as a part of this spread. Its name must be unique among all jobs, and not only within the spread.
    ///
    /// This process offers the job for as long as it runs it with `Runner::job` or [`Job::try_run`]. Processes may offer
    /// different jobs, and may start and end them at any time.
    pub fn job(&self, name: impl AsRef<str>) -> Job<S> {
        (self.new_job)(name.as_ref()).in_spread(Arc::clone(&self.share))
    }
}

impl<S> fmt::Debug for Spread<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.share.fmt(f)
    }
}

/// Whether this process should get jobs.
pub type IsHealthy = Arc<dyn Fn() -> bool + Send + Sync>;

/// What the jobs of one process in one store share.
#[derive(Debug, Default)]
pub struct ProcessJobs {
    index: Arc<JobIndex>,
    watches: Arc<Watches>,
    spreads: Mutex<BTreeMap<String, Weak<SpreadShare>>>,
}

impl ProcessJobs {
    /// Lets `job` be listed and watched together with the other jobs.
    pub fn include<S: LockService + Clone + 'static>(&self, job: Job<S>) -> Job<S> {
        job.sharing(&self.index, &self.watches)
    }

    /// Lets `jobs` share their writes of the list with the jobs of this process.
    pub fn operator<S: LockService>(&self, jobs: Jobs<S>) -> Jobs<S> {
        jobs.listed_by(Arc::clone(&self.index))
    }

    /// A handle to the spread `name`. All handles of one name make this process only one member.
    pub fn spread<S: LockService + Clone + 'static>(
        &self,
        name: &str,
        is_healthy: IsHealthy,
        new_job: impl Fn(&str) -> Job<S> + Send + Sync + 'static,
    ) -> Spread<S> {
        let mut spreads = self.spreads.lock();
        spreads.retain(|_, share| share.strong_count() > 0);
        let share = spreads.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            Arc::new(SpreadShare {
                name: name.into(),
                is_healthy,
                has_valid_name: OnceCell::new(),
                roster: Mutex::default(),
            })
        });
        spreads.insert(name.to_owned(), Arc::downgrade(&share));
        let index = Arc::clone(&self.index);
        let watches = Arc::clone(&self.watches);
        Spread { new_job: Arc::new(move |job| new_job(job).sharing(&index, &watches)), share }
    }
}

/// One process's share in a spread.
pub(crate) struct SpreadShare {
    name: Arc<str>,
    is_healthy: IsHealthy,
    has_valid_name: OnceCell<()>,
    /// Exists while any job is offered.
    roster: Mutex<Weak<Roster>>,
}

impl SpreadShare {
    /// Fails if the store refuses the name of this spread.
    pub(crate) async fn check_name(
        &self,
        service: &(impl LockService + Clone),
        job: &str,
    ) -> Result<(), Unanswered> {
        let check = || admission::check_spread(service, job, &self.name);
        self.has_valid_name.get_or_try_init(check).await.copied()
    }

    /// Offers `job`. The first job starts the member, over its `service` and with its `takeover`.
    pub(crate) fn offer(
        &self,
        job: &str,
        can_retry: bool,
        takeover: Duration,
        service: impl LockService + 'static,
    ) -> Placement {
        let mut current = self.roster.lock();
        let start = || Arc::new(self.start(Arc::new(service), takeover));
        let roster = current.upgrade().unwrap_or_else(start);
        *current = Arc::downgrade(&roster);
        Placement::new(roster, job, can_retry)
    }

    fn start(&self, service: Arc<dyn LockService>, takeover: Duration) -> Roster {
        let (offers, offered) = watch::channel(BTreeMap::new());
        let (advise, advice) = watch::channel(Advice::default());
        let name = Arc::clone(&self.name);
        let is_healthy = Arc::clone(&self.is_healthy);
        let member = Member::new(service, name, is_healthy, takeover, offered, advise);
        Roster { offers, advice, member: tokio::spawn(member.run()) }
    }
}

impl fmt::Debug for SpreadShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Spread").field(&self.name).finish()
    }
}
