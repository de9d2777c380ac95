//! Runs a job for each key of a collection: see [`Runner::jobs_for`](crate::Runner::jobs_for).
//!
//! Every instance `offers` the job of each key that its watch shows, and its `tidying` forgets the jobs of keys that are gone.
//! The `prefixes` keep two such calls apart.

mod offers;
pub(crate) mod prefixes;
mod tidying;

use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{LockService, Unanswered};
use quorate_lock::internal::{JobKeeper, check_interval};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, oneshot};
use tokio::time::sleep;

pub use self::offers::NewOffer;
use self::offers::Offers;
use self::tidying::Tidying;
use crate::collections::Collection;
use crate::collections::events::{Event, Events};
use crate::state::State;

/// Offers a job for each key of `collection`, until `state` stops or `until` returns. Then it waits for their ends.
///
/// # Errors
///
/// [`Unanswered::Refused`] if the prefix is unsuitable or in use, or no job has valid settings. The cause
/// if the node of this process has failed.
pub async fn jobs_for<T: Serialize + DeserializeOwned + Send + Sync + 'static>(
    state: State,
    collection: Collection<T>,
    new_offer: NewOffer,
    until: impl Future<Output = ()>,
) -> Result<(), Unanswered> {
    let prefix = collection.prefix();
    let _claim = state.process().job_prefixes().claim(prefix)?;
    let keeper = JobKeeper::new(state.jobs());
    let offers = Mutex::new(Offers::new(keeper.clone(), new_offer));
    let tidy = Notify::new();
    let tidying = Tidying {
        keeper,
        keys: collection.state().unfenced(),
        prefix,
        offers: &offers,
        batch: tokio::sync::Mutex::new(()),
    };
    let (end, has_ended) = oneshot::channel::<()>();
    let follow = async {
        let ended = tokio::select! {
            biased;
            () = until => Ok(()),
            () = state.stopping() => Err(Unanswered::Stopped),
            never = collect_ends(&offers, &tidy) => match never {},
            never = retry_skipped(&offers) => match never {},
            Err(error) = follow_keys(collection.watch_keys(), prefix, &offers, &tidy) => Err(error),
        };
        drop(end);
        let ends = offers.lock().end_all();
        ends.await;
        ended
    };
    let (ended, ()) = tokio::join!(biased; follow, tidying.run(&tidy, has_ended));
    if ended == Err(Unanswered::Stopped) { state.stopped().await } else { ended }
}

/// The stream ends only with a shutdown.
async fn follow_keys(
    mut events: Events<()>,
    prefix: &str,
    offers: &Mutex<Offers>,
    tidy: &Notify,
) -> Result<(), Unanswered> {
    let full = |key: String| format!("{prefix}{key}");
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Set(key, ())) => offers.lock().add(full(key)),
            Ok(Event::Delete(key)) => {
                let is_ending = offers.lock().remove(&full(key));
                if !is_ending {
                    tidy.notify_one();
                }
            }
            Ok(Event::Reset(keys)) => {
                offers.lock().replace(keys.into_keys().map(full).collect());
                tidy.notify_one();
            }
            Err(error) => tracing::warn!(prefix, %error, "a job may be missing for a key"),
        }
        offers.lock().check_settings()?;
    }
    Ok(())
}

async fn collect_ends(offers: &Mutex<Offers>, tidy: &Notify) -> Infallible {
    loop {
        let is_gone = std::future::poll_fn(|context| offers.lock().poll_end(context)).await;
        if is_gone {
            tidy.notify_one();
        }
    }
}

/// Room for more names may have become free, or a misconfiguration of the store may have been fixed.
async fn retry_skipped(offers: &Mutex<Offers>) -> Infallible {
    loop {
        sleep(check_interval(RETRY_EVERY)).await;
        offers.lock().retry_skipped();
    }
}

const RETRY_EVERY: Duration = Duration::from_secs(60);
