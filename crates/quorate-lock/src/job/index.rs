//! [`JobIndex`]: the list of all jobs, to which the jobs of one process write together.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::reserved_names::JOB_INDEX;
use quorate_core::{LockService, Unanswered};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::record::to_json;
use super::store_retries::{Conflicts, RetryingStore, parse_or_default};

/// The largest list, as JSON. It is the largest value of a cluster and of Kubernetes.
pub const INDEX_BYTES_MAX: usize = 1 << 20;

/// The list is one key, so a write for each job would take quadratic time. The jobs that share this must have one store.
#[derive(Debug, Default)]
pub(super) struct JobIndex {
    /// The jobs that this process offers, and how often.
    offered: Mutex<BTreeMap<String, usize>>,
    requests: Mutex<Vec<Request>>,
    /// Whoever holds this writes the requests of all callers.
    writing: tokio::sync::Mutex<()>,
}

// No code of a caller runs while the index is half changed.
impl UnwindSafe for JobIndex {}
impl RefUnwindSafe for JobIndex {}

#[derive(Debug)]
struct Request {
    job: String,
    change: Change,
    /// Gets `false` if the list has no room for the job.
    reply: oneshot::Sender<Result<bool, Unanswered>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
}

/// Counts a job as offered until it is dropped.
pub(super) struct Offered<'a> {
    index: &'a JobIndex,
    job: &'a str,
}

impl JobIndex {
    pub(super) fn offer<'a>(&'a self, job: &'a str) -> Offered<'a> {
        *self.offered.lock().entry(job.to_owned()).or_default() += 1;
        Offered { index: self, job }
    }

    /// The jobs below `prefix` that this process offers.
    pub(super) fn offered_below(&self, prefix: &str) -> BTreeSet<String> {
        self.offered.lock().keys().filter(|job| job.starts_with(prefix)).cloned().collect()
    }

    /// Returns when the list has the job of `store`. This is cancel safe.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if the list is full, and as [`RetryingStore::patiently`].
    pub(super) async fn add(
        &self,
        store: &RetryingStore<impl LockService>,
    ) -> Result<(), Unanswered> {
        if store
            .patiently(|| Box::pin(self.change(&store.service, &store.job, Change::Add)))
            .await?
        {
            return Ok(());
        }
        Err(Unanswered::Refused(format!(
            "there is no room for the job {:?}, because the names of all jobs may take 1 MiB together: forget the jobs \
             that are no longer offered, or use shorter names",
            store.job
        )))
    }

    /// Takes `job` off the list. If the future is dropped, that may still happen.
    pub(super) async fn remove(
        &self,
        service: &impl LockService,
        job: &str,
    ) -> Result<(), Unanswered> {
        self.change(service, job, Change::Remove).await.map(drop)
    }

    async fn change(
        &self,
        service: &impl LockService,
        job: &str,
        change: Change,
    ) -> Result<bool, Unanswered> {
        loop {
            let (reply, mut response) = oneshot::channel();
            self.requests.lock().push(Request { job: job.to_owned(), change, reply });
            let response = tokio::select! {
                biased;
                response = &mut response => response,
                writing = self.writing.lock() => {
                    self.write_requests(service).await;
                    drop(writing);
                    response.await
                }
            };
            // Otherwise the caller that was writing this request has been cancelled.
            if let Ok(response) = response {
                return response;
            }
        }
    }

    async fn write_requests(&self, service: &impl LockService) {
        // A store in memory never makes a caller wait, so jobs that start together would not meet otherwise.
        sleep(GATHER_FOR).await;
        let mut batch = Vec::new();
        let mut conflicts = Conflicts::default();
        let written = loop {
            batch.append(&mut self.requests.lock());
            match try_write(service, &mut batch).await {
                Ok(false) => conflicts.pause().await,
                written => break written,
            }
        };
        for request in batch {
            request.respond(written.clone());
        }
    }
}

/// Returns `false` after a conflict. Requests that need no write or don't fit get their response first, so that a refused
/// write never stops a job that is listed already.
async fn try_write(
    service: &impl LockService,
    batch: &mut Vec<Request>,
) -> Result<bool, Unanswered> {
    let (mut names, version) = read_names(service).await?;
    batch.retain(|request| !request.reply.is_closed());
    let is_done = |it: &mut Request| names.contains(&it.job) == (it.change == Change::Add);
    for request in batch.extract_if(.., is_done) {
        request.respond(Ok(true));
    }
    if batch.is_empty() {
        return Ok(true);
    }
    let mut bytes = to_json(&names).len();
    for request in batch.extract_if(.., |request| !request.apply(&mut names, &mut bytes)) {
        request.respond(Ok(false));
    }
    if batch.is_empty() {
        Ok(true)
    } else if names.is_empty() {
        service.compare_and_delete(JOB_INDEX, version).await
    } else {
        service.compare_and_swap(JOB_INDEX, version, to_json(&names)).await
    }
}

/// The names of all jobs, and the version of their list.
pub(super) async fn read_names(
    service: &impl LockService,
) -> Result<(BTreeSet<String>, u64), Unanswered> {
    let (text, version) = service.get(JOB_INDEX).await?.unwrap_or_default();
    Ok((parse_or_default(JOB_INDEX, &text), version))
}

impl Request {
    /// Changes `names`, whose JSON has at most `bytes`. Returns `false` if the job doesn't fit.
    fn apply(&self, names: &mut BTreeSet<String>, bytes: &mut usize) -> bool {
        if self.change == Change::Remove {
            names.remove(&self.job);
            return true;
        }
        let with_job = *bytes + to_json(&self.job).len() + ",".len();
        if with_job <= INDEX_BYTES_MAX && names.insert(self.job.clone()) {
            *bytes = with_job;
        }
        names.contains(&self.job)
    }

    fn respond(self, response: Result<bool, Unanswered>) {
        // An error means that the caller has gone.
        let _ = self.reply.send(response);
    }
}

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        let mut offered = self.index.offered.lock();
        match offered.get_mut(self.job) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(offered.remove(self.job)),
        }
    }
}

const GATHER_FOR: Duration = Duration::from_millis(1);
