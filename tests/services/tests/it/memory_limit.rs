//! A cluster whose state reaches the memory limit of its nodes.

use std::time::Duration;

use quorate::status::Problem;
use quorate::{Config, Node, WriteError};
use quorate_dist_state::{Failure, Rejection};

use crate::support::scene::{FOREVER, at, node_with, note, now, play};

async fn has_problem(node: &Node, problem: Problem) -> bool {
    node.cluster().verdict().await.problems.iter().any(|it| it.code == problem)
}

/// Writes values of 512 KiB until one is refused, and returns their number.
async fn fill(node: &Node) -> anyhow::Result<usize> {
    for count in 0..40 {
        let value = vec![0; 512 << 10];
        match node.state().within(FOREVER).set(format!("large/{count}"), value).await {
            Ok(_) => {}
            Err(WriteError::Failed(Failure::Rejected(Rejection::Full { .. }))) => return Ok(count),
            Err(error) => return Err(error.into()),
        }
    }
    anyhow::bail!("no write was refused")
}

#[test]
fn a_full_memory_refuses_only_growth_and_every_node_warns() {
    let notes = play((1, 60), &[], |me| async move {
        let limit = if me.index() == 0 { "64MiB" } else { "0" };
        let config = Config::builder().enable_state().option("limits.memory_bytes", limit);
        let node = node_with(&me, config).await?;
        if now() > 5_000 {
            return Ok(());
        }
        if me.index() == 0 {
            let count = fill(&node).await?;
            assert!((4..32).contains(&count), "{count} values");
            assert!(has_problem(&node, Problem::LimitNear).await);
            let state = node.state().within(FOREVER);
            state.lock("job", Duration::from_secs(5)).await?.release().await?;
            at(45_000).await;
            state.delete("large/0").await?;
            state.set("other", vec![0; 256 << 10]).await?;
            note(&me, "resumed");
        } else {
            at(40_000).await;
            assert!(has_problem(&node, Problem::MemoryAlmostFull).await);
            note(&me, "warned");
        }
        Ok(())
    });
    assert!(notes.all("warned").len() == 2 && notes.all("resumed").len() == 1, "{notes:?}");
}
