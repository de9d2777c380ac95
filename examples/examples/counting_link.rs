//! Wraps the link of a `State`, and counts the writes that pass through it.
//! Run it: `cargo run -p quorate-examples --example counting_link`
//!
//! In a project of your own:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! bytes = "1"
//! quorate = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate::NodeId;
use quorate::errors::{LockError, Unanswered};
use quorate::parts::{
    Command, Found, Link, Pools, Query, ReadLevel, TakeLock, TakenLock, WriteResponse, adopt,
};
use quorate::state::{Changes, ConsistencyLevel, Revision, Seen};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let writes = Arc::new(AtomicU64::new(0));
    let state = counted(quorate::connect("memory://").await?, Arc::clone(&writes));
    state.set("greeting", "hello").await?;
    println!("writes: {}", writes.load(Ordering::Relaxed));
    Ok(())
}

fn counted(state: quorate::State, writes: Arc<AtomicU64>) -> quorate::State {
    adopt(state.map_link(|link| Counting { link, writes }))
}

#[derive(Debug, Clone)]
struct Counting<L> {
    link: L,
    writes: Arc<AtomicU64>,
}

impl<L: Link> Link for Counting<L> {
    type WriteError = L::WriteError;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, L::WriteError> {
        self.writes.fetch_add(1, Ordering::Relaxed);
        self.link.write(command, level, wait).await
    }
    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        self.link.read(query, level, wait).await
    }
    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.link.changed(prefix, seen, wait).await
    }
    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        self.link.take_lock(call).await
    }
    fn watch(&self, prefix: Bytes, seen: Seen) -> L::Watch {
        self.link.watch(prefix, seen)
    }
    fn seen(&self) -> Revision {
        self.link.seen()
    }
    fn released(result: Result<bool, L::WriteError>) -> L::Released {
        L::released(result)
    }
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.link.spawn(task)
    }

    // These have defaults, but the wrapped link knows better.
    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        self.link.changes(prefix, since)
    }
    fn sees_changes(&self) -> bool {
        self.link.sees_changes()
    }
    fn node_here(&self) -> Option<&NodeId> {
        self.link.node_here()
    }
    fn election_max(&self) -> Duration {
        self.link.election_max()
    }
    // Return `true` if your wrapper retries writes.
    fn resends_writes(&self) -> bool {
        self.link.resends_writes()
    }
    // Leave this out if your wrapper changes keys.
    fn pools(&self) -> Option<&Pools> {
        self.link.pools()
    }
}
