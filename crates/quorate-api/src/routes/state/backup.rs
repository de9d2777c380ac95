//! `/v1/backup`: a consistent snapshot of the shared state, as a file.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use quorate::BackupError;

use crate::app::App;
use crate::http::problem::Problem;

pub(crate) async fn download(State(app): State<App>) -> Result<Response, Problem> {
    let backup = app.node.state().backup().await.map_err(|error| match error {
        BackupError::Read(error) => Problem::from_read_error(&app, &error),
        error => Problem::internal(&app, error.to_string()).with_status(503),
    })?;
    let bytes = tokio::task::spawn_blocking(move || backup.to_bytes()).await;
    let Ok(Ok(bytes)) = bytes else {
        return Err(Problem::internal(&app, BackupError::TooLarge.to_string()));
    };
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"quorate.backup\""),
    ];
    Ok((headers, bytes).into_response())
}
