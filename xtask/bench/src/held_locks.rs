//! `bench held-locks`: what locks cost that are only held.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use quorate_bench_report::{align_right, say, table, thousands};
use quorate_client::Client;
use quorate_tests::{Cluster, ClusterOptions, now};
use tokio::time::{Instant, interval, sleep};

use crate::system::CLUSTER;

/// The disk syncs of three nodes while one remote client holds many locks
///
/// The client takes the locks one after the other, spread over one renewal period. They have a TTL
/// of 10 s. The table shows the syncs of the busiest node, and the locks that the client has lost.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of locks: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1000,5000", value_parser = clap::value_parser!(u32).range(1..))]
    locks: Vec<u32>,
    /// Duration of each measurement in seconds.
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

const TTL: Duration = Duration::from_secs(10);

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        let mut table = table(&["locks", "syncs per second", "lost"]);
        for count in &self.locks {
            let (syncs, lost) = self.measure(*count).await?;
            table.add_row([thousands(f64::from(*count)), format!("{syncs:.1}"), lost.to_string()]);
        }
        align_right(&mut table, 0..=2);
        say(&table.to_string());
        Ok(())
    }

    async fn measure(&self, count: u32) -> Result<(f64, usize)> {
        let options =
            ClusterOptions { name: CLUSTER.into(), preset: None, ..ClusterOptions::default() };
        let cluster = Cluster::start(options)?;
        let follower = (cluster.ready() + 1) % cluster.len();
        let client = Client::builder().cluster_name(CLUSTER);
        let client = client.connect([cluster.cluster_address(follower)]).await?;
        let mut pace = interval(TTL / 3 / count);
        let mut locks = Vec::new();
        for number in 0..count {
            pace.tick().await;
            locks.push(client.lock(format!("shard/{number}"), TTL).await?);
        }
        sleep(TTL).await;

        let began = now();
        let before = syncs(&cluster)?;
        sleep(Duration::from_secs(self.seconds)).await;
        let counts = syncs(&cluster)?.into_iter().zip(before).map(|(after, before)| after - before);
        let most = counts.fold(0.0, f64::max);
        ensure!(most > 0.0, "no node has counted a sync");
        let lost = locks.iter().filter(|lock| lock.until() <= Instant::now()).count();
        Ok((most / (now() - began).as_secs_f64(), lost))
    }
}

/// The syncs of each node so far.
fn syncs(cluster: &Cluster) -> Result<Vec<f64>> {
    let count = |node| cluster.client(node).metric("quorate_disk_sync_duration_seconds_count", "");
    (0..cluster.len()).map(|node| count(node).context("a node has no metrics")).collect()
}
