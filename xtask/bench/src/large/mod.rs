//! `bench large`: the memory, disk traffic and restart time of nodes with a large state.

mod load;
mod meter;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate_bench_report::{say, thousands};
use quorate_tests::{ClusterOptions, now};
use tokio::time::sleep;

use self::load::{Client, Data, SteadyWrites};
use self::meter::Meter;
use crate::programs;
use crate::system::System;

/// Memory, disk traffic and restarts with a large state, compared with etcd
///
/// The keys are written in transactions of 100, and then overwritten one and a half times in
/// scattered order. A follower then restarts, catches up after missing a quarter of the keys, and
/// loses its disk, the last two under steady writes. Needs Linux, and per node about four times
/// the data on the disk.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// The number of keys.
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    keys: u64,
    /// The size of each value in bytes.
    #[arg(long, value_name = "N", default_value_t = 256)]
    value_bytes: usize,
    /// The puts per second while a follower catches up.
    #[arg(long, value_name = "N", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    writes: u32,
    /// Run one quorate node instead of three. Implies `--alone`.
    #[arg(long)]
    single: bool,
    /// Leave etcd out.
    #[arg(long)]
    alone: bool,
    /// Measure this `quorated` instead of the current build.
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// How long a node may take to catch up.
const PATIENCE: Duration = Duration::from_secs(900);

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let data = Data::new(self.keys, self.value_bytes);
        let mut options = ClusterOptions::of(if self.single { 1 } else { 3 });
        options.preset = None;
        options.binary = self.binary.clone();
        if data.accounted_bytes() > 512 << 20 {
            options = options.with_flags(&["--max-state-size", "8GiB"]);
        }
        // The peak is what this measures. Earlier releases don't know the flag.
        if self.binary.is_none() {
            options.flags.push("--max-memory=0".to_owned());
        }
        let mut quorate = System::start("quorate", options)?;
        let measured = self.measure(&mut quorate, &data).await;
        measured.map_err(|why| format!("{why}\n{}", quorate.logs()))?;
        drop(quorate);
        if self.alone || self.single {
            return Ok(());
        }
        let etcd = programs::find("etcd").ok_or("install etcd, or pass --alone")?;
        self.measure(&mut System::etcd(&etcd).await?, &data).await
    }

    async fn measure(&self, system: &mut System, data: &Data) -> Result<(), String> {
        let keys = thousands(self.keys as f64);
        let mib = thousands((data.bytes() >> 20) as f64);
        say(&format!("\n{}: {keys} keys, {mib} MiB\n", system.name));
        say(meter::HEADER);
        let (nodes, leader) = system.leader().await?;
        let writer = Client::of(system, &nodes[leader]);

        let meter = Meter::start(system, &nodes);
        data.fill(&writer).await?;
        meter.finish("fill", system).await;

        let meter = Meter::start(system, &nodes);
        data.overwrite(&writer, self.keys / 2 * 3).await?;
        meter.finish("overwrite", system).await;

        let follower = (system.leader().await?.1 + 1) % nodes.len();
        let revision = writer.revision().await?;
        let client = Client::of(system, &nodes[follower]);
        system.kill(follower);
        system.start_node(follower)?;
        let meter = Meter::start(system, &nodes);
        wait_until(async || client.revision().await.is_ok_and(|own| own >= revision)).await?;
        meter.finish("restart", system).await;
        if self.single {
            return Ok(());
        }

        let (_, leader) = system.leader().await?;
        let writer = Client::of(system, &nodes[leader]);
        let follower = (leader + 1) % nodes.len();
        system.kill(follower);
        let meter = Meter::start(system, &nodes);
        data.overwrite(&writer, self.keys / 4).await?;
        meter.finish("a follower is away", system).await;
        self.catch_up("it catches up", system, follower, &writer, data).await?;

        // etcd needs a change of its members after the loss of a disk.
        if let Some(directory) = system.data_dir(follower) {
            system.kill(follower);
            std::fs::remove_dir_all(directory).map_err(|error| error.to_string())?;
            self.catch_up("it loses its disk", system, follower, &writer, data).await?;
        }
        Ok(())
    }

    /// Starts `follower` under steady writes, and waits until it lags by no more than a moment.
    async fn catch_up(
        &self,
        phase: &str,
        system: &mut System,
        follower: usize,
        leader: &Client,
        data: &Data,
    ) -> Result<(), String> {
        let nodes = system.addresses();
        system.start_node(follower)?;
        let meter = Meter::start(system, &nodes);
        let follower = Client::of(system, &nodes[follower]);
        let has_caught_up = async || {
            let Ok(revision) = leader.revision().await else { return false };
            sleep(Duration::from_millis(100)).await;
            follower.revision().await.is_ok_and(|own| own >= revision)
        };
        let writes = SteadyWrites::new(self.writes);
        tokio::select! {
            biased;
            caught_up = wait_until(has_caught_up) => caught_up?,
            stopped = writes.run(leader, data) => return Err(stopped),
        }
        let phase = format!("{phase}, under {} puts/s", thousands(writes.per_second()));
        meter.finish(&phase, system).await;
        Ok(())
    }
}

async fn wait_until(condition: impl AsyncFn() -> bool) -> Result<(), String> {
    let end = now() + PATIENCE;
    while !condition().await {
        if now() >= end {
            return Err("a node has not caught up".to_owned());
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
