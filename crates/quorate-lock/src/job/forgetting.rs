//! Removes a job with all its keys: for an operator, or because the key that it was run for is gone.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered, entropy};
use tokio::time::{sleep, timeout};

use super::index::{JobIndex, read_names};
use super::operator::{JobError, Jobs};
use super::owner_name::owner_name;

/// How long [`Jobs::forget`] waits for a standby to take the job. It is the default takeover, and longer than a spread or a
/// failed holder leaves the lock free.
pub const FORGET_AFTER: Duration = super::TTL;

/// As [`Jobs::forget`], for a job that exists.
pub(super) async fn forget_abandoned(
    service: &impl LockService,
    index: &JobIndex,
    name: &str,
) -> Result<(), JobError> {
    let offered = || JobError::Offered(name.to_owned());
    let record = reserved_names::job_record(name);
    let version = version_of(service, &record).await?;
    // Unlike a read, an attempt lets PostgreSQL note that a holder has gone silent, so that a later process can succeed.
    let lock = reserved_names::job_lock(name);
    let token = service.try_lock(&lock, &new_owner(), LOCK_TTL).await?.ok_or_else(offered)?;
    service.release(&lock, token).await?;
    sleep(FORGET_AFTER).await;
    // Every new holder writes the record.
    let had_no_holder = async { Ok(version_of(service, &record).await? == version) };
    if forget_if(service, index, name, had_no_holder).await? { Ok(()) } else { Err(offered()) }
}

/// What `Runner::jobs_for` needs to keep the list of jobs equal to its keys.
#[derive(Debug, Clone)]
pub struct JobKeeper<S>(Jobs<S>);

impl<S: LockService + Clone> JobKeeper<S> {
    /// `jobs` must come from the [`ProcessJobs`](super::spread::ProcessJobs) of the offers.
    pub const fn new(jobs: Jobs<S>) -> Self {
        Self(jobs)
    }

    /// The listed jobs whose names begin with `prefix`.
    ///
    /// # Errors
    ///
    /// That of the service.
    pub async fn listed_below(&self, prefix: &str) -> Result<BTreeSet<String>, Unanswered> {
        let (mut names, _) = read_names(self.0.service()).await?;
        names.retain(|name| name.starts_with(prefix));
        Ok(names)
    }

    /// The jobs below `prefix` that this process offers, in whichever way.
    #[must_use]
    pub fn offered_below(&self, prefix: &str) -> BTreeSet<String> {
        self.0.index().offered_below(prefix)
    }

    /// Lists the job `name` without offering it.
    ///
    /// # Errors
    ///
    /// As an offer of the job.
    pub async fn list(&self, name: &str) -> Result<(), Unanswered> {
        super::admission::list(self.0.service(), self.0.index(), name).await
    }

    /// Forgets the job `name` at once, if its lock is free and it `is_unwanted`. That is asked while this call holds the lock.
    /// Returns whether the job is gone.
    ///
    /// # Errors
    ///
    /// That of the service or of `is_unwanted`. The call can be repeated.
    pub async fn forget_if(
        &self,
        name: &str,
        is_unwanted: impl Future<Output = Result<bool, Unanswered>>,
    ) -> Result<bool, Unanswered> {
        let service = self.0.service();
        // A read is cheaper than a failed acquisition.
        let is_free = service.holder(&reserved_names::job_lock(name)).await?.is_none();
        Ok(is_free && forget_if(service, self.0.index(), name, is_unwanted).await?)
    }
}

async fn forget_if(
    service: &impl LockService,
    index: &JobIndex,
    name: &str,
    is_unwanted: impl Future<Output = Result<bool, Unanswered>>,
) -> Result<bool, Unanswered> {
    let lock = reserved_names::job_lock(name);
    let owner = new_owner();
    let under_lock = async {
        let Some(token) = service.try_lock(&lock, &owner, LOCK_TTL).await? else {
            return Ok(false);
        };
        let erased = erase_if(service, index, name, is_unwanted).await;
        service.release(&lock, token).await?;
        erased
    };
    // Only the holder of the lock may write the record.
    let late = |_| Err(Unanswered::Unknown("no response in time".to_owned()));
    timeout(LOCK_TTL / 2, under_lock).await.unwrap_or_else(late)
}

/// The versions are read before the decision, so a delete that arrives late can't hit what a later holder has written. The
/// index comes last, so that a failed call can be repeated.
async fn erase_if(
    service: &impl LockService,
    index: &JobIndex,
    name: &str,
    is_unwanted: impl Future<Output = Result<bool, Unanswered>>,
) -> Result<bool, Unanswered> {
    let keys =
        [reserved_names::job_record, reserved_names::job_last_run, reserved_names::job_commands];
    let keys = keys.map(|key_of| key_of(name));
    let versions = try_join_all(keys.iter().map(|key| version_of(service, key))).await?;
    if !is_unwanted.await? {
        return Ok(false);
    }
    for (key, version) in keys.iter().zip(versions) {
        if let Some(version) = version
            && !service.compare_and_delete(key, version).await?
        {
            return Ok(false);
        }
    }
    index.remove(service, name).await?;
    Ok(true)
}

fn new_owner() -> String {
    owner_name(None, entropy(), 0)
}

async fn version_of(service: &impl LockService, key: &str) -> Result<Option<u64>, Unanswered> {
    Ok(service.get(key).await?.map(|(_, version)| version))
}

const LOCK_TTL: Duration = Duration::from_secs(10);
