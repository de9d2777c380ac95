//! The role of the primary: killed and replaced, then moved manually.

use std::time::Duration;

use quorate_tests::{Cluster, now, wait_until};
use serde_json::json;

use crate::PATIENCE;

/// Waits for a node other than `old` that may act as primary.
fn next(cluster: &Cluster, old: Option<usize>) -> Result<usize, String> {
    let found = wait_until(PATIENCE, || {
        let mut others = cluster.running().into_iter().filter(|node| Some(*node) != old);
        others.find(|node| cluster.client(*node).probe("/primary"))
    });
    found.ok_or_else(|| format!("no node becomes primary\n{}", cluster.logs()))
}

/// Kills the primary. Returns the node, which does not run, and the time until the next one acts.
pub(crate) fn kill(cluster: &mut Cluster) -> Result<(usize, Duration), String> {
    let killed = next(cluster, None)?;
    cluster.kill(killed);
    let begun = now();
    next(cluster, Some(killed))?;
    Ok((killed, now() - begun))
}

/// Moves the role to `node`, and returns the time without a primary as quorate measured it.
pub(crate) fn switch_over(cluster: &Cluster, node: usize) -> Result<Duration, String> {
    let order = json!({"to": cluster.id(node), "reason": "shown in the demo"});
    let client = cluster.client(node);
    let moved = wait_until(PATIENCE, || {
        let answer = client.call("POST", "/v1/failover/switchover", Some(&order));
        answer.filter(|(status, _)| *status == 200)?.1["without_primary_ms"].as_u64()
    });
    moved.map(Duration::from_millis).ok_or_else(|| "the role does not move".to_owned())
}
