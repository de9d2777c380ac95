//! Ten tasks on three nodes increment one counter with `update`. No increment is lost, and none counts twice.
//! Run it: `cargo run -p quorate-examples --example counter`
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

use quorate::{Config, Node};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let data = std::env::temp_dir().join(format!("quorate-counter-{}", std::process::id()));
    let mut nodes = Vec::new();
    for n in 1..=3 {
        let config = Config::builder()
            .node_id(format!("n{n}"))
            .data_dir(data.join(format!("n{n}")))
            .bind(format!("127.0.0.1:710{n}").parse()?)
            .seeds(["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"])
            .enable_state()
            .build()?;
        nodes.push(Node::builder(config).start().await?);
    }
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..10 {
        let state = nodes[task % 3].state().within(Duration::from_secs(30));
        let counters = state.collection::<u64>("counter/");
        tasks.spawn(async move {
            for _ in 0..20 {
                counters.update_or_default("visits", |count| *count += 1).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = tasks.join_next().await {
        done??;
    }
    let visits = nodes[0].state().collection::<u64>("counter/").get("visits").await?;
    println!("counted to {visits:?}");
    for node in nodes {
        node.shutdown().await;
    }
    std::fs::remove_dir_all(data)?;
    Ok(())
}
