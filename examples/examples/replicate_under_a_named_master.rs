//! Three nodes replicate a sum. There is no election: the program names the master, and then another one.
//! Run it: `cargo run -p quorate-examples --example replicate_under_a_named_master -- DIRECTORY`; the next run continues with the last sum.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! bytes = "1"
//! quorate-replication = { git = "REPOSITORY", features = ["tokio"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use quorate_replication::{
    Applied, FixedMaster, MasterNomination, MasterSource, NamedMaster, NodeId, Options,
    RawStateMachine, Replicated, RestoreError, Running,
};

/// A sum; commands are numbers to add, as text.
#[derive(Default)]
struct Sum(i64);

impl RawStateMachine for Sum {
    fn apply(&mut self, _: Applied, command: &[u8]) -> Bytes {
        // A command that is not a number changes nothing. All nodes must treat it alike.
        let number = std::str::from_utf8(command).ok().and_then(|text| text.parse::<i64>().ok());
        self.0 = self.0.wrapping_add(number.unwrap_or(0));
        self.0.to_string().into()
    }

    fn snapshot(&self) -> Bytes {
        self.0.to_le_bytes().to_vec().into()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let bytes = snapshot.try_into().map_err(|_| RestoreError("not eight bytes".to_owned()))?;
        self.0 = i64::from_le_bytes(bytes);
        Ok(())
    }

    fn digest(&self) -> u64 {
        self.0.cast_unsigned()
    }
}

const NODES: [(&str, &str); 3] =
    [("anna", "127.0.0.1:7171"), ("bert", "127.0.0.1:7172"), ("cleo", "127.0.0.1:7173")];
const WITHIN: Duration = Duration::from_secs(10);

/// Starts all three nodes in this process. In a real cluster each process starts one of them. The
/// data directory must survive a reboot: if a first member returns without its data, confirmed
/// writes can be lost.
async fn start(
    root: &Path,
    source: impl Fn() -> Box<dyn MasterSource>,
) -> anyhow::Result<Vec<Running<Sum>>> {
    let members = NODES.map(|(name, address)| NodeId::new(name).map(|id| (id, address)));
    let members = members.into_iter().collect::<Result<Vec<_>, _>>()?;
    let mut nodes = Vec::new();
    for (id, address) in &members {
        let options =
            Options::new("sum", id.clone(), root.join(id.as_str())).bind(address.parse()?);
        let options = options.bootstrap(members.clone());
        nodes.push(Replicated::start(options, Sum::default(), source()).await?);
    }
    Ok(nodes)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let root = std::env::args().nth(1).context("name a directory for the data")?;
    let root = PathBuf::from(root);
    let anna = NodeId::new("anna")?;
    let bert = NodeId::new("bert")?;

    // A fixed master, as from a configuration file. It must be the same on all nodes.
    let nodes = start(&root, || Box::new(FixedMaster::new(anna.clone()))).await?;
    nodes[0].wait_for_leader(&anna).await;
    println!("anna adds 4: {:?}", nodes[0].propose("4", WITHIN).await?);
    println!("bert is not the master and adds 5: {:?}", nodes[1].propose("5", WITHIN).await);
    for replica in nodes {
        replica.stop().await;
    }

    // A master that can change: named by an operator or a lock service. The higher number counts.
    let master = NamedMaster::new();
    master.name(MasterNomination::new(1, anna.clone()));
    let nodes = start(&root, || Box::new(master.clone())).await?;
    nodes[0].wait_for_leader(&anna).await;
    println!("after a restart anna adds 1: {:?}", nodes[0].propose("1", WITHIN).await?);
    master.name(MasterNomination::new(2, bert.clone()));
    nodes[1].wait_for_leader(&bert).await;
    println!("bert is master now and has {}", nodes[1].read(|sum| sum.0, WITHIN).await?);
    println!("bert adds 10: {:?}", nodes[1].propose("10", WITHIN).await?);
    for replica in nodes {
        replica.stop().await;
    }
    Ok(())
}
