//! Surveys the other nodes, which the advice for an ephemeral node depends on.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_status::Problem;

use crate::runtime::handles::creation::survey::survey;
use crate::runtime::inner::Inner;

/// Repeats the survey on which the advice depends while this node has no leader, until the node stops.
pub(crate) async fn keep_surveying(inner: Arc<Inner>) {
    let surveys = async {
        loop {
            update_survey(&inner).await;
            tokio::time::sleep(SURVEY_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        _ = inner.stop.ended().wait() => {}
        () = surveys => {}
    }
}

async fn update_survey(inner: &Arc<Inner>) {
    let is_needed = match inner.published.status().cluster {
        Some(_) => inner.published.leaderless_for(BootClock.now()) >= ELECTION_MAX,
        // A survey of nobody would find no data, and advise an `init` beside a running cluster.
        None => !inner.discovery.awaits_source(),
    };
    let result = if is_needed { Some(survey(inner).await) } else { None };
    let failure = result.as_ref().and_then(|result| result.as_ref().err().cloned());
    inner.symptoms.set_problem(Problem::SurveyFailing, failure);
    inner.discovery.set_survey(result.and_then(Result::ok));
}

const SURVEY_EVERY: Duration = Duration::from_secs(1);

/// An ordinary election is over by then, and needs no survey.
const ELECTION_MAX: Duration = Duration::from_secs(3);
