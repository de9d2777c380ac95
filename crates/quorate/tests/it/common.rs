//! Configurations and waits that the tests of running nodes share.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quorate::{Config, ConfigBuilder, Node};
use quorate_storage::SimDisk;

/// A generous limit, which is reached only if a test fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The node `id` on a free port of loopback.
pub(crate) fn local(id: &str) -> ConfigBuilder {
    Config::builder().node_id(id).bind("127.0.0.1:0".parse().expect("an address"))
}

/// The longest election timeout of [`with_lasting_leader`].
pub(crate) const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Sets election timeouts that outlast a stall of two seconds, for tests that need their leader to stay. The first
/// election takes equally long. A cluster of one node keeps its leader anyway.
pub(crate) fn with_lasting_leader(config: ConfigBuilder) -> ConfigBuilder {
    config
        .flag("election.timeout_min", "2600ms")
        .flag("election.timeout_max", &format!("{}ms", ELECTION_MAX.as_millis()))
}

/// A cluster of one node, for a disk in memory.
pub(crate) fn alone() -> Config {
    let config = local("a").flag("storage.segment_bytes", "65536").enable_state();
    config.build().expect("a whole configuration")
}

/// Starts a node on the data directory of its configuration.
pub(crate) async fn started(config: ConfigBuilder) -> Node {
    Node::builder(config.build().expect("a whole configuration")).start().await.expect("it starts")
}

/// Starts a node on a new disk in memory.
pub(crate) async fn started_in_memory(config: Config) -> Node {
    Node::builder(config).disk(SimDisk::new().attach()).start().await.expect("it starts")
}

/// Waits until `condition` holds.
pub(crate) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let reached = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, reached).await.unwrap_or_else(|_| panic!("never: {what}"));
}

/// A node `id` with a data directory below `directory`, which joins `seed` or else forms a cluster.
pub(crate) fn member(directory: &Path, id: &str, seed: Option<SocketAddr>) -> ConfigBuilder {
    let config = local(id)
        .data_dir(directory.join(id))
        .flag("cluster.stabilisation", "100ms")
        .enable_state();
    match seed {
        Some(seed) => config.seeds([seed.to_string()]).join(),
        None => config,
    }
}

/// Waits until a step of the health summary contains `text`, and returns that step.
pub(crate) async fn until_advised(node: &Node, text: &str) -> String {
    let advised = async {
        loop {
            let steps = node.cluster().verdict().await.next;
            if let Some(step) = steps.into_iter().find(|step| step.contains(text)) {
                return step;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, advised)
        .await
        .unwrap_or_else(|_| panic!("never advised: {text}"))
}
