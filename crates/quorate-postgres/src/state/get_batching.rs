//! The task that reads the keys of concurrent gets in one statement.
//!
//! A get joins only a statement that has not been sent, so it sees every write that was acknowledged before it began.

use bytes::Bytes;
use quorate_dist_state::Item;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use super::rows::{Commit, Wanted};
use crate::connection::{Connection, Fault, Lane};

#[derive(Debug)]
pub(super) struct Getter(mpsc::Sender<Request>);

struct Request {
    key: Option<Bytes>,
    reply: oneshot::Sender<Result<(Option<Item>, Commit), Fault>>,
}

impl Getter {
    pub(super) fn start(runtime: &Handle, connection: &Connection) -> Self {
        let (sender, requests) = mpsc::channel(QUEUE_MAX);
        runtime.spawn(run(connection.lane(1), requests));
        Self(sender)
    }

    /// The item of `key`, if one is given, and the newest commit.
    pub(super) async fn get(&self, key: Option<Bytes>) -> Result<(Option<Item>, Commit), Fault> {
        let (reply, response) = oneshot::channel();
        self.0.send(Request { key, reply }).await.map_err(|_| Fault::stopped())?;
        response.await.unwrap_or_else(|_| Err(Fault::stopped()))
    }
}

async fn run(lane: Lane, mut requests: mpsc::Receiver<Request>) {
    while let Some(first) = requests.recv().await {
        let waiting = std::iter::from_fn(|| requests.try_recv().ok());
        let awaited = [first].into_iter().chain(waiting).filter(|it| !it.reply.is_closed());
        let batch = awaited.take(BATCH_MAX).collect();
        read(&lane, batch).await;
    }
}

async fn read(lane: &Lane, batch: Vec<Request>) {
    if batch.is_empty() {
        return;
    }
    let mut wanted = Wanted::default();
    wanted.keys.extend(batch.iter().filter_map(|request| Some((request.key.clone()?, true))));
    let loaded = wanted.load(lane).await;
    for Request { key, reply } in batch {
        let result = loaded.as_ref().map_err(Fault::clone).map(|loaded| {
            let row = key.and_then(|key| loaded.rows.keys.get(&key));
            (row.map(|(item, _)| item.clone()), loaded.head)
        });
        // An error means that the caller has given up.
        let _ = reply.send(result);
    }
}

const QUEUE_MAX: usize = 4_096;

/// A value may have 1 MiB.
const BATCH_MAX: usize = 64;
