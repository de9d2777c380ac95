//! `bench collections`: pages, counts, reads of many keys, streams and prefix deletes.

mod caller;

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Error, Result, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use quorate_bench_report::{align_right, median, own_memory_mib, say, spread, table, thousands};
use quorate_core::Rng;
use quorate_tests::now;

use self::caller::Caller;
use crate::comparison::Comparison;
use crate::load::histogram;
use crate::report::progress;
use crate::system::System;

/// Large collections, compared with etcd
///
/// Three processes of each system run on 127.0.0.1 with default settings. Each size gets new clusters, with
/// random keys and values of 256 bytes. All callers share one connection to the leader.
///
/// 1. Each round measures each read on each system. Ratios compare measurements of the same round.
/// 2. Each system deletes all keys once, while a caller with its own connection keeps writing another key.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of keys.
    #[arg(long, value_name = "N,..", value_delimiter = ',', default_value = "100000,1000000")]
    #[arg(value_parser = clap::value_parser!(u64).range(100..))]
    keys: Vec<u64>,
    /// Number of concurrent callers for pages and `get_many`.
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..))]
    callers: u64,
    /// Shortest duration of each measurement in seconds.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of rounds. A load that has run for a minute gets no further one.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    beside: Comparison,
}

#[derive(Clone, Copy)]
enum Read {
    Page { is_reverse: bool },
    Count,
    GetMany,
    Stream,
}

const READS: [(&str, Read); 5] = [
    ("first pages of 50", Read::Page { is_reverse: false }),
    ("last pages of 50", Read::Page { is_reverse: true }),
    ("counts", Read::Count),
    ("reads of 100 keys", Read::GetMany),
    ("streamed rows", Read::Stream),
];

/// etcd takes minutes to stream a million keys.
const LAST_ROUND_WITHIN: Duration = Duration::from_secs(60);

/// How many keys a transaction fills in, and how many of those are in progress.
const BATCH: u64 = 100;
const FILLERS: u64 = 8;

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        for &keys in &self.keys {
            let systems = self.beside.systems().await.map_err(Error::msg)?;
            for system in &systems {
                fill(system, keys).await?;
            }
            say(&format!("\n{} keys", thousands(keys as f64)));
            say(&format!(
                "a stream adds {:.1} MiB to its caller",
                stream_memory(&systems[0]).await?
            ));
            self.compare_reads(&systems, keys).await?;
            for system in &systems {
                clear(system).await?;
            }
        }
        Ok(())
    }

    async fn compare_reads(&self, systems: &[System], keys: u64) -> Result<()> {
        let mut table = table(&["load", "system", "per second", "quorate over it (min to max)"]);
        let bar = progress(READS.len() * self.rounds * systems.len());
        for (load, read) in READS {
            let mut rates = vec![Vec::new(); systems.len()];
            let began = now();
            for _ in (0..self.rounds).take_while(|_| began.elapsed() < LAST_ROUND_WITHIN) {
                for (system, rates) in systems.iter().zip(&mut rates) {
                    rates.push(self.rate(&Caller::of(system).await?, read, keys).await?);
                    bar.inc(1);
                }
            }
            for (place, (system, own)) in systems.iter().zip(&rates).enumerate() {
                let [least, ratio, most] = spread(rates[0].iter().zip(own).map(|(a, b)| a / b));
                let ratio = (place > 0).then(|| format!("{ratio:.1} ({least:.1} to {most:.1})"));
                let rate = median(own.iter().copied());
                let rate = if rate < 100.0 { format!("{rate:.2}") } else { thousands(rate) };
                table.add_row([
                    load.to_owned(),
                    system.name.clone(),
                    rate,
                    ratio.unwrap_or_default(),
                ]);
            }
        }
        bar.finish_and_clear();
        align_right(&mut table, 2..=3);
        say(&table.to_string());
        Ok(())
    }

    async fn rate(&self, caller: &Caller, read: Read, keys: u64) -> Result<f64> {
        let began = now();
        let repeat = async |seed| {
            let mut caller = caller.clone();
            let mut rng = Rng::seeded(seed);
            let mut done = 0;
            while began.elapsed().as_secs() < self.seconds {
                done += read.once(&mut caller, keys, &mut rng).await?;
            }
            anyhow::Ok(done)
        };
        let callers = if matches!(read, Read::Count | Read::Stream) { 1 } else { self.callers };
        let done: u64 = try_join_all((0..callers).map(repeat)).await?.into_iter().sum();
        Ok(done as f64 / began.elapsed().as_secs_f64())
    }
}

impl Read {
    /// Returns how much it has done, in the unit of its load.
    async fn once(self, caller: &mut Caller, keys: u64, rng: &mut Rng) -> Result<u64> {
        match self {
            Self::Page { is_reverse } => caller.page_of_50(is_reverse).await?,
            Self::Count => ensure!(caller.count().await? == keys, "the count is wrong"),
            Self::GetMany => {
                caller.get_many(&Vec::from_iter((0..100).map(|_| key(rng.below(keys))))).await?;
            }
            Self::Stream => {
                let mut rows = 0;
                caller.stream(|| rows += 1).await?;
                ensure!(rows == keys, "the stream has {rows} rows");
                return Ok(rows);
            }
        }
        Ok(1)
    }
}

async fn fill(system: &System, keys: u64) -> Result<()> {
    let caller = Caller::of(system).await?;
    let bar = progress(keys as usize);
    let fill_from = async |filler| {
        let mut caller = caller.clone();
        for first in (filler * BATCH..keys).step_by((FILLERS * BATCH) as usize) {
            caller.set_rows(&Vec::from_iter((first..keys.min(first + BATCH)).map(key))).await?;
            bar.inc(BATCH);
        }
        anyhow::Ok(())
    };
    try_join_all((0..FILLERS).map(fill_from)).await?;
    bar.finish_and_clear();
    Ok(())
}

/// By how many MiB this process grows during a stream.
async fn stream_memory(system: &System) -> Result<f64> {
    let before = own_memory_mib();
    let mut most = before;
    let mut rows = 0_u64;
    let visit = || {
        rows += 1;
        if rows % 1_000 == 1 {
            most = most.max(own_memory_mib());
        }
    };
    Caller::of(system).await?.stream(visit).await?;
    Ok(most - before)
}

async fn clear(system: &System) -> Result<()> {
    let mut clearer = Caller::of(system).await?;
    let mut writer = Caller::of(system).await?;
    let mut latency = histogram();
    let took = Cell::new(None);
    let clearing = async {
        let began = now();
        clearer.clear().await?;
        took.set(Some(began.elapsed()));
        ensure!(clearer.count().await? == 0, "keys have remained");
        Ok(())
    };
    let writing = async {
        while took.get().is_none() {
            let began = now();
            writer.set_other().await?;
            latency.saturating_record(began.elapsed().as_micros() as u64);
        }
        anyhow::Ok(())
    };
    tokio::try_join!(clearing, writing)?;
    let [p99, most] = [latency.value_at_quantile(0.99), latency.max()].map(Duration::from_micros);
    say(&format!(
        "{} deletes all keys in {:.2?}; {} other writes have a p99 of {p99:.1?}, and take at most {most:.1?}",
        system.name,
        took.get().unwrap_or_default(),
        latency.len()
    ));
    Ok(())
}

/// Consecutive numbers give keys that are far apart, as random IDs do.
fn key(number: u64) -> String {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
