//! A lock expires while its holder is paused. Fencing rejects the late write.
//! Run it: `cargo run -p quorate-examples --example paused_holder`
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
    let data = std::env::temp_dir().join(format!("quorate-paused-holder-{}", std::process::id()));
    let config = Config::builder()
        .node_id("alone")
        .data_dir(&data)
        .bind("127.0.0.1:0".parse()?)
        .enable_state()
        .build()?;
    let node = Node::builder(config).start().await?;
    let state = node.state().within(Duration::from_secs(30));

    // Nothing extends this lock, as if its holder were paused.
    let ttl = Duration::from_secs(1);
    let paused = state.acquire_lock("stock", ttl, Duration::ZERO).await?.expect("it is free");
    println!("the first holder has token {paused} and is paused");

    // This call waits until the first lock has expired.
    let lock = state.lock("stock", Duration::from_secs(10)).await?;
    println!("the second holder has token {}", lock.token());
    lock.state().collection::<u32>("stock/").set("tea", &7).await?;

    // The first holder continues and does not know that its lock is lost.
    let late = state.transaction().held("stock", paused).set("stock/tea", "8").commit().await;
    println!("the late write: {}", late.expect_err("it is refused"));
    println!("the stock is {:?}", state.collection::<u32>("stock/").get("tea").await?);
    lock.release().await?;
    node.shutdown().await;
    std::fs::remove_dir_all(data)?;
    Ok(())
}
