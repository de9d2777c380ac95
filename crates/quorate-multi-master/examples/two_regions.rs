//! Two regions take writes while they are partitioned, and have the same data soon after they are
//! connected again.
//!
//! Run it: `cargo run -p quorate-multi-master --features tokio --example two_regions -- DIRECTORY`
//!
//! All five masters run in this process, with a journal each. The program carries their messages, so
//! that it can partition the regions. In production, `MultiMaster::start` opens sockets instead.

#![allow(clippy::print_stdout, reason = "an example prints")]

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quorate_core::{Clock as _, NodeId};
use quorate_multi_master::{Link, Merged, MultiMaster};
use quorate_tokio::{BootClock, MemoryPermit};
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

const MASTERS: [&str; 5] = ["east-1", "east-2", "east-3", "west-1", "west-2"];
const WRITERS: i64 = 50;
const WRITES: i64 = 100;

fn region(master: &NodeId) -> &str {
    master.as_str().split('-').next().unwrap_or_default()
}

struct Cluster {
    masters: Vec<(Merged, Arc<Link>)>,
    is_partitioned: Arc<AtomicBool>,
}

impl Cluster {
    async fn start(directory: PathBuf) -> Result<Self, Box<dyn Error>> {
        let ids = MASTERS.map(NodeId::new).into_iter().collect::<Result<BTreeSet<_>, _>>()?;
        let is_partitioned = Arc::new(AtomicBool::new(false));
        let mut queues = Vec::new();
        let mut receivers = Vec::new();
        for _ in &ids {
            let (queue, receiver) = mpsc::channel::<(NodeId, Bytes)>(10_000);
            queues.push(queue);
            receivers.push(receiver);
        }
        let mut masters = Vec::new();
        for (me, mut received) in ids.iter().cloned().zip(receivers) {
            let ids_of = ids.clone();
            let queues = queues.clone();
            let is_partitioned = Arc::clone(&is_partitioned);
            let from = me.clone();
            let send = move |to: &NodeId, bytes| {
                let is_lost = is_partitioned.load(Ordering::Relaxed) && region(to) != region(&from);
                if !is_lost && let Some(at) = ids_of.iter().position(|id| id == to) {
                    // A message is lost if the queue is full.
                    let _ = queues[at].try_send((from.clone(), bytes));
                }
            };
            let data_dir = directory.join(me.as_str());
            let (merged, link) = MultiMaster::start_over(me, data_dir, send).await?;
            link.masters(ids.clone()).await;
            let link = Arc::new(link);
            masters.push((merged, Arc::clone(&link)));
            tokio::spawn(async move {
                while let Some((from, bytes)) = received.recv().await {
                    link.received(from, &bytes, MemoryPermit::default()).await;
                }
            });
        }
        let cluster = Self { masters, is_partitioned };
        cluster.connect(|_, _| true).await;
        Ok(cluster)
    }

    /// Connects the masters for which `which` returns `true`.
    async fn connect(&self, which: impl Fn(&NodeId, &NodeId) -> bool) {
        for (merged, link) in &self.masters {
            for (peer, _) in self.masters.iter().filter(|(peer, _)| peer.id() != merged.id()) {
                if which(merged.id(), peer.id()) {
                    link.connected(peer.id().clone()).await;
                }
            }
        }
    }

    async fn partition(&self) {
        self.is_partitioned.store(true, Ordering::Relaxed);
        for (merged, link) in &self.masters {
            let others = self.masters.iter().map(|(peer, _)| peer.id());
            for peer in others.filter(|peer| region(peer) != region(merged.id())) {
                link.lost(peer.clone()).await;
            }
        }
    }

    async fn heal(&self) {
        self.is_partitioned.store(false, Ordering::Relaxed);
        self.connect(|a, b| region(a) != region(b)).await;
    }

    /// Waits until each master has counted `visits`.
    async fn wait_for(&self, visits: i64) {
        for (merged, _) in &self.masters {
            merged.wait_until(|merged| merged.count("visits") == visits).await;
        }
    }
}

/// Writes to one master from many tasks.
async fn write(merged: &Merged) -> Result<(), Box<dyn Error>> {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let merged = merged.clone();
        writers.spawn(async move {
            for n in 0..WRITES / 2 {
                merged.add("visits", 1).await?;
                merged.set(&format!("cart/{writer}/{n}"), merged.id().to_string()).await?;
            }
            Ok::<_, quorate_multi_master::WriteError>(())
        });
    }
    while let Some(done) = writers.join_next().await {
        done??;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = std::env::args().nth(1).ok_or("name a directory for the journals")?;
    let cluster = Cluster::start(directory.into()).await?;
    for (merged, _) in &cluster.masters {
        merged.wait_until(|merged| merged.status().iter().all(|other| other.reachable)).await;
    }
    let before = cluster.masters[0].0.count("visits");
    cluster.partition().await;
    let east = &cluster.masters[0].0;
    let west = &cluster.masters[4].0;
    let mut conflicts = east.conflicts();
    let (at_east, at_west) = tokio::join!(write(east), write(west));
    at_east.and(at_west)?;
    println!(
        "partitioned: {} visits in the east, {} in the west",
        east.count("visits"),
        west.count("visits")
    );
    let healed = BootClock.now();
    cluster.heal().await;
    cluster.wait_for(before + WRITERS * WRITES).await;
    let took = BootClock.now() - healed;
    println!("{} visits at all five masters, {took:?} after healing", east.count("visits"));
    let mut lost = 0;
    loop {
        match conflicts.try_recv() {
            Ok(_) => lost += 1,
            Err(TryRecvError::Lagged(missed)) => lost += missed,
            Err(_) => break,
        }
    }
    println!(
        "{lost} registers were set on both sides: the later value stayed, and both are reported"
    );
    Ok(())
}
