//! `/v1/backup`: a consistent snapshot of the shared state, as a file.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::stream;
use quorate::errors::BackupError;
use quorate::internal::{BackupOutcome, backup_file, disk_room, report_backup};
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::app::App;
use crate::http::body::{self, NoFields};
use crate::http::meta::ok;
use crate::http::params::deadline;
use crate::http::problem::Problem;
use crate::memory_budget::memory_wait;
use crate::metrics::event_buffer::wall_clock_ms;

pub(crate) async fn download(
    State(app): State<App>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let wait = memory_wait(deadline(&app, &headers)?);
    let Ok(Ok(turn)) = timeout(wait, Arc::clone(&app.backups).acquire_owned()).await else {
        return Err(Problem::other_backup(&app));
    };
    let backup =
        app.node.backup(app.node.state().timeout()).await.map_err(|error| match error {
            BackupError::Read(error) => Problem::of_error(&app, &error),
            error => Problem::internal(&app, error.to_string()).with_status(503),
        })?;
    let file = spawn_blocking(move || backup_file(&backup)).await;
    let file = file.map_err(|error| Problem::internal(&app, error.to_string()))?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"quorate.backup\"".to_owned()),
        (header::CONTENT_LENGTH, file.size().to_string()),
    ];
    let pieces = stream::unfold(Pieces(Some((Box::new(file), turn))), |mut pieces| async {
        // A fast reader must not keep other requests from running.
        tokio::task::yield_now().await;
        let piece = pieces.next()?;
        Some((Ok::<_, Infallible>(piece), pieces))
    });
    Ok((headers, room_headers(&app).await, Body::from_stream(pieces)).into_response())
}

/// Tells a client how much it must leave free if it writes to the disk of this node.
async fn room_headers(app: &App) -> Option<[(&'static str, String); 3]> {
    let room = timeout(ROOM_WAIT, disk_room(app.node.clone())).await.ok()??;
    let (device, size) = room.disk?;
    Some([
        ("quorate-disk-device", device.to_string()),
        ("quorate-disk-size", size.to_string()),
        ("quorate-disk-reserve", room.needed.to_string()),
    ])
}

/// A node whose disk hangs must still be able to give its data away.
const ROOM_WAIT: Duration = Duration::from_secs(5);

/// `POST /v1/backup/completed`. Only the client knows whether it has stored the download.
pub(crate) async fn completed(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let NoFields {} = body::json(&app, &body)?;
    let completed_ms = wall_clock_ms();
    app.metrics.note_backup(completed_ms);
    report_backup(&app.node, BackupOutcome::Completed);
    Ok(ok(&app, Completed { completed_ms }))
}

#[derive(Debug, Serialize)]
struct Completed {
    completed_ms: u64,
}

/// `POST /v1/backup/failed`.
pub(crate) async fn failed(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let failure: Failure = body::json(&app, &body)?;
    let outcome = if failure.lacks_room { BackupOutcome::Refused } else { BackupOutcome::Failed };
    report_backup(&app.node, outcome);
    Ok(ok(&app, failure))
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Failure {
    lacks_room: bool,
}

/// The rest of a backup, and its turn. It is dropped on another thread, because that frees all values which were
/// overwritten meanwhile.
struct Pieces(Option<(Box<dyn Iterator<Item = Bytes> + Send>, OwnedSemaphorePermit)>);

impl Pieces {
    fn next(&mut self) -> Option<Bytes> {
        let (file, _turn) = self.0.as_mut()?;
        file.next()
    }
}

impl Drop for Pieces {
    fn drop(&mut self) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let file = self.0.take();
            runtime.spawn_blocking(|| drop(file));
        }
    }
}
