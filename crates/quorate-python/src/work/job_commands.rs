//! The operator's view of jobs, and the commands for them.

use quorate_lock::JobError;

use crate::bridge::value::{CallResult, Raise, Value};

type Jobs = quorate_lock::Jobs<quorate::State>;

pub(crate) async fn list(jobs: Jobs) -> CallResult {
    Value::json(&jobs.list().await.map_err(|error| Raise::failed(&error))?)
}

pub(crate) async fn status(jobs: Jobs, name: String) -> CallResult {
    Value::json(&jobs.get(&name).await.map_err(|error| Raise::failed(&error))?)
}

pub(crate) async fn send(jobs: Jobs, command: String, name: String) -> CallResult {
    let sent = match command.as_str() {
        "pause" => jobs.pause(&name).await,
        "resume" => jobs.resume(&name).await,
        "run_now" => jobs.run_now(&name).await,
        "retry" => jobs.retry(&name).await,
        "cancel" => jobs.cancel(&name).await,
        "forget" => jobs.forget(&name).await,
        _ => unreachable!("Python has no command {command}"),
    };
    match sent {
        Ok(()) => Ok(Value::NONE),
        Err(JobError::Unanswered(error)) => Err(error.into()),
        Err(error) => Err(Raise::failed(&error)),
    }
}
