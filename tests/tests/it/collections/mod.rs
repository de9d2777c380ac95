//! Pages, streams, counts, reads of many keys, parts, prefix deletes and resumable changes, on each backend. `external` has
//! PostgreSQL and the previous release, and the simulated services have the faults.

mod http;
mod model;
mod resuming;
mod sizes;

use anyhow::Result;
use quorate::{Config, Node, State};
use quorate_tests::PATIENCE;
use tempfile::TempDir;

use crate::embedded::address;

pub(crate) async fn check(state: State) -> Result<()> {
    let state = state.within(PATIENCE);
    model::check(&state).await?;
    sizes::check(&state).await?;
    resuming::check(&state).await
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_keep_their_rules_in_memory() -> Result<()> {
    let state = quorate::connect("memory://").await?;
    check(state.clone()).await?;
    resuming::other_keys_cause_no_gap_for_a_busy_reader(&state).await?;
    resuming::a_quiet_stream_keeps_a_position_within_the_buffer(&state).await
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_keep_their_rules_on_a_node() -> Result<()> {
    let cluster = Nodes::start(&[]).await?;
    let state = cluster.nodes[0].state().within(PATIENCE);
    check(state.clone()).await?;
    resuming::other_keys_cause_no_gap_for_a_busy_reader(&state).await?;
    resuming::a_quiet_stream_keeps_a_position_within_the_buffer(&state).await
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_keep_their_rules_on_a_client() -> Result<()> {
    let cluster = Nodes::start(&[]).await?;
    let url = format!("quorate://{}/rows", cluster.nodes[0].address());
    let state = quorate::connect(&url).await?.within(PATIENCE);
    check(state.clone()).await?;
    resuming::other_keys_cause_no_gap_for_a_busy_reader(&state).await?;
    resuming::a_quiet_stream_keeps_a_position_within_the_buffer(&state).await
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_keep_their_rules_through_a_witness() -> Result<()> {
    let cluster = Nodes::start(&[false, true]).await?;
    check(cluster.nodes[2].state()).await
}

struct Nodes {
    nodes: Vec<Node>,
    _directories: Vec<TempDir>,
}

impl Nodes {
    /// Starts a node with data, and one more for each of `are_witnesses`.
    async fn start(are_witnesses: &[bool]) -> Result<Self> {
        let are_witnesses = [&[false], are_witnesses].concat();
        let seeds: Vec<String> = are_witnesses.iter().map(|_| address().to_string()).collect();
        let data_nodes = are_witnesses.iter().filter(|is_witness| !**is_witness).count();
        let mut nodes = Vec::new();
        let mut directories = Vec::new();
        for (number, is_witness) in are_witnesses.into_iter().enumerate() {
            let directory = tempfile::tempdir()?;
            let config = Config::builder()
                .node_id(format!("n{number}"))
                .cluster_name("rows")
                .data_dir(directory.path())
                .bind(seeds[number].parse()?)
                .seeds(if seeds.len() > 1 { seeds.clone() } else { Vec::new() })
                .enable_state();
            let config = if is_witness {
                config.flag("cluster.witness", "true")
            } else {
                config.flag("cluster.min_nodes", &data_nodes.to_string())
            };
            nodes.push(Node::builder(config.build()?).start().await?);
            directories.push(directory);
        }
        for node in &nodes {
            node.state().within(PATIENCE).with_retries().set("ready", "1").await?;
        }
        Ok(Self { nodes, _directories: directories })
    }
}
