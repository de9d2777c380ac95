//! `bench memory`: how close nodes come to their memory limit when they are filled until they refuse.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use quorate::parts::{Query, ReadLevel};
use quorate_bench_report::{align_right, memory_mib, peak_memory_mib, say, table, thousands};
use quorate_client::{Client, Failure, Rejection};
use quorate_tests::ClusterOptions;
use tokio::time::sleep;

use crate::paused_process::PausedProcess;
use crate::report::progress;
use crate::system::{CLUSTER, System};

/// The memory of three nodes that are filled until they refuse
///
/// Each kind of key gets a new cluster. Once it is full, all keys are overwritten again and again:
/// first while a follower is down, and then while it catches up on a twentieth of its time. At last,
/// all nodes are killed and restarted. The benchmark fails if a node exceeds its limit, or uses
/// less than a third of it when writes are refused. Needs Linux.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// The memory limit of each node.
    #[arg(long, value_name = "MIB", default_value_t = 256)]
    limit: u32,
    /// Measure this `quorated` instead of the current build.
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// One kind of key. Its name has 20 bytes.
struct Kind {
    name: &'static str,
    value_bytes: usize,
    ttl: Option<Duration>,
    callers: u64,
}

const KINDS: [Kind; 4] = [
    Kind { name: "1 byte", value_bytes: 1, ttl: None, callers: 256 },
    Kind {
        name: "1 byte, TTL",
        value_bytes: 1,
        ttl: Some(Duration::from_secs(3_600)),
        callers: 256,
    },
    Kind { name: "2 KiB", value_bytes: 2 << 10, ttl: None, callers: 64 },
    Kind { name: "500 KiB", value_bytes: 500 << 10, ttl: None, callers: 4 },
];

const MIB: f64 = (1 << 20) as f64;

/// The phases after the fill.
const PHASES: [&str; 3] = ["overwrites", "slow catch-up", "restart"];

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        let columns = ["values", "keys", "bytes per key", "MiB when full"];
        let mut table = table(&[&columns[..], &PHASES].concat());
        let mut faults = Vec::new();
        let bar = progress(KINDS.len());
        for kind in &KINDS {
            let mut system = self.start()?;
            let figures = measure(&mut system, kind).await;
            let figures = figures.with_context(|| format!("{}\n{}", kind.name, system.logs()))?;
            if figures.peaks.iter().any(|peak| *peak > self.limit.into()) {
                faults.push(format!("{}: a node exceeded its limit", kind.name));
            }
            if figures.full < f64::from(self.limit) / 3.0 {
                faults.push(format!("{}: the leader refused too early", kind.name));
            }
            let row = [figures.keys as f64, figures.key_bytes, figures.full];
            let row = row.into_iter().chain(figures.peaks).map(thousands);
            table.add_row([kind.name.to_owned()].into_iter().chain(row));
            bar.inc(1);
        }
        bar.finish_and_clear();
        align_right(&mut table, 1..=6);
        say(&format!("{table}\nThe last three columns are the peak of any node so far, in MiB."));
        ensure!(faults.is_empty(), "{}", faults.join("; "));
        Ok(())
    }

    fn start(&self) -> Result<System> {
        let flags = vec![format!("--max-memory={}MiB", self.limit)];
        let binary = self.binary.clone();
        let options = ClusterOptions { flags, binary, preset: None, ..ClusterOptions::default() };
        System::start("quorate", options).map_err(Error::msg)
    }
}

struct Figures {
    keys: u64,
    /// What the fill has added to the memory of the leader, with its log, divided by the keys.
    key_bytes: f64,
    /// The memory of the leader at its first refusal, in MiB.
    full: f64,
    /// The peak of any node after each of the [`PHASES`], in MiB.
    peaks: [f64; 3],
}

async fn measure(system: &mut System, kind: &Kind) -> Result<Figures> {
    let (_, leader) = system.leader().await.map_err(Error::msg)?;
    let follower = (leader + 1) % 3;
    let writer = Writer { client: connect(system, leader).await?, kind };
    let pid = system.pids()[leader];
    let idle = memory_mib(pid);
    let keys = writer.fill().await?;
    let full = memory_mib(pid);
    let key_bytes = (full - idle) * MIB / keys as f64;

    let highest = Cell::new(0.0);
    let peak = |system: &System| {
        let peaks = system.pids().into_iter().map(peak_memory_mib);
        highest.set(peaks.fold(highest.get(), f64::max));
        highest.get()
    };
    peak(system);
    system.kill(follower);
    writer.overwrite(keys, 2).await?;
    let overwritten = peak(system);

    system.start_node(follower).map_err(Error::msg)?;
    tokio::select! {
        written = writer.overwrite(keys, 4) => written?,
        stopped = throttle(system.pids()[follower]) => stopped?,
    }
    wait_for_all(system).await?;
    let caught_up = peak(system);

    for node in 0..3 {
        system.kill(node);
    }
    for node in 0..3 {
        system.start_node(node).map_err(Error::msg)?;
    }
    wait_for_all(system).await?;
    Ok(Figures { keys, key_bytes, full, peaks: [overwritten, caught_up, peak(system)] })
}

struct Writer<'a> {
    client: Client,
    kind: &'a Kind,
}

impl Writer<'_> {
    /// Writes new keys until one is refused, and returns their number.
    async fn fill(&self) -> Result<u64> {
        let mut keys = 0;
        loop {
            let round = keys..keys + self.kind.callers;
            match try_join_all(round.map(|number| self.set(number))).await {
                Ok(_) => keys += self.kind.callers,
                Err(error)
                    if matches!(
                        error.failure(),
                        Some(Failure::Rejected(Rejection::Full { .. }))
                    ) =>
                {
                    return Ok(keys);
                }
                Err(error) => bail!(error),
            }
        }
    }

    async fn overwrite(&self, keys: u64, times: u64) -> Result<()> {
        let write_share = async |caller| {
            for number in (caller..keys * times).step_by(self.kind.callers as usize) {
                self.set(number % keys).await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..self.kind.callers).map(write_share)).await.map(drop)
    }

    /// Consecutive numbers give keys that are far apart, as random IDs do.
    async fn set(&self, number: u64) -> Result<(), quorate::Error> {
        let key = format!("key/{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let value = vec![b'v'; self.kind.value_bytes];
        match self.kind.ttl {
            Some(ttl) => self.client.set_with_ttl(key, value, ttl).await.map(drop),
            None => self.client.set(key, value).await.map(drop),
        }
    }
}

async fn connect(system: &System, node: usize) -> Result<Client> {
    let address = system.cluster_address(node).context("the system is not quorate")?;
    Ok(Client::builder().cluster_name(CLUSTER).connect([address]).await?)
}

/// Lets the process run for a twentieth of the time.
async fn throttle(pid: u32) -> Result<()> {
    loop {
        sleep(Duration::from_millis(10)).await;
        let _paused = PausedProcess::pause(pid).map_err(Error::msg)?;
        sleep(Duration::from_millis(190)).await;
    }
}

/// Waits until every node has applied a new write.
async fn wait_for_all(system: &System) -> Result<()> {
    let (_, leader) = system.leader().await.map_err(Error::msg)?;
    connect(system, leader).await?.delete("key/0000000000000000").await?;
    for node in 0..3 {
        let query = Query::Get { key: "key/0".into() };
        connect(system, node).await?.read(query, ReadLevel::Linearizable).await?;
    }
    Ok(())
}
