//! A closed-loop load generator: each client sends its next request after the previous answer.

use std::future::ready;
use std::time::Duration;

use hdrhistogram::Histogram;
use quorate_core::Rng;
use quorate_tests::now;
use tokio::task::JoinSet;

/// The size of every value, in bytes.
pub(crate) const VALUE_BYTES: usize = 256;

/// The TTL of locks: longer than a measurement, because nothing extends them.
pub(crate) const LOCK_TTL: Duration = Duration::from_secs(600);

/// The kind of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// A put of a random key.
    Put,
    /// A linearizable get of a random key.
    Get,
    /// A compare-and-swap of the client's own key, so that it always succeeds.
    Swap,
    /// An acquire and a release of a lock: one for all clients, or one for each.
    Lock { shared: bool },
    /// An acquire and a release of the same lock by all clients, each as an owner with a name.
    OwnedLock,
    /// An increment of the same counter by all clients, with a read-modify-write.
    Update,
}

/// The connection of a client. Any error ends the benchmark, because figures with failures are not
/// comparable. A system implements only the requests that its benchmark uses.
pub(crate) trait Connection: Send + 'static {
    /// Sets `key` to `value`, and returns when a majority has stored it.
    fn put(&mut self, key: &str, value: &str) -> impl Future<Output = Result<(), String>> + Send;

    /// Reads `key` linearizably. The key must exist.
    fn get(&mut self, _key: &str) -> impl Future<Output = Result<(), String>> + Send {
        ready(Err("this client does not read".to_owned()))
    }

    /// Replaces the value `old` of `key` by `new`. Any other old value is an error.
    fn swap(
        &mut self,
        _key: &str,
        _old: &str,
        _new: &str,
    ) -> impl Future<Output = Result<(), String>> + Send {
        ready(Err("this client does not compare and swap".to_owned()))
    }

    /// Waits for the lock `name`, and releases it.
    fn lock(&mut self, _name: &str) -> impl Future<Output = Result<(), String>> + Send {
        ready(Err("this client has no locks".to_owned()))
    }

    /// As [`lock`](Self::lock), in the name of `owner`.
    fn lock_as(
        &mut self,
        _name: &str,
        _owner: &str,
    ) -> impl Future<Output = Result<(), String>> + Send {
        ready(Err("this client has no locks with owners".to_owned()))
    }

    /// Adds one to the counter `key`, and tries again until no other client interferes.
    fn increment(&mut self, _key: &str) -> impl Future<Output = Result<(), String>> + Send {
        ready(Err("this client has no read-modify-write".to_owned()))
    }
}

/// The result of a load.
#[derive(Debug)]
pub(crate) struct Sample {
    /// Answers per second.
    pub(crate) per_second: f64,
    /// The latencies in microseconds.
    pub(crate) latency: Histogram<u64>,
}

/// The value with the number `n`. It is plain text, so that no protocol has to escape it.
pub(crate) fn value(n: u64) -> String {
    let mut text = format!("{n:020}");
    text.extend(std::iter::repeat_n('v', VALUE_BYTES - text.len()));
    text
}

/// The key with the number `n`.
pub(crate) fn key(n: u64) -> String {
    format!("bench-{n:08}")
}

/// Runs `work` with `keys` keys on every connection. Measures for `measured`, after `warm_up`.
pub(crate) async fn run<C: Connection>(
    connections: Vec<C>,
    (work, keys): (Work, u64),
    (warm_up, measured): (Duration, Duration),
) -> Result<Sample, String> {
    let start = now() + warm_up;
    let end = start + measured;
    let mut clients = JoinSet::new();
    for (client, mut connection) in connections.into_iter().enumerate() {
        clients.spawn(async move {
            let mut latency = histogram();
            let mut rng = Rng::seeded(client as u64);
            let own = format!("swapped-{client:04}");
            let mut held = value(0);
            if work == Work::Swap {
                connection.put(&own, &held).await?;
            }
            loop {
                let n = rng.next_u64();
                let begun = now();
                match work {
                    Work::Put => connection.put(&key(n % keys), &value(n)).await?,
                    Work::Lock { shared: true } => connection.lock("shared").await?,
                    Work::Lock { .. } => connection.lock(&own).await?,
                    Work::OwnedLock => connection.lock_as("owned", &own).await?,
                    Work::Update => connection.increment("hot").await?,
                    Work::Get => connection.get(&key(n % keys)).await?,
                    Work::Swap => {
                        let next = value(n);
                        connection.swap(&own, &held, &next).await?;
                        held = next;
                    }
                }
                let ended = now();
                if ended >= end {
                    return Ok::<_, String>(latency);
                }
                if ended >= start {
                    let micros = (ended - begun).as_micros();
                    let micros = u64::try_from(micros).unwrap_or(u64::MAX);
                    latency.saturating_record(micros);
                }
            }
        });
    }
    let mut latency = histogram();
    while let Some(client) = clients.join_next().await {
        let client = client.map_err(|error| error.to_string())??;
        latency.add(client).map_err(|error| error.to_string())?;
    }
    Ok(Sample { per_second: latency.len() as f64 / measured.as_secs_f64(), latency })
}

/// Writes every key, so that every get finds a value.
pub(crate) async fn fill<C: Connection>(connections: Vec<C>, keys: u64) -> Result<(), String> {
    let mut clients = JoinSet::new();
    let count = connections.len() as u64;
    for (client, mut connection) in (0..).zip(connections) {
        clients.spawn(async move {
            for n in (client..keys).step_by(count as usize) {
                connection.put(&key(n), &value(n)).await?;
            }
            Ok::<_, String>(())
        });
    }
    while let Some(client) = clients.join_next().await {
        client.map_err(|error| error.to_string())??;
    }
    Ok(())
}

/// A histogram from a microsecond to a minute, with three significant digits.
pub(crate) fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, 3).expect("the bounds are in order")
}
