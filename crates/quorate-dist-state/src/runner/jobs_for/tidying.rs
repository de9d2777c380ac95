//! [`Tidying`]: forgets the jobs whose keys are gone.
//!
//! It compares the list of all jobs with the keys, instead of acting on the end of a job. So it doesn't matter which instance
//! has run a job last, or whether any was running when the key was deleted.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_core::{Unanswered, mutant};
use quorate_lock::internal::{JobKeeper, check_interval};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::offers::Offers;
use crate::state::State;

pub(super) struct Tidying<'a> {
    pub(super) keeper: JobKeeper<State>,
    /// The state that has the keys.
    pub(super) keys: State,
    pub(super) prefix: &'a str,
    pub(super) offers: &'a Mutex<Offers>,
    /// Held while jobs are being forgotten.
    pub(super) batch: tokio::sync::Mutex<()>,
}

impl Tidying<'_> {
    /// Tidies whenever that is `due`, up to the `end`. The first notification must follow the listing of the keys.
    pub(super) async fn run(&self, due: &Notify, end: impl Future) {
        let ended = async {
            end.await;
            // A batch has the locks of its jobs, which would otherwise have to expire.
            let _ = timeout(BATCH_WITHIN, self.batch.lock()).await;
        };
        tokio::select! {
            biased;
            () = ended => {}
            never = self.keep_tidy(due) => match never {},
        }
    }

    async fn keep_tidy(&self, due: &Notify) -> Infallible {
        due.notified().await;
        let mut failures = 0_u32;
        loop {
            let tidied = self.tidy().await;
            failures = if tidied.is_ok() { 0 } else { failures.saturating_add(1) };
            if let Err(error) = &tidied
                && failures % WARN_EVERY == WARN_AFTER
            {
                let prefix = self.prefix;
                tracing::warn!(prefix, %error, "cannot forget the jobs of deleted keys; retrying");
            }
            sleep(PAUSE).await;
            if tidied == Ok(true) {
                // Another instance may list a job late, and then crash.
                let _ = timeout(check_interval(TIDY_EVERY), due.notified()).await;
            }
        }
    }

    /// Returns whether all jobs without a key are gone. The lock of a dead holder has to expire first.
    async fn tidy(&self) -> Result<bool, Unanswered> {
        let listed = self.keeper.listed_below(self.prefix).await?;
        // A job that is offered here is still ending, or is not one of this call's.
        let offered = self.keeper.offered_below(self.prefix);
        // A removal that has timed out may arrive after its job has started again.
        let missing = offered.difference(&listed).filter(|job| self.has_key(job));
        join_all(missing.take(BATCH).map(|job| self.keeper.list(job))).await;

        let unwanted = Vec::from_iter(listed.difference(&offered).filter(|job| !self.has_key(job)));
        let mut result = Ok(true);
        for jobs in unwanted.chunks(BATCH) {
            let _batch = self.batch.lock().await;
            for forgotten in join_all(jobs.iter().map(|job| self.forget(job))).await {
                result = result.and_then(|are_gone| Ok(forgotten? && are_gone));
            }
        }
        result
    }

    fn has_key(&self, key: &str) -> bool {
        self.offers.lock().has_key(key)
    }

    /// The watch may lag, so only a linearizable read under the job's lock decides.
    async fn forget(&self, job: &str) -> Result<bool, Unanswered> {
        let is_absent =
            async { Ok(mutant!("forget-trusts-the-watch") || self.keys.get(job).await?.is_none()) };
        self.keeper.forget_if(job, is_absent).await
    }
}

/// These jobs share one write of the list.
const BATCH: usize = 256;

/// How long a shutdown waits for a batch.
const BATCH_WITHIN: Duration = Duration::from_secs(2);

const PAUSE: Duration = Duration::from_secs(1);
const TIDY_EVERY: Duration = Duration::from_secs(30);

/// In failed attempts, of which there is at most one a second.
const WARN_AFTER: u32 = 3;
const WARN_EVERY: u32 = 60;
