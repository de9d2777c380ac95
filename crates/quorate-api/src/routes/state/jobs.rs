//! `/v1/jobs`: the jobs of a cluster or of another store, and the commands that control them.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use quorate::errors::Unanswered;
use quorate::internal::jobs_here;
use quorate::jobs::{JobError, JobStatus, Jobs};
use quorate::parts::{LockService, ReadLevel};
use quorate_lock::internal::{FORGET_AFTER, erased_jobs};
use serde::Serialize;

use crate::app::App;
use crate::http::body::{self, NoFields};
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::{if_room, ok};
use crate::http::params::{self, deadline, deadline_or, path};
use crate::http::problem::{Problem, RequestOutcome};
use crate::http::responder::Responder;
use crate::request_limits::DEADLINE;

/// A server that has these routes.
pub(crate) trait JobHost: Responder + Clone + 'static {
    /// The jobs, for one request.
    fn jobs(&self, headers: &HeaderMap) -> Result<Jobs<Arc<dyn LockService>>, Problem>;

    /// All jobs, as of now.
    fn list(
        &self,
        headers: &HeaderMap,
    ) -> impl Future<Output = Result<Vec<JobStatus>, Problem>> + Send {
        list_one_by_one(self, headers)
    }

    /// Runs after a command, whatever its outcome.
    fn after_command(&self) {}
}

impl JobHost for App {
    fn jobs(&self, headers: &HeaderMap) -> Result<Jobs<Arc<dyn LockService>>, Problem> {
        refuse_forwarding(self, headers)?;
        if !self.node.config().state.enabled {
            return Err(Problem::disabled(self));
        }
        Ok(erased_jobs(self.node.state().within(deadline(self, headers)?).jobs()))
    }

    /// A data node needs only one round trip, however many jobs there are.
    async fn list(&self, headers: &HeaderMap) -> Result<Vec<JobStatus>, Problem> {
        if self.node.config().cluster.witness {
            return list_one_by_one(self, headers).await;
        }
        refuse_forwarding(self, headers)?;
        let jobs = jobs_here(&self.node, ReadLevel::Linearizable, deadline(self, headers)?).await;
        jobs.map_err(|error| Problem::of_error(self, &error))
    }

    fn after_command(&self) {
        self.metrics.recent_jobs().forget();
    }
}

async fn list_one_by_one(
    app: &impl JobHost,
    headers: &HeaderMap,
) -> Result<Vec<JobStatus>, Problem> {
    let jobs = app.jobs(headers)?;
    within_deadline(app, deadline(app, headers)?, RequestOutcome::Failed, jobs.list()).await
}

type Name = Result<Path<String>, PathRejection>;

#[derive(Debug, Serialize)]
struct JobsBody {
    jobs: Vec<JobStatus>,
}

#[derive(Debug, Serialize)]
struct NameBody<'a> {
    name: &'a str,
}

/// `GET /v1/jobs`
pub(crate) async fn list<H: JobHost>(
    State(app): State<H>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let jobs = app.list(&headers).await?;
    if_room(&app, ok(&app, JobsBody { jobs }))
}

/// `GET /v1/jobs/{name}`
pub(crate) async fn show<H: JobHost>(
    State(app): State<H>,
    name: Name,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let name = path(&app, name)?;
    let jobs = app.jobs(&headers)?;
    Ok(ok(
        &app,
        within_deadline(&app, deadline(&app, &headers)?, RequestOutcome::Failed, jobs.get(&name))
            .await?,
    ))
}

/// `DELETE /v1/jobs/{name}`
pub(crate) async fn forget<H: JobHost>(
    State(app): State<H>,
    name: Name,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let name = params::name(&app, path(&app, name)?, &uri)?;
    let jobs = app.jobs(&headers)?;
    let wait = deadline_or(&app, &headers, FORGET_AFTER + DEADLINE)?;
    let result = within_deadline(&app, wait, RequestOutcome::Unknown, jobs.forget(&name)).await;
    app.after_command();
    result?;
    Ok(ok(&app, NameBody { name: &name }))
}

/// `POST /v1/jobs/{name}/{command}`
pub(crate) async fn command<H: JobHost>(
    State(app): State<H>,
    names: Result<Path<(String, String)>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let (name, command) = path(&app, names)?;
    let name = params::name(&app, name, &uri)?;
    let jobs = app.jobs(&headers)?;
    let NoFields {} = body::json(&app, &body)?;
    let stored: quorate_core::BoxFuture<'_, _> = match command.as_str() {
        "pause" => Box::pin(jobs.pause(&name)),
        "resume" => Box::pin(jobs.resume(&name)),
        "run" => Box::pin(jobs.run_now(&name)),
        "retry" => Box::pin(jobs.retry(&name)),
        "cancel" => Box::pin(jobs.cancel(&name)),
        _ => return Err(Problem::no_such_path(&app, &format!("/v1/jobs/{name}/{command}"))),
    };
    let wait = deadline(&app, &headers)?;
    let result = within_deadline(&app, wait, RequestOutcome::Unknown, stored).await;
    app.after_command();
    result?;
    Ok((StatusCode::ACCEPTED, ok(&app, NameBody { name: &name })).into_response())
}

/// Runs `call` within the deadline of the request. `in_doubt` is its outcome if there is no response.
async fn within_deadline<T>(
    app: &dyn Responder,
    wait: Duration,
    in_doubt: RequestOutcome,
    call: impl Future<Output = Result<T, JobError>>,
) -> Result<T, Problem> {
    let result = match tokio::time::timeout(wait, call).await {
        Ok(result) => result,
        Err(_) => Err(Unanswered::Unknown(LATE.to_owned()).into()),
    };
    result.map_err(|error| {
        let (what, outcome) = match &error {
            JobError::NotFound(_) => return Problem::not_found(app, error.to_string()),
            JobError::Unanswered(Unanswered::Unknown(_)) => {
                ((504, "deadline", "no response in time"), in_doubt)
            }
            JobError::Unanswered(Unanswered::Stopped) => {
                ((503, "stopping", "stopping"), RequestOutcome::Failed)
            }
            _ => ((409, "conflict", "the job's state forbids this"), RequestOutcome::Failed),
        };
        Problem::new(app, what, outcome, error.to_string())
    })
}

const LATE: &str = "the store of the jobs did not respond in time. If it is only slow, or for `forget`, which takes 10 s, raise `--timeout` or `Quorate-Deadline-Ms`";
