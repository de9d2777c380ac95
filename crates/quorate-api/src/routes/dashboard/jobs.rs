//! The dashboard's list of jobs.

use std::collections::BTreeMap;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use quorate::internal::failing_jobs;
use quorate::jobs::{JobState, JobStatus};
use serde::Serialize;

use super::listing::{Position, Selection};
use crate::app::App;
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct JobsBody<'a> {
    jobs: &'a [Row<'a>],
    #[serde(flatten)]
    position: Position,
    /// The counts are those of all jobs.
    total: usize,
    groups: BTreeMap<&'static str, usize>,
    instances: BTreeMap<&'a str, usize>,
}

#[derive(Debug, Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    job: &'a JobStatus,
    /// What the health summary reports about the job.
    problem: Option<&'a str>,
    urgency: Urgency,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Urgency {
    /// The health summary reports it.
    Reported,
    /// It will be reported if this lasts.
    Troubled,
    Paused,
    Well,
}

pub(super) async fn list(app: &App, selection: Selection) -> Result<Response, Problem> {
    let jobs = app.metrics.recent_jobs().list(&app.node).await;
    let jobs = jobs.map_err(|error| Problem::of_error(app, &error))?;
    let failing = failing_jobs(&app.node.cluster());
    let problems: BTreeMap<&str, &str> =
        failing.iter().map(|job| (job.name.as_str(), job.cause.as_str())).collect();
    let mut groups = BTreeMap::new();
    let mut instances = BTreeMap::new();
    let mut rows = Vec::new();
    for job in jobs.iter() {
        let row = Row::new(job, problems.get(job.name.as_str()).copied());
        for group in row.groups() {
            *groups.entry(group).or_default() += 1;
        }
        if let Some(instance) = &job.node {
            *instances.entry(instance.as_str()).or_default() += 1;
        }
        if row.is_in(&selection) {
            rows.push(row);
        }
    }
    rows.sort_by_key(|row| (!selection.names(row.job.name.as_bytes()), row.urgency));
    let (shown, position) = selection.page_of(&rows);
    let total = jobs.len();
    Ok(Json(JobsBody { jobs: shown, position, total, groups, instances }).into_response())
}

impl<'a> Row<'a> {
    const fn new(job: &'a JobStatus, problem: Option<&'a str>) -> Self {
        let has_failed = job.failed_attempts > 0 && !job.has_only_lost_nodes;
        let urgency = match job.state {
            _ if problem.is_some() => Urgency::Reported,
            _ if job.is_paused => Urgency::Paused,
            JobState::Idle | JobState::Running if !has_failed => Urgency::Well,
            _ => Urgency::Troubled,
        };
        Self { job, problem, urgency }
    }

    fn groups(&self) -> impl Iterator<Item = &'static str> {
        let groups = [
            ("problem", self.urgency <= Urgency::Troubled),
            ("paused", self.job.is_paused),
            ("running", self.job.state == JobState::Running),
            ("idle", self.job.state == JobState::Idle),
        ];
        groups.into_iter().filter_map(|(group, is_member)| is_member.then_some(group))
    }

    fn is_in(&self, selection: &Selection) -> bool {
        let JobStatus { name, node, run, .. } = self.job;
        let error = run.as_ref().and_then(|run| run.error.as_deref());
        let texts = [Some(name.as_str()), node.as_deref(), error, self.problem];
        selection.wants(self.groups())
            && selection.instance().is_none_or(|wanted| node.as_deref() == Some(wanted))
            && selection.finds(texts.into_iter().flatten())
    }
}
