//! What is checked when a job is offered. The main loop retries a later refusal forever, so every permanent one must show here.

use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered};

use super::index::JobIndex;
use super::store_retries::RetryingStore;

pub(super) fn check_takeover(
    service: &impl LockService,
    job: &str,
    takeover: Duration,
) -> Result<(), Unanswered> {
    let (min, max) = service.ttl_range().into_inner();
    let problem = if takeover < min.max(TAKEOVER_MIN) {
        "leaves no time to renew its lock".to_owned()
    } else if takeover > max {
        format!("is above its store's limit of {max:?}")
    } else {
        return Ok(());
    };
    Err(Unanswered::Refused(format!(
        "the job {job:?} has `takeover({takeover:?})`, which {problem}: use a few seconds"
    )))
}

/// Fails if the store refuses the longest name that `spread` uses.
pub(super) async fn check_spread(
    service: &(impl LockService + Clone),
    job: &str,
    spread: &str,
) -> Result<(), Unanswered> {
    let store = RetryingStore::new(service.clone(), job);
    let read = store.read(&reserved_names::spread_member(spread, SLOT_MAX)).await;
    read.map(drop).map_err(|error| explain(error, &format!("the spread of the job {job:?}")))
}

/// Adds `job` to the index, unless the store refuses its longest key.
pub(super) async fn list(
    service: &(impl LockService + Clone),
    index: &JobIndex,
    job: &str,
) -> Result<(), Unanswered> {
    // A store returns a refusal only until its first response, so each step has its own.
    let store = || RetryingStore::new(service.clone(), job);
    let read = store().read(&reserved_names::job_commands(job)).await;
    read.map_err(|error| explain(error, &format!("the job {job:?}")))?;
    index.add(&store()).await
}

fn explain(error: Unanswered, what: &str) -> Unanswered {
    match error {
        Unanswered::Refused(why) => Unanswered::Refused(format!("the store refuses {what}: {why}")),
        other => other,
    }
}

const TAKEOVER_MIN: Duration = Duration::from_millis(10);

/// Higher than the slot of any member.
const SLOT_MAX: u32 = 9_999;
