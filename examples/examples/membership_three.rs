//! Three nodes find one another by gossip, and each prints which members it sees.
//! Run it: `cargo run -p quorate-examples --example membership_three`
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate-membership = { git = "REPOSITORY", features = ["tokio"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use quorate_membership::{Membership, NodeId, Options};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = |name| anyhow::Ok(Options::new("example").id(NodeId::new(name)?));
    let anna = Membership::start(options("anna")?).await?;
    // Anna is the seed: the address at which the others find the cluster.
    let seed = anna.advertised().to_owned();
    let bert = Membership::start(options("bert")?.seeds([&seed])).await?;
    let cleo = Membership::start(options("cleo")?.seeds([&seed])).await?;
    for node in [&anna, &bert, &cleo] {
        let mut events = node.events();
        while node.members().alive().count() < 3 && events.next().await.is_some() {}
        let names: Vec<_> = node.members().alive().map(|member| member.id.to_string()).collect();
        println!("{} sees {}", node.id(), names.join(", "));
    }
    for node in [cleo, bert, anna] {
        node.leave().await?;
    }
    Ok(())
}
