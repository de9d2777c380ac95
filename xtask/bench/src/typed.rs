//! `bench typed`: what a collection costs beyond the raw calls and their JSON.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use quorate::{Collection, Config, Node, State};
use quorate_bench_report::{say, thousands};
use quorate_tests::{free_port, now};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

/// Typed reads and writes, compared with the raw calls plus their JSON
///
/// One node runs in this process, with its journal in a new directory. Raw and typed measurements
/// alternate, and the report has the medians.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of concurrent tasks: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,64")]
    tasks: Vec<usize>,
    /// Number of rounds; each measurement takes a second.
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Product {
    name: String,
    cents: u32,
    stock: u32,
}

#[derive(Debug, Clone, Copy)]
enum Call {
    RawSet,
    Set,
    RawGet,
    Get,
}

impl Bench {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let config = Config::builder().data_dir(directory.path()).bind(address).enable_state();
        let node = Node::builder(config.build()?).start().await?;
        for (name, raw, typed) in
            [("set", Call::RawSet, Call::Set), ("get", Call::RawGet, Call::Get)]
        {
            for &tasks in &self.tasks {
                let mut pairs = Vec::new();
                for _ in 0..self.rounds {
                    pairs.push((
                        rate(node.state(), raw, tasks).await?,
                        rate(node.state(), typed, tasks).await?,
                    ));
                }
                let median = |of: fn(&(f64, f64)) -> f64| {
                    let mut values: Vec<f64> = pairs.iter().map(of).collect();
                    values.sort_by(f64::total_cmp);
                    values[values.len() / 2]
                };
                let raw = thousands(median(|pair| pair.0));
                let typed = thousands(median(|pair| pair.1));
                let cost = median(|(raw, typed)| raw / typed);
                say(&format!(
                    "{name}, {tasks} tasks: raw {raw}/s, typed {typed}/s; a typed call takes {cost:.2} times as long"
                ));
            }
        }
        node.shutdown().await;
        Ok(())
    }
}

/// The calls that `tasks` complete in one second.
async fn rate(state: State, call: Call, tasks: usize) -> anyhow::Result<f64> {
    let end = now() + Duration::from_secs(1);
    let work = |task: usize| {
        let state = state.clone();
        let key = task.to_string();
        async move {
            let products = state.collection("product/");
            let product = Product { name: "x".repeat(220), cents: 450, stock: 50 };
            let mut calls = 0.0;
            while now() < end {
                perform(call, &state, &products, (&key, &product)).await?;
                calls += 1.0;
            }
            anyhow::Ok(calls)
        }
    };
    (0..tasks).map(work).collect::<JoinSet<_>>().join_all().await.into_iter().sum()
}

async fn perform(
    call: Call,
    state: &State,
    products: &Collection<Product>,
    (key, product): (&str, &Product),
) -> anyhow::Result<()> {
    match call {
        Call::RawSet => {
            drop(state.set(format!("product/{key}"), serde_json::to_vec(product)?).await?);
        }
        Call::Set => products.set(key, product).await?,
        Call::RawGet => {
            let item = state.get(format!("product/{key}")).await?.context("the key was written")?;
            std::hint::black_box(serde_json::from_slice::<Product>(&item.value)?);
        }
        Call::Get => drop(std::hint::black_box(products.get(key).await?)),
    }
    Ok(())
}
