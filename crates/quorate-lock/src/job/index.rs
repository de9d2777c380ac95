//! [`JobIndex`]: adds the jobs of one process to the list of all jobs, together.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered};

use super::store_retries::edit;

/// The list is one key, so a write for each job would take quadratic time. The jobs that share this must have one store.
#[derive(Debug, Default)]
pub(super) struct JobIndex {
    /// The offered jobs that the list may lack.
    unlisted: Mutex<BTreeSet<String>>,
    writing: tokio::sync::Mutex<()>,
}

impl JobIndex {
    /// Includes `job` in the next write, unless the result is dropped before that.
    pub(super) fn announce<'a>(&'a self, job: &'a str) -> Announced<'a> {
        self.unlisted.lock().insert(job.to_owned());
        Announced { index: self, job }
    }

    /// Returns when the list has `job`. This is cancel safe.
    pub(super) async fn register(
        &self,
        service: &impl LockService,
        job: &str,
    ) -> Result<(), Unanswered> {
        // An operator may have had the job forgotten since the last write.
        self.unlisted.lock().insert(job.to_owned());
        let _writing = self.writing.lock().await;
        let batch = self.unlisted.lock().clone();
        if batch.contains(job) {
            let add = |names: &mut BTreeSet<String>| names.extend(batch.iter().cloned());
            edit(service, reserved_names::JOB_INDEX, add).await?;
            self.unlisted.lock().retain(|job| !batch.contains(job));
        }
        Ok(())
    }
}

pub(super) struct Announced<'a> {
    index: &'a JobIndex,
    job: &'a str,
}

impl Drop for Announced<'_> {
    fn drop(&mut self) {
        self.index.unlisted.lock().remove(self.job);
    }
}
