//! Three processes sell from one stock. Kill the leader: the others continue, and each sale counts once.
//!
//! ```sh
//! export CLUSTER_SEED_NODES=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
//! for n in 1 2 3; do
//!   CLUSTER_NODE_ID=n$n CLUSTER_PORT=700$n CLUSTER_DATA_DIR=/tmp/n$n cargo run -p quorate-examples --example own_state_machine &
//! done
//! ```
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use quorate::state::Applied;
use quorate::{Config, Node, StateMachine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Stock {
    left: u32,
}

#[derive(Serialize, Deserialize)]
struct Sell {
    amount: u32,
}

impl StateMachine for Stock {
    type Command = Sell;
    /// What is left; `None` if there was not enough.
    type Reply = Option<u32>;
    fn apply(&mut self, _: Applied, Sell { amount }: Sell) -> Option<u32> {
        self.left = self.left.checked_sub(amount)?;
        Some(self.left)
    }
}

#[tokio::main]
pub async fn main() -> anyhow::Result<()> {
    let config = Config::builder().environment(std::env::vars()).build()?;
    let node =
        Node::builder(config).state_machine("stock", Stock { left: 1_000_000 }).start().await?;
    let stock = node.machine().within(std::time::Duration::from_secs(60));
    while let Some(left) = stock.apply(Sell { amount: 1 }).await? {
        let leader = node.cluster().leader_node().map(|leader| leader.node_id);
        println!("{left} left, leader {leader:?}");
    }
    node.shutdown().await;
    Ok(())
}
