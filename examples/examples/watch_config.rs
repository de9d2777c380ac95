//! A program that watches its configuration for changes.
//! Run it: `cargo run -p quorate-examples --example watch_config`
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

use quorate::{Config, Event, Node};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let data = std::env::temp_dir().join(format!("quorate-watch-config-{}", std::process::id()));
    let config = Config::builder()
        .node_id("alone")
        .data_dir(&data)
        .bind("127.0.0.1:0".parse()?)
        .enable_state()
        .build()?;
    let node = Node::builder(config).start().await?;
    let state = node.state().within(Duration::from_secs(30));
    let settings = state.collection::<u32>("config/");
    settings.set("workers", &4).await?;

    let mut events = settings.watch();
    println!("{:?}", events.next().await.transpose()?); // the current settings
    let operator = tokio::spawn(async move {
        settings.set("workers", &8).await?;
        settings.delete("workers").await
    });
    while let Some(event) = events.next().await {
        match event {
            Err(error) => eprintln!("{error}"), // the stream continues
            Ok(Event::Reset(all)) => println!("the settings are now {all:?}"),
            Ok(Event::Set(name, value)) => println!("{name} is now {value}"),
            Ok(Event::Delete(name)) => {
                println!("{name} was deleted");
                break;
            }
        }
    }
    operator.await??;
    node.shutdown().await;
    std::fs::remove_dir_all(data)?;
    Ok(())
}
