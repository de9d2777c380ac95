//! A cluster whose state reaches the memory limit of its nodes.

use std::time::Duration;

use quorate::status::Problem;
use quorate::{Config, Node};
use quorate_kv::{Failure, Rejection};

use crate::support::scene::{FOREVER, at, crash, node_with, note, now, play};

async fn has_problem(node: &Node, problem: Problem) -> bool {
    node.cluster().verdict().await.problems.iter().any(|it| it.code == problem)
}

fn is_full<T>(written: &Result<T, quorate::Error>) -> bool {
    written.as_ref().is_err_and(|error| {
        matches!(error.failure(), Some(Failure::Rejected(Rejection::Full { .. })))
    })
}

/// Writes values of 512 KiB until one is refused, and returns their number.
async fn fill(node: &Node) -> anyhow::Result<usize> {
    for count in 0..40 {
        let value = vec![0; 512 << 10];
        let written = node.state().within(FOREVER).set(format!("large/{count}"), value).await;
        if is_full(&written) {
            return Ok(count);
        }
        written?;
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
            assert!(
                has_problem(&node, Problem::LimitNear).await
                    || has_problem(&node, Problem::LimitReached).await
            );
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

#[test]
fn a_state_that_is_too_large_opens_and_keeps_its_primary_until_expiry_makes_room() {
    let faults: Vec<_> = (0..3).map(|node| (20_000, crash(node, 1_000))).collect();
    let notes = play((1, 70), &faults, |me| async move {
        let is_restarted = now() > 20_000;
        let limit = if is_restarted { "64MiB" } else { "0" };
        let config = Config::builder().enable_state().enable_failover();
        let node = node_with(&me, config.option("limits.memory_bytes", limit)).await?;
        let state = node.state().within(FOREVER);
        if me.index() != 0 {
            return Ok(());
        }
        if !is_restarted {
            for number in 0..20 {
                let ttl = Duration::from_secs(45);
                state.set_with_ttl(format!("large/{number}"), vec![0; 512 << 10], ttl).await?;
            }
            return Ok(());
        }
        at(25_000).await;
        assert!(state.get("large/19").await?.is_some());
        let refused = state.set("new", "v").await;
        assert!(is_full(&refused), "{refused:?}");
        let _primary = node.failover().primary().await?;
        note(&me, "primary");
        at(62_000).await;
        state.set("new", "v").await?;
        note(&me, "resumed");
        Ok(())
    });
    assert!(notes.time("primary") < 40_000 && notes.all("resumed").len() == 1, "{notes:?}");
}
