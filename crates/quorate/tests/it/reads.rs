//! Reads on real threads, beside the node's loop.

use quorate::parts::{Found, Query, ReadLevel};
use tokio::task::JoinSet;

use crate::common::{PATIENCE, alone, started_in_memory};

/// The loop acknowledges a batch of writes one by one, so the first writers read before its turn has ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_strong_read_sees_the_write_that_was_acknowledged_just_before() {
    let node = started_in_memory(alone()).await;
    let mut writers = JoinSet::new();
    for (writer, level) in
        (0..64).zip([ReadLevel::Lease, ReadLevel::Linearizable].into_iter().cycle())
    {
        let state = node.state().within(PATIENCE);
        let key = format!("key {writer}");
        writers.spawn(async move {
            for version in 1..=300 {
                state.set(key.clone(), "v").await.expect("it is written");
                let found = state.read(Query::Get { key: key.clone().into() }, level).await;
                assert!(
                    matches!(&found, Ok(Found::Item(Some(item))) if item.version == version),
                    "{level:?} after write {version}: {found:?}"
                );
            }
        });
    }
    writers.join_all().await;
}
