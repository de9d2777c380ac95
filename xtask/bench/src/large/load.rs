//! The data of `bench large`, and the clients that write it.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_tests::now;
use tokio::time::{interval, timeout};

use crate::etcd::EtcdConnection;
use crate::http::HttpConnection;
use crate::load::Connection as _;
use crate::system::System;

/// The keys in one transaction, and the number of clients that write them.
const BATCH: u64 = 100;
const BATCH_CLIENTS: u64 = 4;

/// The number of clients that share the steady writes.
const STEADY_CLIENTS: u32 = 128;

/// A prime. Multiplying by it permutes any smaller number of keys.
const SCATTER: u64 = 2_654_435_761;

/// Numbered keys, all with the same value.
pub(super) struct Data {
    keys: u64,
    value: String,
}

impl Data {
    pub(super) fn new(keys: u64, value_bytes: usize) -> Self {
        Self { keys, value: "v".repeat(value_bytes) }
    }

    /// The size of all keys and values.
    pub(super) fn bytes(&self) -> u64 {
        self.keys * (key(0).len() + self.value.len()) as u64
    }

    /// The size that counts towards quorate's cap.
    pub(super) fn accounted_bytes(&self) -> u64 {
        self.bytes() + self.keys * 48
    }

    pub(super) async fn fill(&self, node: &Client) -> Result<(), String> {
        self.write(node, self.keys, key).await
    }

    pub(super) async fn overwrite(&self, node: &Client, count: u64) -> Result<(), String> {
        self.write(node, count, |number| self.scattered(number)).await
    }

    fn scattered(&self, number: u64) -> String {
        key(number % self.keys * SCATTER % self.keys)
    }

    async fn write(
        &self,
        node: &Client,
        count: u64,
        key: impl Fn(u64) -> String,
    ) -> Result<(), String> {
        let write_share = async |client: u64| {
            let mut connection = node.connect().await?;
            for first in (client * BATCH..count).step_by((BATCH * BATCH_CLIENTS) as usize) {
                let keys: Vec<String> = (first..count.min(first + BATCH)).map(&key).collect();
                match &mut connection {
                    Open::Quorate(http) => http.put_together(&keys, &self.value).await?,
                    Open::Etcd(etcd) => etcd.put_together(&keys, &self.value).await?,
                }
            }
            Ok::<(), String>(())
        };
        try_join_all((0..BATCH_CLIENTS).map(write_share)).await.map(drop)
    }
}

fn key(number: u64) -> String {
    format!("bench-{number:08}")
}

/// Single puts at a fixed rate. A client that has fallen behind makes up for it.
pub(super) struct SteadyWrites {
    rate: u32,
    begun: Instant,
    written: Cell<u64>,
}

impl SteadyWrites {
    pub(super) fn new(rate: u32) -> Self {
        Self { rate, begun: now(), written: Cell::new(0) }
    }

    /// Writes until a put fails, and returns its error.
    pub(super) async fn run(&self, node: &Client, data: &Data) -> String {
        let write_share = async |client: u32| -> Result<(), String> {
            let mut connection = node.connect().await?;
            tokio::time::sleep(Duration::from_secs(client.into()) / self.rate).await;
            let mut ticks = interval(Duration::from_secs(STEADY_CLIENTS.into()) / self.rate);
            for number in (u64::from(client)..).step_by(STEADY_CLIENTS as usize) {
                ticks.tick().await;
                let key = data.scattered(number);
                match &mut connection {
                    Open::Quorate(http) => http.put(&key, &data.value).await?,
                    Open::Etcd(etcd) => etcd.put(&key, &data.value).await?,
                }
                self.written.set(self.written.get() + 1);
            }
            Ok(())
        };
        try_join_all((0..STEADY_CLIENTS).map(write_share)).await.err().unwrap_or_default()
    }

    /// The rate so far.
    pub(super) fn per_second(&self) -> f64 {
        self.written.get() as f64 / (now() - self.begun).as_secs_f64()
    }
}

/// The address of one node.
pub(super) enum Client {
    Quorate(String),
    Etcd(String),
}

enum Open {
    Quorate(HttpConnection),
    Etcd(EtcdConnection),
}

impl Client {
    pub(super) fn of(system: &System, address: &str) -> Self {
        let address = address.to_owned();
        if system.is_quorate() { Self::Quorate(address) } else { Self::Etcd(address) }
    }

    async fn connect(&self) -> Result<Open, String> {
        Ok(match self {
            Self::Quorate(address) => {
                Open::Quorate(HttpConnection::open(address).await.map_err(|it| it.to_string())?)
            }
            Self::Etcd(address) => Open::Etcd(EtcdConnection::open(address).await?),
        })
    }

    /// The revision that this node has applied.
    pub(super) async fn revision(&self) -> Result<u64, String> {
        let revision = async {
            match self.connect().await? {
                Open::Quorate(mut http) => http.applied_revision().await,
                Open::Etcd(mut etcd) => etcd.applied_revision().await,
            }
        };
        timeout(Duration::from_secs(5), revision).await.map_err(|error| error.to_string())?
    }
}
