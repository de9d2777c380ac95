//! Typed transactions over real links. `external::backends` runs the same checks on PostgreSQL, and the simulated
//! services have those that depend on time.

mod isolation;
mod misuse;
mod spawning;
mod values;

use quorate::{Error, ErrorKind, Node, State};
use quorate_tests::PATIENCE;

use crate::embedded::config;

/// `other` is a second connection to the same data.
pub(crate) async fn check(state: State, other: State) -> anyhow::Result<()> {
    let state = state.within(PATIENCE);
    let other = other.within(PATIENCE);
    values::check(&state).await?;
    isolation::check(&state, &other).await?;
    misuse::check(&state, &other).await?;
    spawning::check(&state).await
}

async fn check_in_cluster(is_remote: bool) -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let node = Node::builder(config(&directory).cluster_name("bank").build()?).start().await?;
    node.state().within(PATIENCE).set("ready", "1").await?;
    let client = quorate::connect(&format!("quorate://{}/bank", node.address())).await?;
    if is_remote {
        check(client, node.state()).await?;
    } else {
        check(node.state(), client).await?;
    }
    node.shutdown().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_keep_their_rules_on_a_node() -> anyhow::Result<()> {
    check_in_cluster(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_keep_their_rules_on_a_client() -> anyhow::Result<()> {
    check_in_cluster(true).await
}

fn kind<T>(result: Result<T, Error>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

#[track_caller]
fn assert_rejected<T>(result: Result<T, Error>, advice: &str) {
    let error = result.err().expect("the call fails");
    assert_eq!(error.kind(), ErrorKind::Rejected, "{error}");
    assert!(error.to_string().contains(advice), "{error}");
}
