//! Receives the backup of `POST /v1/restore`, which may be far larger than any other request body.

use std::fmt::Display;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::Method;
use bytes::Bytes;
use quorate::Failure;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use crate::app::App;
use crate::http::body::next_data;
use crate::http::problem::Problem;
use crate::routes::cluster::ephemeral::refuse_backup;

pub(crate) fn is_backup<B>(request: &hyper::Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path() == "/v1/restore"
}

/// Reads the whole body. Returns the request, and the permit that limits a node to one backup at a time.
pub(crate) async fn read<B>(
    app: &App,
    request: hyper::Request<B>,
) -> Result<(Request, SemaphorePermit<'_>), Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let permit = match refuse_backup(app) {
        Some(refusal) => Err(refusal),
        None => {
            app.uploads.try_acquire().map_err(|_| Problem::of_failure(app, &Failure::Overloaded))
        }
    };
    // A refused backup is received too, because a client that is still sending would miss the response.
    let (parts, body) = request.into_parts();
    let mut bytes = Vec::new();
    let keep = |data: &[u8]| {
        if permit.is_ok() {
            bytes.extend_from_slice(data);
        }
    };
    timeout(UPLOAD_MAX, receive(app, body, keep))
        .await
        .map_err(|_| Problem::body_late(app, UPLOAD_MAX))??;
    Ok((Request::from_parts(parts, Body::from(bytes)), permit?))
}

async fn receive<B>(app: &App, mut body: B, mut take: impl FnMut(&[u8])) -> Result<(), Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let mut size = 0;
    while let Some(data) = next_data(app, &mut body).await? {
        size += data.len();
        if size > BACKUP_MAX {
            return Err(Problem::too_large(app, "a backup has at most 1 GiB".to_owned()));
        }
        take(&data);
    }
    Ok(())
}

/// The largest state, with room for the header and the checksum of the file.
const BACKUP_MAX: usize = (1 << 30) + 1024;

/// Enough for the largest backup over a slow network.
const UPLOAD_MAX: Duration = Duration::from_secs(600);
