//! A cluster of one node keeps a counter on disk. Run it twice: the counter increases.
//! Run it: `cargo run -p quorate-examples --example single_node -- DIRECTORY`
//!
//! The cluster can grow later: `docs/operations/topologies.md` says how. All nodes need `seeds` then.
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
use quorate::{Config, Node};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let directory = std::env::args().nth(1).context("name a directory for the data")?;
    let config = Config::builder()
        .node_id("alone")
        .data_dir(directory)
        .bind("127.0.0.1:0".parse()?)
        .enable_state()
        .build()?;
    let node = Node::builder(config).start().await?;
    let state = node.state().within(Duration::from_secs(10));
    let counters = state.collection::<u64>("counter/");
    let starts = counters.update_or_default("starts", |starts| *starts += 1).await?;
    println!("start number {starts}");
    node.shutdown().await;
    Ok(())
}
