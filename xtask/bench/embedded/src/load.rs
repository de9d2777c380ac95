//! The loads: tasks that send their next request after the previous answer.

use std::fmt;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Error, Result};
use clap::ValueEnum;
use hdrhistogram::Histogram;
use quorate_core::Rng;
use quorate_tests::now;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, consume_budget};
use tokio::time::sleep;

use crate::system::Embedded;

/// The size of every value, in bytes.
const VALUE_BYTES: usize = 256;

/// The number of keys.
const KEYS: u64 = 10_000;

/// The time before each measurement, under the same load.
const WARM_UP: Duration = Duration::from_millis(500);

/// The kind of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub(crate) enum Work {
    /// A put of a random key.
    Put,
    /// A linearizable get of a random key.
    Get,
    /// A get of a random key from the data of the node.
    LocalGet,
    /// An acquire and a release of the same lock by all tasks.
    Lock,
    /// An increment of the same counter by all tasks.
    Update,
    /// The same in a transaction.
    #[value(skip)]
    Transact,
    /// A transaction that takes 2 s, and then a pause of 0.5 s.
    #[value(skip)]
    SlowTransact,
    /// About 25 updates a second.
    #[value(skip)]
    SteadyUpdate,
}

/// The processes in which the tasks of a load run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Place {
    Leader,
    Follower,
    All,
}

/// Some tasks with the same kind of requests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) work: Work,
    tasks: u64,
    pub(crate) place: Place,
}

/// All loads, in the order of the table.
pub(crate) const LOADS: [Load; 12] = [
    Load::at_leader(Work::Put, 1),
    Load::at_leader(Work::Put, 64),
    Load::at_leader(Work::Put, 256),
    Load::at_leader(Work::Get, 1),
    Load::at_leader(Work::Get, 64),
    Load { work: Work::Get, tasks: 1, place: Place::Follower },
    Load::at_leader(Work::LocalGet, 64),
    Load::at_leader(Work::Lock, 1),
    Load::at_leader(Work::Lock, 8),
    Load::at_leader(Work::Update, 1),
    Load::at_leader(Work::Update, 64),
    Load { work: Work::Update, tasks: 192, place: Place::All },
];

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.work {
            Work::Put => "put",
            Work::Get => "linearizable get",
            Work::LocalGet => "local get",
            Work::Lock => "lock and unlock",
            Work::Update => "update of one key",
            Work::Transact => "transaction",
            Work::SlowTransact => "transaction of 2 s",
            Work::SteadyUpdate => "25 updates a second",
        };
        let tasks = if self.tasks == 1 { "task" } else { "tasks" };
        let place = match self.place {
            Place::Leader => "",
            Place::Follower => " on a follower",
            Place::All => " on all nodes",
        };
        write!(f, "{what}, {} {tasks}{place}", self.tasks)
    }
}

/// The result of a load.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Sample {
    /// Answers per second.
    pub(crate) per_second: f64,
    /// Median and 99th percentile of the latencies, in nanoseconds.
    pub(crate) p50: u64,
    pub(crate) p99: u64,
    /// The longest of all requests, in nanoseconds. It shows whether a task starves.
    pub(crate) slowest: u64,
    /// The number of answers, including those of the warm-up.
    pub(crate) answers: u64,
}

impl Sample {
    /// The result of two nodes together. The latencies are those of the slower one.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            per_second: self.per_second + other.per_second,
            p50: self.p50.max(other.p50),
            p99: self.p99.max(other.p99),
            slowest: self.slowest.max(other.slowest),
            answers: self.answers + other.answers,
        }
    }
}

impl Load {
    pub(crate) const fn at_leader(work: Work, tasks: u64) -> Self {
        Self { work, tasks, place: Place::Leader }
    }

    pub(crate) fn is_lone_write(self) -> bool {
        self.work == Work::Put && self.tasks == 1
    }

    /// The share of this load that the node at `place`, out of `nodes`, runs.
    pub(crate) const fn share(self, place: usize, nodes: usize) -> Self {
        Self { tasks: (self.tasks + place as u64) / nodes as u64, ..self }
    }

    /// Runs the load on `node`. Measures for `measured`, after a warm-up.
    pub(crate) async fn run(self, node: &impl Embedded, measured: Duration) -> Result<Sample> {
        let start = now() + WARM_UP;
        let end = start + measured;
        let mut tasks = JoinSet::new();
        for task in 0..self.tasks {
            let node = node.clone();
            tasks.spawn(async move {
                let mut latency = histogram();
                let mut answers = 0;
                let mut slowest = 0;
                let mut rng = Rng::seeded(task);
                loop {
                    let begun = now();
                    self.work.request(&node, rng.next_u64()).await?;
                    let ended = now();
                    answers += 1;
                    let nanos = u64::try_from((ended - begun).as_nanos()).unwrap_or(u64::MAX);
                    slowest = slowest.max(nanos);
                    if ended >= end {
                        return Ok::<_, Error>((latency, answers, slowest));
                    }
                    if ended >= start {
                        latency.saturating_record(nanos);
                    }
                    // Some local gets never wait, and would keep the other tasks from running.
                    consume_budget().await;
                }
            });
        }
        let mut latency = histogram();
        let mut answers = 0;
        let mut slowest = 0;
        while let Some(task) = tasks.join_next().await {
            let (own, count, own_slowest) = task??;
            slowest = slowest.max(own_slowest);
            latency.add(own)?;
            answers += count;
        }
        Ok(Sample {
            per_second: latency.len() as f64 / measured.as_secs_f64(),
            p50: latency.value_at_quantile(0.5),
            p99: latency.value_at_quantile(0.99),
            slowest,
            answers,
        })
    }
}

impl Work {
    async fn request(self, node: &impl Embedded, n: u64) -> Result<()> {
        match self {
            Self::Put => node.put(key(n), value(n)).await,
            Self::Get => node.get(key(n)).await,
            Self::LocalGet => node.get_local(key(n)).await,
            Self::Lock => node.lock("shared").await,
            Self::Update => node.increment("hot").await,
            Self::Transact => node.increment_in_transaction("hot", Duration::ZERO).await,
            Self::SlowTransact => {
                node.increment_in_transaction("hot", Duration::from_secs(2)).await?;
                sleep(Duration::from_millis(500)).await;
                Ok(())
            }
            Self::SteadyUpdate => {
                tokio::join!(node.increment("hot"), sleep(Duration::from_millis(39))).0
            }
        }
    }
}

/// Writes every key, so that every get finds a value.
pub(crate) async fn fill(node: &impl Embedded) -> Result<()> {
    const WRITERS: u64 = 64;
    // A new leader of openraft refuses writes until a quorum has responded to it.
    write_until_confirmed(node).await;
    let mut tasks = JoinSet::new();
    for writer in 0..WRITERS {
        let node = node.clone();
        tasks.spawn(async move {
            for n in (writer..KEYS).step_by(WRITERS as usize) {
                node.put(key(n), value(n)).await?;
            }
            Ok::<_, Error>(())
        });
    }
    while let Some(task) = tasks.join_next().await {
        task??;
    }
    Ok(())
}

/// Writes until a put is confirmed. Puts may wait for the former leader, so further ones start meanwhile.
/// The more puts wait, the later the next one starts: thousands of them would delay the recovery.
pub(crate) async fn write_until_confirmed(node: &impl Embedded) {
    const RETRY_AFTER: Duration = Duration::from_millis(5);
    let mut puts = JoinSet::new();
    for n in 0.. {
        let node = node.clone();
        puts.spawn(async move { node.put(key(n), value(n)).await });
        let mut next = pin!(sleep(RETRY_AFTER * puts.len() as u32));
        loop {
            tokio::select! {
                () = &mut next => break,
                Some(put) = puts.join_next() => if matches!(put, Ok(Ok(()))) {
                    return;
                }
            }
        }
    }
}

fn key(n: u64) -> String {
    format!("bench-{:08}", n % KEYS)
}

fn value(n: u64) -> Vec<u8> {
    let mut value = vec![b'v'; VALUE_BYTES];
    value[..8].copy_from_slice(&n.to_le_bytes());
    value
}

/// A histogram from a nanosecond to a minute, with three significant digits.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the bounds are in order")
}
