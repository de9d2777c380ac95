//! Receives the backup of `POST /v1/restore`, which may be far larger than any other request body. It is decoded while
//! it arrives, and reaches the route as an extension of the request.

use std::fmt::Display;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::Method;
use bytes::{Buf as _, Bytes};
use quorate::offline::Backup;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::app::App;
use crate::http::body::next_data;
use crate::http::problem::Problem;
use crate::routes::cluster::creation::refuse_backup;

pub(crate) fn is_backup<B>(request: &hyper::Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path() == "/v1/restore"
}

/// Reads the whole body. Returns the request, and the permit that limits a node to one backup at a time.
pub(crate) async fn read<B>(
    app: &App,
    request: hyper::Request<B>,
) -> Result<(Request, OwnedSemaphorePermit), Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let permit = match refuse_backup(app) {
        Some(refusal) => Err(refusal),
        None => {
            Arc::clone(&app.backups).try_acquire_owned().map_err(|_| Problem::other_backup(app))
        }
    };
    let (sender, pieces) = mpsc::channel(PIECES_MAX);
    let input = Arriving { pieces, current: Bytes::new() };
    let decoding = permit.map(move |permit| (permit, spawn_blocking(|| Backup::read_from(input))));
    // A backup that is refused is received too, because a client that is still sending would miss the response.
    let (mut parts, body) = request.into_parts();
    let fits = timeout(UPLOAD_MAX, receive(app, body, sender))
        .await
        .map_err(|_| Problem::body_late(app, UPLOAD_MAX))??;
    let (permit, decoding) = decoding?;
    let backup = decoding.await.map_err(|error| Problem::internal(app, error.to_string()))?;
    if !fits {
        let text = "the backup is larger than `limits.state_bytes` allows: raise it on all nodes";
        return Err(Problem::too_large(app, text.to_owned()));
    }
    let backup = backup.map_err(|error| Problem::bad_request(app, error.to_string()))?;
    parts.extensions.insert(backup);
    Ok((Request::from_parts(parts, Body::empty()), permit))
}

/// Passes the body to `decoder`, as long as it fits the cap. Returns whether all of it does.
async fn receive<B>(app: &App, mut body: B, decoder: mpsc::Sender<Bytes>) -> Result<bool, Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let bytes_max = app.node.config().limits.state_bytes + BEYOND_CAP_MAX;
    let mut decoder = Some(decoder);
    let mut size = 0;
    while size <= RECEIVED_MAX {
        let next = timeout(IDLE_MAX, next_data(app, &mut body)).await;
        let Some(data) = next.map_err(|_| Problem::body_late(app, IDLE_MAX))?? else { break };
        size += data.len() as u64;
        if size > bytes_max {
            decoder = None;
        }
        if let Some(decoder) = &decoder {
            // An error means that the backup is refused or invalid, and the rest is discarded.
            let _ = decoder.send(data).await;
        }
    }
    Ok(size <= bytes_max)
}

/// The body as a blocking reader.
struct Arriving {
    pieces: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for Arriving {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(piece) = self.pieces.blocking_recv() else { return Ok(0) };
            self.current = piece;
        }
        (&mut self.current).reader().read(buffer)
    }
}

/// How many pieces of the body may wait for the decoder.
const PIECES_MAX: usize = 64;

/// A backup may exceed the cap by this many bytes, because the program's state machine doesn't count towards the cap.
const BEYOND_CAP_MAX: u64 = 1 << 30;

/// No backup is larger than this, in bytes.
const RECEIVED_MAX: u64 = 10 << 30;

/// Enough for the largest backup over a slow network.
const UPLOAD_MAX: Duration = Duration::from_secs(3_600);

/// How long an upload may send nothing, while it keeps all others out. A download may stall for the same time.
const IDLE_MAX: Duration = Duration::from_secs(30);
