//! Three voters elect a leader. The leader stops, and another voter takes over.
//! Run it: `cargo run -p quorate-examples --example elect_a_leader -- DIRECTORY`
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate-election = { git = "REPOSITORY", features = ["tokio"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use quorate_election::{Election, Leader, NodeId, Options, Term};

const VOTERS: [(&str, &str); 3] =
    [("anna", "127.0.0.1:7181"), ("bert", "127.0.0.1:7182"), ("cleo", "127.0.0.1:7183")];

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let directory = std::env::args().nth(1).context("name a directory for the votes")?;
    let directory = PathBuf::from(directory);
    let voters = VOTERS.map(|(name, address)| NodeId::new(name).map(|id| (id, address)));
    let voters = voters.into_iter().collect::<Result<Vec<_>, _>>()?;
    let mut nodes = Vec::new();
    // All three run in this process. In a real cluster each process starts one of them.
    for (id, address) in &voters {
        let options = Options::new("example", id.clone(), directory.join(id.as_str()));
        let options = options.bind(address.parse()?).voters(voters.clone());
        nodes.push(Election::start(options).await?);
    }
    let first = leader_after(&nodes[0], Term::ZERO).await?;
    println!("{} leads in term {}", first.node, first.term);
    let index = nodes.iter().position(|node| *node.id() == first.node);
    nodes.remove(index.context("the leader is one of the voters")?).stop().await;
    // Send the term with each write to other systems: they can then refuse a former leader by its
    // lower term.
    let next = leader_after(&nodes[0], first.term).await?;
    println!("{} has stopped: {} leads in term {}", first.node, next.node, next.term);
    for voter in nodes {
        voter.stop().await;
    }
    Ok(())
}

/// Waits until `node` knows a leader of a higher term than `term`.
async fn leader_after(node: &Election, term: Term) -> anyhow::Result<Leader> {
    let mut known = node.leader();
    loop {
        match known {
            Some(leader) if leader.term > term => return Ok(leader),
            _ => {
                let changed = node.changed(known.as_ref()).await;
                known = changed.map_err(|end| anyhow!("the node has ended: {end:?}"))?;
            }
        }
    }
}
