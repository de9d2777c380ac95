//! Tests the client with real nodes in this process, and with scripted nodes that misbehave.

mod admission;
mod hanging_nodes;
mod limits;
mod locks;
mod real_nodes;
mod retries;
mod runtime_shutdown;
mod scripted;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;

use std::future::Future;
use std::time::Duration;

/// Only a failing test waits this long.
const WAIT_MAX: Duration = Duration::from_secs(60);

async fn within_limit<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.expect("within the time limit of the test")
}
