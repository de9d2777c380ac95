//! `bench ttl`: what a TTL costs in time and memory, and how fast many keys expire.

use std::time::{Duration, Instant};

use anyhow::{Error, Result, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use quorate::parts::{Found, Query, ReadLevel};
use quorate_bench_report::{align_right, median, memory_mib, say, spread, table, thousands};
use quorate_client::Client;
use quorate_core::Rng;
use quorate_tests::now;
use tokio::time::{sleep, sleep_until};

use crate::comparison::Comparison;
use crate::etcd::EtcdConnection;
use crate::load::VALUE_BYTES;
use crate::report::progress;
use crate::system::System;

/// Keys with a TTL, compared with plain keys and with etcd
///
/// Three processes of each system run on 127.0.0.1 with default settings, and all callers share one
/// connection to the leader. Any error ends the benchmark.
///
/// 1. Callers set random keys out of 10,000. In etcd, each write is a grant and a put. Another build
///    of quorate gets only plain keys. Ratios compare measurements of the same round.
/// 2. New clusters are filled with plain keys, or with keys that have one common deadline.
/// 3. Those keys expire, while one caller keeps writing another key.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Number of concurrent callers in part 1.
    #[arg(long, value_name = "N", default_value_t = 64)]
    callers: u64,
    /// Duration of each measurement in seconds.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of rounds, after one to warm up.
    #[arg(long, value_name = "N", default_value_t = 5)]
    rounds: usize,
    /// Number of keys in parts 2 and 3.
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Length of each key in bytes, at least 18.
    #[arg(long, value_name = "N", default_value_t = 20)]
    key_bytes: usize,
    #[command(flatten)]
    beside: Comparison,
}

const PREFIX: &str = "k/";
const BUSY_KEYS: u64 = 10_000;
const LONG_TTL: Duration = Duration::from_secs(3_600);
const FILLERS: u64 = 256;

/// A cluster whose expiry takes longer than this is stuck.
const EXPIRY_MAX: Duration = Duration::from_secs(600);

#[derive(Clone)]
enum Writer {
    Plain(Client),
    WithTtl(Client, Duration),
    Until(Client, Instant),
    Etcd(EtcdConnection),
}

impl Writer {
    async fn set(&mut self, key: String) -> Result<()> {
        let value = "v".repeat(VALUE_BYTES);
        match self {
            Self::Plain(client) => client.set(key, value).await?,
            Self::WithTtl(client, ttl) => client.set_with_ttl(key, value, *ttl).await?,
            Self::Until(client, deadline) => {
                client.set_with_ttl(key, value, *deadline - now()).await?
            }
            Self::Etcd(etcd) => {
                return etcd.put_with_ttl(&key, &value, LONG_TTL).await.map_err(Error::msg);
            }
        };
        Ok(())
    }
}

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        self.compare_writes().await?;

        let mut plain = Vec::new();
        for system in self.beside.systems().await.map_err(Error::msg)? {
            if system.is_quorate() {
                let began = now();
                let bytes =
                    self.fill(&system, Writer::Plain(system.leader_client().await?)).await?;
                say(&format!("{}: {bytes:.0} bytes per plain key", system.name));
                plain.push((bytes, began.elapsed()));
            }
        }
        let (plain_bytes, fill_time) = plain[0];

        let system = System::quorate("quorate", None).map_err(Error::msg)?;
        let deadline = now() + 3 * fill_time;
        let bytes =
            self.fill(&system, Writer::Until(system.leader_client().await?, deadline)).await?;
        say(&format!("a deadline adds {:.0} bytes; waiting for the expiry", bytes - plain_bytes));
        self.watch_expiry(&system, deadline).await
    }

    async fn compare_writes(&self) -> Result<()> {
        // A cluster of its own, so that the others never use a TTL.
        let with_ttl = System::quorate("quorate", None).map_err(Error::msg)?;
        let writer = Writer::WithTtl(with_ttl.leader_client().await?, LONG_TTL);
        let mut writers = vec![("quorate, set with a TTL".to_owned(), writer)];
        let others = self.beside.systems().await.map_err(Error::msg)?;
        for system in &others {
            writers.push(writer_to_compare(system).await?);
        }

        let mut rates = vec![Vec::new(); writers.len()];
        let bar = progress(writers.len() * (self.rounds + 1));
        for round in 0..=self.rounds {
            for ((_, writer), rates) in writers.iter().zip(&mut rates) {
                let rate = self.writes_per_second(writer).await?;
                if round > 0 {
                    rates.push(rate);
                }
                bar.inc(1);
            }
        }
        bar.finish_and_clear();

        let mut table = table(&["write", "per second", "set with a TTL over it (min to max)"]);
        for ((name, _), own) in writers.iter().zip(&rates) {
            let [least, ratio, most] = spread(rates[0].iter().zip(own).map(|(ttl, own)| ttl / own));
            let rate = thousands(median(own.iter().copied()));
            table.add_row([name.clone(), rate, format!("{ratio:.2} ({least:.2} to {most:.2})")]);
        }
        align_right(&mut table, 1..=2);
        say(&table.to_string());
        Ok(())
    }

    async fn writes_per_second(&self, writer: &Writer) -> Result<f64> {
        let began = now();
        let call = async |caller| {
            let mut writer = writer.clone();
            let mut rng = Rng::seeded(caller);
            let mut writes = 0_u32;
            while began.elapsed().as_secs() < self.seconds {
                writer.set(self.key(rng.below(BUSY_KEYS))).await?;
                writes += 1;
            }
            anyhow::Ok(writes)
        };
        let writes: u32 = try_join_all((0..self.callers).map(call)).await?.into_iter().sum();
        Ok(f64::from(writes) / began.elapsed().as_secs_f64())
    }

    /// Writes all keys, and returns the bytes of memory that each takes on the median node.
    async fn fill(&self, system: &System, writer: Writer) -> Result<f64> {
        let memory = || median(system.pids().into_iter().map(memory_mib)) * f64::from(1 << 20);
        let before = memory();
        let bar = progress(self.keys as usize);
        let fill_from = async |first| {
            let mut writer = writer.clone();
            for number in (first..self.keys).step_by(FILLERS as usize) {
                writer.set(self.key(number)).await?;
                bar.inc(1);
            }
            anyhow::Ok(())
        };
        try_join_all((0..FILLERS).map(fill_from)).await?;
        bar.finish_and_clear();
        // Lets a snapshot finish, and the allocator return its memory.
        sleep(Duration::from_secs(5)).await;
        Ok((memory() - before) / self.keys as f64)
    }

    async fn watch_expiry(&self, system: &System, deadline: Instant) -> Result<()> {
        let client = system.leader_client().await?;
        let term = system.term().await.map_err(Error::msg)?;
        ensure!(now() < deadline, "the keys began to expire before they were all written");
        sleep_until(deadline.into()).await;
        let mut writes = 0;
        let mut slowest = Duration::ZERO;
        while has_keys(&client).await? {
            ensure!(deadline.elapsed() < EXPIRY_MAX, "the keys don't expire");
            for _ in 0..10 {
                let began = now();
                client.set("other", "").await?;
                slowest = slowest.max(began.elapsed());
                writes += 1;
            }
        }
        let took = deadline.elapsed();
        let elections = system.term().await.map_err(Error::msg)? - term;
        say(&format!(
            "{} keys expired in {took:.1?} with {elections} elections; the slowest of {writes} other writes took {slowest:.0?}",
            thousands(self.keys as f64)
        ));
        Ok(())
    }

    /// Consecutive numbers give keys that are far apart, as random IDs do.
    fn key(&self, number: u64) -> String {
        let digits = self.key_bytes.saturating_sub(PREFIX.len());
        format!("{PREFIX}{:0digits$x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
}

async fn writer_to_compare(system: &System) -> Result<(String, Writer)> {
    if system.is_quorate() {
        return Ok((
            format!("{}, plain set", system.name),
            Writer::Plain(system.leader_client().await?),
        ));
    }
    let (addresses, leader) = system.leader().await.map_err(Error::msg)?;
    let etcd = EtcdConnection::open(&addresses[leader]).await.map_err(Error::msg)?;
    Ok((format!("{}, grant and put", system.name), Writer::Etcd(etcd)))
}

/// A local read sees overdue keys until they are deleted.
async fn has_keys(client: &Client) -> Result<bool> {
    let query = Query::Range { prefix: PREFIX.into(), after: None, limit: 1 };
    let found = client.read(query, ReadLevel::Local).await?;
    Ok(matches!(found, Found::Page { items, .. } if !items.is_empty()))
}
