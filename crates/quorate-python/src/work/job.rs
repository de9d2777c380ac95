//! Jobs whose work is a Python function.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use pyo3::prelude::*;
use quorate_core::{BoxFuture, Unanswered};
use quorate_dist_state::internal::{NewOffer, jobs_for};
use quorate_lock::Missed;
use quorate_lock::internal::{Stoppable as _, ThreadWork, in_thread};

use crate::bridge::call::Call;
use crate::bridge::loan::{Borrower, Turns};
use crate::bridge::value::{Raise, Value};
use crate::connection::Connection;
use crate::state::seconds;
use crate::work::offer::{CLEANUP, Offer};

#[derive(Clone, FromPyObject)]
pub(crate) struct JobSettings {
    name: String,
    every: Option<f64>,
    cron: Option<String>,
    zone: String,
    takeover: f64,
    finish_within: f64,
    timeout: Option<f64>,
    attempts: Option<u32>,
    missed: String,
    spread: Option<String>,
    /// Whether `name` is a prefix, and each key below it has a job.
    is_for_keys: bool,
}

#[pyfunction]
pub(crate) fn check_schedule(cron: &str, zone: &str) -> Result<(), Raise> {
    quorate_lock::check_schedule(cron, zone).map_err(|why| Raise("ConfigError", why))
}

pub(crate) fn offer(
    connection: Arc<Connection>,
    settings: JobSettings,
    max_stall: Option<Duration>,
) -> Call {
    let state = connection.state();
    let what = format!("the job {:?}", settings.name);
    let finish_within = seconds(settings.finish_within);
    let offer = Offer { connection, what, max_stall, finish_within, withdraws_when_stuck: false };
    let turns = Turns::default();
    offer.call(move |borrower| {
        let state = state.clone();
        let settings = settings.clone();
        let turns = turns.clone();
        async move {
            if settings.is_for_keys {
                compete_for_keys(state, settings, borrower, turns).await?;
            } else {
                let stop = Box::pin(borrower.winds_down());
                compete(state, settings, borrower, stop).await?;
            }
            Ok(Value::NONE)
        }
    })
}

async fn compete_for_keys(
    state: quorate::State,
    settings: JobSettings,
    borrower: Borrower,
    turns: Turns,
) -> Result<(), Unanswered> {
    // Python has checked the other settings, which are the same for all keys.
    state.job(&settings.name).takeover(seconds(settings.takeover)).check()?;
    let keys = state.collection::<()>(&settings.name);
    let until = borrower.winds_down();
    let offering = state.clone();
    let new_offer: NewOffer = Box::new(move |name, stop| {
        let settings = JobSettings { name: name.to_owned(), ..settings.clone() };
        Ok(Box::pin(compete(offering.clone(), settings, borrower.for_job(name, &turns), stop)))
    });
    jobs_for(state, keys, new_offer, until).await
}

async fn compete(
    state: quorate::State,
    settings: JobSettings,
    borrower: Borrower,
    stop: BoxFuture<'static, ()>,
) -> Result<(), Unanswered> {
    let JobSettings { name, every, cron, zone, takeover, timeout, attempts, spread, .. } = settings;
    let missed = match settings.missed.as_str() {
        "all" => Missed::All,
        "skip" => Missed::Skip,
        _ => Missed::Once,
    };
    let job = match spread {
        Some(spread) => state.spread(spread).job(name),
        None => state.job(name),
    };
    let mut job = job.takeover(seconds(takeover));
    if let Some(every) = every {
        job = job.every(seconds(every));
    }
    if let Some(timeout) = timeout {
        job = job.timeout(seconds(timeout));
    }
    if let Some(attempts) = attempts {
        job = job.attempts(attempts);
    }
    let function = borrower.clone();
    // A shutdown leaves a late function behind first, and reports that as an error.
    let thread = ThreadWork::new(seconds(settings.finish_within) + CLEANUP * 2, move || {
        let function = function.clone();
        Box::pin(async move { drop(function.turn().await) })
    });
    let job = in_thread(job.until(stop), thread);
    let wait = state.timeout();
    if let Some(cron) = cron {
        let work = |run: quorate_lock::Run<_>| {
            let due = run.due().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
            let key = run.key("");
            let lent = borrower.clone().lend(run, Some((due, key)), wait);
            async { Ok(lent.await?) }
        };
        job.cron(&cron, &zone).missed(missed).try_run(work).await
    } else {
        let work = |lock| {
            let lent = borrower.clone().lend(lock, None, wait);
            async { Ok(lent.await?) }
        };
        job.try_run(work).await
    }
}
