//! The metrics of requests whose callers give up.

use std::time::Duration;

use tokio::time::timeout;

use crate::support::scene::{at, crash, node, note, play};

#[test]
fn a_request_counts_even_if_its_caller_gives_up() {
    let faults = [(3_000, crash(1, 10_000)), (3_000, crash(2, 10_000))];
    let notes = play((1, 6), &faults, |me| async move {
        let node = node(&me).await?;
        at(4_500).await;
        let state = node.state();
        let before = node.stats().operations;
        let calls = async { tokio::join!(state.set("k", "v"), state.get("k")) };
        let _ = timeout(Duration::from_millis(20), calls).await;
        let after = node.stats().operations;
        let writes = after.writes.unknown - before.writes.unknown;
        note(&me, &format!("{writes} write, {} read", after.reads.failed - before.reads.failed));
        Ok(())
    });
    notes.time("1 write, 1 read");
}
