//! A job that one of three instances runs. Kill the instance that runs it, and another one takes over.
//! Run it in three terminals: `cargo run -p quorate-examples --example nightly_job -- 1`, then `2` and `3`.
//!
//! The job runs every 10 s here, so that you can watch it. A nightly job has `every(24 hours)`.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use anyhow::Context as _;
use quorate::{Config, Node, State};

/// The writes of the report count only while this instance holds the lock of the job.
async fn report(state: &State) -> anyhow::Result<()> {
    println!("this instance writes the report");
    state.collection::<bool>("report/").set("written", &true).await?;
    Ok(())
}

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let n = std::env::args().nth(1).context("which instance is this: 1, 2 or 3?")?;
    let config = Config::builder()
        .node_id(format!("n{n}"))
        .data_dir(std::env::temp_dir().join(format!("quorate-nightly-job/n{n}")))
        .bind(format!("127.0.0.1:711{n}").parse()?)
        .seeds(["127.0.0.1:7111", "127.0.0.1:7112", "127.0.0.1:7113"])
        .enable_state()
        .build()?;
    run(Node::builder(config).start().await?).await
}

/// Offers to run the job, until this instance is asked to stop.
pub(crate) async fn run(node: Node) -> anyhow::Result<()> {
    let state = node.state();
    let job = state.job("report").every(Duration::from_secs(10));
    let runner = state.runner().job(job, async move |_| report(&state).await);
    // At SIGTERM or Ctrl-C the job finishes, and then the node stops.
    Ok(runner.run_until_signal().await?)
}
