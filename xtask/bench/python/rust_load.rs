//! The Rust node of `compare.py`, which describes its arguments and commands.

use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::Context as _;
use quorate::{Config, Node};
use tokio::task::JoinSet;
use tokio::time::Instant;

#[tokio::main(worker_threads = 1)]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [own, seeds] = &arguments[..] else { anyhow::bail!("compare.py starts this program") };
    let config = Config::builder().data_dir(".").flag("bind", own).flag("seeds", seeds).build()?;
    let node = Node::builder(config).start().await?;
    for line in io::stdin().lines() {
        let line = line?;
        let (tasks, seconds) = line.split_once(' ').context("a command has two numbers")?;
        let end = Instant::now() + Duration::from_secs_f64(seconds.parse()?);
        let leads = node.cluster().leader_node().is_some_and(|it| it.node_id == *node.id());
        let mut writers = JoinSet::new();
        for task in 0..if leads { tasks.parse()? } else { 0 } {
            let state = node.state();
            let key = format!("k{task}");
            writers.spawn(async move {
                let mut writes = 0_u64;
                while Instant::now() < end {
                    writes += u64::from(state.set(&key, vec![b'x'; 100]).await.is_ok());
                }
                writes
            });
        }
        writeln!(io::stdout(), "{}", writers.join_all().await.iter().sum::<u64>())?;
    }
    Ok(())
}
