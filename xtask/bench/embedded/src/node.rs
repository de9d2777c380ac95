//! The process of a node. It reads orders from standard input, one line of JSON each, and answers each
//! of them with a line on standard output.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use quorate_bench_report::say;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines, Stdin, stdin};

use crate::in_hiqlite::{Cache, Sqlite};
use crate::in_openraft::Openraft;
use crate::in_quorate::{self, OwnStateMachine, Quorate};
use crate::load::{self, Load};
use crate::system::{Embedded, System};

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    #[arg(long)]
    pub(crate) system: System,
    /// The position of this node among all nodes, from 0.
    #[arg(long)]
    pub(crate) number: usize,
    #[arg(long)]
    pub(crate) directory: PathBuf,
    /// The ports of all nodes, with the same number of ports for each.
    #[arg(long, value_delimiter = ',')]
    pub(crate) ports: Vec<u16>,
}

/// An order of the benchmark.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Answers with the [`Status`](crate::system::Status).
    Status,
    /// Writes every key.
    Fill,
    /// Runs a load, and answers with its [`Sample`](crate::load::Sample).
    Run(Load, Duration),
    /// Writes until a write is confirmed, and answers [`CONFIRMED`](Self::CONFIRMED). Ends without an
    /// answer when the next order arrives.
    Write,
}

impl Order {
    /// The answer to [`Write`](Self::Write). No other answer looks like it.
    pub(crate) const CONFIRMED: &str = "\"confirmed\"";
}

/// Runs a node until standard input ends, which also happens when the benchmark dies.
#[tokio::main]
pub(crate) async fn run(arguments: &NodeArgs) -> Result<()> {
    let NodeArgs { system, number, directory, ports } = arguments;
    let quorate = || in_quorate::builder(*number, directory, ports);
    match system {
        System::Quorate => serve(Quorate::start(quorate()?).await?).await,
        System::QuorateShared => serve(Quorate::start(quorate()?.share_runtime()).await?).await,
        System::QuorateSharedStateMachine => {
            serve(OwnStateMachine::start(quorate()?.share_runtime()).await?).await
        }
        System::QuorateStateMachine => serve(OwnStateMachine::start(quorate()?).await?).await,
        System::HiqliteSqlite => serve(Sqlite::start(*number, directory, ports).await?).await,
        System::HiqliteCache => serve(Cache::start(*number, directory, ports).await?).await,
        System::Openraft => serve(Openraft::start(*number, directory, ports).await?).await,
    }
}

async fn serve(node: impl Embedded) -> Result<()> {
    let mut orders = BufReader::new(stdin()).lines();
    let mut next = next_order(&mut orders).await?;
    while let Some(order) = next {
        match order {
            Order::Status => answer(&node.status().await)?,
            Order::Fill => answer(&load::fill(&node).await?)?,
            Order::Run(load, measured) => answer(&load.run(&node, measured).await?)?,
            Order::Write => {
                tokio::select! {
                    () = load::write_until_confirmed(&node) => say(Order::CONFIRMED),
                    order = next_order(&mut orders) => {
                        next = order?;
                        continue;
                    }
                }
            }
        }
        next = next_order(&mut orders).await?;
    }
    Ok(())
}

async fn next_order(orders: &mut Lines<BufReader<Stdin>>) -> Result<Option<Order>> {
    let line = orders.next_line().await?;
    line.map(|line| serde_json::from_str(&line).with_context(|| line.clone())).transpose()
}

fn answer(answer: &impl Serialize) -> Result<()> {
    say(&serde_json::to_string(answer)?);
    Ok(())
}
