//! [`BatchReader`]: reads the rows that concurrent callers ask for in one statement.
//!
//! A connection carries one statement per round trip, which is too few for hundreds of jobs on a distant server. A read
//! joins only a statement that has not been sent, so it sees every write that was acknowledged before it began.

use std::ops::Range;

use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio_postgres::Row;

use crate::connection::{Connection, Fault, Lane, param};

#[derive(Debug)]
pub(super) struct BatchReader(mpsc::Sender<Request>);

struct Request {
    names: Range<String>,
    reply: oneshot::Sender<Result<Vec<Row>, Fault>>,
}

impl BatchReader {
    /// `function` takes the starts and the ends of ranges of names. Its column `place` numbers the ranges from 1.
    pub(super) fn start(runtime: &Handle, connection: &Connection, function: &'static str) -> Self {
        let (sender, requests) = mpsc::channel(QUEUE_MAX);
        runtime.spawn(run(connection.lane(1), function, requests));
        Self(sender)
    }

    pub(super) async fn read(&self, names: Range<String>) -> Result<Vec<Row>, Fault> {
        let (reply, response) = oneshot::channel();
        self.0.send(Request { names, reply }).await.map_err(|_| Fault::stopped())?;
        response.await.unwrap_or_else(|_| Err(Fault::stopped()))
    }
}

async fn run(lane: Lane, function: &'static str, mut requests: mpsc::Receiver<Request>) {
    while let Some(first) = requests.recv().await {
        let waiting = std::iter::from_fn(|| requests.try_recv().ok());
        let awaited = [first].into_iter().chain(waiting).filter(|it| !it.reply.is_closed());
        let batch: Vec<Request> = awaited.take(BATCH_MAX).collect();
        if !batch.is_empty() {
            read(&lane, function, batch).await;
        }
    }
}

async fn read(lane: &Lane, function: &'static str, batch: Vec<Request>) {
    let (starts, ends): (Vec<&str>, Vec<&str>) =
        batch.iter().map(|it| (&*it.names.start, &*it.names.end)).unzip();
    let mut rows = lane.read(function, &[param(&starts), param(&ends)]).await;
    for (request, place) in batch.into_iter().zip(1..) {
        let result = match &mut rows {
            Ok(rows) => {
                Ok(rows.extract_if(.., |row| row.get::<_, i64>("place") == place).collect())
            }
            Err(fault) => Err(fault.clone()),
        };
        // An error means that the caller has given up.
        let _ = request.reply.send(result);
    }
}

const QUEUE_MAX: usize = 4_096;

/// A record may have 1 MiB, and heartbeats share the connection.
const BATCH_MAX: usize = 32;
