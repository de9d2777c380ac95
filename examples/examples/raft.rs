//! Three nodes elect a leader and sell from one stock. The leader stops, and the next one takes over.
//! Run it: `cargo run -p quorate-examples --example raft -- DIRECTORY`; the next run continues with the last stock.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate-raft = { git = "REPOSITORY", features = ["tokio"] }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::path::PathBuf;

use anyhow::Context as _;
use quorate_raft::{Applied, NodeId, Options, Raft, StateMachine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Stock {
    left: u32,
}

impl StateMachine for Stock {
    /// How many to sell.
    type Command = u32;
    /// What is left; `None` if there was not enough.
    type Reply = Option<u32>;
    fn apply(&mut self, _: Applied, amount: u32) -> Option<u32> {
        self.left = self.left.checked_sub(amount)?;
        Some(self.left)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let root = PathBuf::from(std::env::args().nth(1).context("name a directory for the data")?);
    let members = [("a", "127.0.0.1:7181"), ("b", "127.0.0.1:7182"), ("c", "127.0.0.1:7183")]
        .map(|(name, address)| (NodeId::new(name).expect("the name of a node"), address));
    // In a real cluster each process starts one of them.
    let mut nodes = Vec::new();
    for (me, address) in members.clone() {
        let options = Options::new("shop", me.clone(), root.join(me.as_str()));
        let options = options.bind(address.parse()?).bootstrap(members.clone());
        nodes.push(Raft::start(options, Stock { left: 100 }).await?);
    }
    while nodes.len() > 1 {
        let leader = nodes[0].wait_for_leader().await.context("the node runs")?;
        let at = nodes.iter().position(|node| *node.id() == leader).context("it is here")?;
        println!("{leader} leads and sells 3: {:?} left", nodes[at].apply(3).await?);
        nodes.remove(at).stop().await;
    }
    Ok(())
}
