//! One of three processes is the primary. Kill it, and another one takes over within two seconds.
//! Run it in three terminals: `cargo run -p quorate-examples --example primary -- 1`, then with 2 and 3.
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

use quorate::{Config, Lock, Node};

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let number = std::env::args().nth(1).unwrap_or_else(|| "1".to_owned());
    let config = Config::builder()
        .node_id(format!("n{number}"))
        .data_dir(std::env::temp_dir().join(format!("quorate-primary-{number}")))
        .bind(format!("127.0.0.1:700{number}").parse()?)
        .seeds(["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"])
        .enable_failover()
        .build()?;
    run(Node::builder(config).start().await?).await
}

/// Runs the program of the primary while this node is the primary.
pub(crate) async fn run(node: Node) -> anyhow::Result<()> {
    let runner = node.state().runner().job(node.failover(), async |lock| serve(&lock).await);
    // At SIGTERM or Ctrl-C the program finishes, and then the node stops.
    Ok(runner.run_until_signal().await?)
}

/// Writes once a second, until it is time to hand over the role.
async fn serve(lock: &Lock) -> anyhow::Result<()> {
    println!("this process is the primary, with token {}", lock.token());
    let status = lock.state().collection::<bool>("primary/");
    while tokio::time::timeout(Duration::from_secs(1), lock.ends()).await.is_err() {
        // Returning this error would give up the role.
        let written = status.set("works", &true).await;
        println!("written: {written:?}");
    }
    Ok(())
}
