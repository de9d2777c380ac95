//! `bench merged`: the cost of multi-master data that was written and deleted, and of masters without work.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use quorate_bench_report::{memory_mib, say, thousands};
use quorate_core::NodeId;
use quorate_multi_master::{Merged, MultiMaster, Options};
use quorate_tests::{Network, free_port, now};
use tokio::task::JoinSet;

/// The cost of multi-master data that was written and deleted, and of masters without work
///
/// Two masters run in this process, with a journal each in a new directory. First they are equal and idle.
/// Then one of them writes keys with values of 16 bytes and deletes them.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Number of keys.
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    keys: u64,
    /// How long the idle traffic is measured, in seconds.
    #[arg(long, value_name = "N", default_value_t = 60)]
    idle: u64,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let directory = tempfile::tempdir().map_err(|error| error.to_string())?;
        // The network has a runtime of its own, which cannot start on a thread of this one.
        let prepared =
            tokio::task::spawn_blocking(seats).await.map_err(|error| error.to_string())?;
        let (network, seats) = prepared.map_err(|error| error.to_string())?;
        let [first, second] = start(directory.path(), seats).await?;
        // A master without data takes writes only after it has reached another one.
        equal(&first, &second).await?;

        let before = network.traffic().streamed;
        tokio::time::sleep(Duration::from_secs(self.idle)).await;
        let bytes = (network.traffic().streamed - before) as f64 / self.idle as f64;
        say(&format!("idle: {bytes:.1} bytes per second between two equal masters"));

        let report = |what: &str, took: Duration| {
            let memory = memory_mib(std::process::id());
            let disk = mib(directory.path());
            let took = took.as_secs_f64();
            say(&format!("{what}: {took:.1} s, {memory:.0} MiB of memory, {disk:.0} MiB of disk"));
        };
        report("at the start", Duration::ZERO);
        let keys = thousands(self.keys as f64);
        // The second round shows whether the first round has left memory or disk in use.
        for is_deletion in [false, true, false, true] {
            let begun = now();
            write_all(&first, self.keys, is_deletion).await?;
            equal(&first, &second).await?;
            let what = if is_deletion { "deleted" } else { "written" };
            report(&format!("{keys} keys {what}, both masters"), now() - begun);
            if is_deletion {
                tokio::time::sleep(FORGOTTEN_AFTER).await;
                report("when the deletions are forgotten", FORGOTTEN_AFTER);
            }
        }
        Ok(())
    }
}

/// The two masters with the addresses that they bind and advertise, behind a network that counts.
fn seats() -> std::io::Result<(Network, [Seat; 2])> {
    let network = Network::new(1)?;
    let seat = |name: &str| {
        let bound = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let advertised = network.attach(name, bound)?;
        let id = NodeId::new(name).map_err(std::io::Error::other)?;
        Ok::<_, std::io::Error>(Seat { id, bound, advertised })
    };
    let seats = [seat("a")?, seat("b")?];
    Ok((network, seats))
}

struct Seat {
    id: NodeId,
    bound: SocketAddr,
    advertised: SocketAddr,
}

async fn start(directory: &Path, [a, b]: [Seat; 2]) -> Result<[Merged; 2], String> {
    let masters = [&a, &b].map(|seat| (seat.id.clone(), seat.advertised.to_string()));
    let start = async |seat: Seat| {
        let folder = directory.join(seat.id.as_str());
        let options = Options::new("bench", seat.id, folder).bind(seat.bound);
        let started = MultiMaster::start(options.masters(masters.clone())).await;
        started.map_err(|error| error.to_string())
    };
    Ok([start(a).await?, start(b).await?])
}

/// Waits until both masters have the data of each other.
async fn equal(first: &Merged, second: &Merged) -> Result<(), String> {
    let end = now() + PATIENCE;
    while [first, second].iter().any(|it| it.status().iter().any(|other| other.lag != Some(0))) {
        if now() > end {
            return Err(format!("the masters are not equal after {PATIENCE:?}"));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Writes or deletes `keys` keys, with many calls at once.
async fn write_all(master: &Merged, keys: u64, is_deletion: bool) -> Result<(), String> {
    let next = Arc::new(std::sync::atomic::AtomicU64::new(0));
    let mut writers = JoinSet::new();
    for _ in 0..WRITERS {
        let master = master.clone();
        let next = Arc::clone(&next);
        writers.spawn(async move {
            loop {
                let key = next.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                if key >= keys {
                    return Ok(());
                }
                let name = format!("key/{key}");
                if is_deletion {
                    master.delete(&name).await?;
                } else {
                    master.set(&name, format!("{key:016}")).await?;
                }
            }
        });
    }
    while let Some(ended) = writers.join_next().await {
        let ended: Result<(), quorate_multi_master::WriteError> =
            ended.map_err(|error| error.to_string())?;
        ended.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// The size of all files below `directory`.
fn mib(directory: &Path) -> f64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => mib(&entry.path()),
        Ok(about) => about.len() as f64 / f64::from(1 << 20),
        Err(_) => 0.0,
    };
    entries.map(size).sum()
}

/// Masters exchange their version vectors every 10 s. Then they forget the deletions that all masters have.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(15);
const WRITERS: usize = 1_000;
const PATIENCE: Duration = Duration::from_secs(300);
