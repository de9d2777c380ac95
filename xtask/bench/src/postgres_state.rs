//! `bench postgres`: the shared state in PostgreSQL, beside plain upserts on the same server.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, ValueEnum};
use quorate_bench_report::{median, memory_mib, say, table, thousands};
use quorate_core::entropy;
use quorate_postgres::{State, Watched};
use quorate_tests::{PATIENCE, now, pgbouncer, postgres, start_postgres_with};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_postgres::{Client, NoTls};

/// The shared state in PostgreSQL, compared with plain upserts
///
/// One server with fsync. 4 processes with 64 callers each use random keys with 1 KiB values. quorate goes through
/// PgBouncer, and a watch must see every change. The upserts are prepared, and use 64 direct connections.
/// The columns "watched" repeat a call while each process has 1,000 idle watches.
/// Each size needs about three times its space in the temporary directory.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Sizes of the state in GiB, ascending: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "0.01,0.5,5")]
    sizes: Vec<f64>,
    /// Number of rounds, in which the calls alternate. The report has the medians.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Runs as one of the processes.
    #[arg(long, hide = true, requires = "url")]
    call: Option<Call>,
    #[arg(long, hide = true)]
    url: Option<String>,
    #[arg(long, hide = true, default_value_t = 0)]
    watches: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Call {
    Upsert,
    Set,
    Update,
    Get,
}

/// Each column's title, its call, and the idle watches of each process.
const COLUMNS: [(&str, Call, u64); 6] = [
    ("plain upserts/s", Call::Upsert, 0),
    ("set/s", Call::Set, 0),
    ("update/s", Call::Update, 0),
    ("watched", Call::Update, 1_000),
    ("get/s", Call::Get, 0),
    ("watched", Call::Get, 1_000),
];

impl Bench {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        if let Some((call, url)) = self.call.zip(self.url) {
            let calls = work(call, &url, keys(self.sizes[0]), self.watches).await?;
            say(&format!("{calls} {}", memory_mib(std::process::id())));
            return Ok(());
        }
        let mut server = postgres().context("install PostgreSQL")?;
        start_postgres_with(&mut server, "-c shared_buffers=1GB -c max_wal_size=4GB");
        let pooler = pgbouncer(server.port).context("install PgBouncer")?;
        let [direct, pooled] = [server.port, pooler.port]
            .map(|port| format!("postgresql://postgres@127.0.0.1:{port}/postgres"));
        let deadline = now() + PATIENCE;
        let mut filled = 0;
        while connect(&direct).await.is_err() && now() < deadline {
            sleep(Duration::from_millis(50)).await;
        }
        let client = connect(&direct).await?;
        let state = quorate_postgres::connect(&pooled).await?;
        client.batch_execute("CREATE TABLE plain (key bytea PRIMARY KEY, value bytea NOT NULL) WITH (fillfactor = 80)").await?;
        let titles = COLUMNS.map(|(title, ..)| title);
        let mut report = table(&[&["GiB"], &titles[..], &["MiB per process"]].concat());
        for &size in &self.sizes {
            say(&format!("filling {size} GiB"));
            fill(&client, filled, keys(size)).await?;
            filled = keys(size);
            let mut rates = COLUMNS.map(|_| Vec::new());
            let mut memory = 0.0_f64;
            for round in 1..=self.rounds {
                say(&format!("round {round} of {}", self.rounds));
                for ((_, call, watches), rates) in COLUMNS.into_iter().zip(&mut rates) {
                    let url = if call == Call::Upsert { &direct } else { &pooled };
                    let (rate, used) = measure(call, watches, url, size, &state).await?;
                    rates.push(rate);
                    memory = memory.max(used);
                }
            }
            let mut row = vec![size.to_string()];
            row.extend(rates.map(|rates| thousands(median(rates.into_iter()))));
            row.push(format!("{memory:.0}"));
            report.add_row(row);
        }
        say(&report.to_string());
        Ok(())
    }
}

fn keys(gib: f64) -> u64 {
    ((gib * 1_048_576.0) as u64).max(1)
}

async fn connect(url: &str) -> anyhow::Result<Client> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Inserts the rows directly, which is much faster than writing them.
async fn fill(client: &Client, from: u64, to: u64) -> anyhow::Result<()> {
    let rows = format!(
        "SELECT lpad(n::text, 10, '0')::bytea AS key, '{}'::bytea AS value FROM generate_series({from}, {to} - 1) n",
        json()
    );
    client.batch_execute(&format!("INSERT INTO plain {rows}; INSERT INTO quorate_keys SELECT *, 1, 1, 1 FROM ({rows}) rows")).await?;
    client.batch_execute("VACUUM ANALYZE").await?;
    Ok(client.batch_execute("CHECKPOINT").await?)
}

fn json() -> String {
    format!("\"{}\"", "x".repeat(1_012))
}

/// The calls per second of all processes, and the memory of the largest one.
async fn measure(
    call: Call,
    watches: u64,
    url: &str,
    size: f64,
    state: &State,
) -> anyhow::Result<(f64, f64)> {
    state.get("the newest revision").await?;
    let mut changes = state.changes("", state.seen());
    let name = format!("{call:?}").to_lowercase();
    let mut processes = JoinSet::new();
    for _ in 0..PROCESSES {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["postgres", "--call", &name, "--url", url, "--sizes", &size.to_string()])
            .args(["--watches", &watches.to_string()])
            .stderr(Stdio::inherit());
        processes.spawn_blocking(move || command.output());
    }
    let mut calls = 0;
    let mut memory = 0.0_f64;
    let mut watched = 0;
    while !processes.is_empty() || matches!(call, Call::Set | Call::Update) && watched < calls {
        tokio::select! {
            biased;
            Some(output) = processes.join_next() => {
                let output = String::from_utf8(output??.stdout)?;
                let figures = output.trim().split_once(' ').and_then(|(a, b)| Some((a.parse::<u64>().ok()?, b.parse().ok()?)));
                let (own_calls, own_memory) = figures.with_context(|| format!("a process has failed: {output}"))?;
                calls += own_calls;
                memory = memory.max(own_memory);
            }
            change = tokio::time::timeout(PATIENCE, changes.next()) => {
                ensure!(matches!(change, Ok(Some(Ok(Watched::Changed(_))))), "the watch has missed a change: {change:?}");
                watched += 1;
            }
        }
    }
    Ok((calls as f64 / LENGTH.as_secs_f64(), memory))
}

/// The calls that one process makes.
async fn work(call: Call, url: &str, keys: u64, watches: u64) -> anyhow::Result<u64> {
    let mut plain = Vec::new();
    let state = quorate_postgres::connect(url).await?.within(PATIENCE);
    let plain_connections = if call == Call::Upsert { CALLERS / 4 } else { 0 };
    for _ in 0..plain_connections {
        let client = connect(url).await?;
        let upsert = client
            .prepare("INSERT INTO plain VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2")
            .await?;
        plain.push(Arc::new((client, upsert)));
    }
    let newest = state.list("none").await?.revision;
    for _ in 0..watches {
        // The prefix lies among the keys, but matches none.
        let mut changes = state.changes(format!("{:010}/", entropy() % keys), newest);
        tokio::spawn(async move { while changes.next().await.is_some() {} });
    }
    let end = now() + LENGTH;
    let callers = (0..CALLERS).map(|caller| {
        let state = state.clone();
        let plain = plain.get(caller / 4).cloned();
        let value = json();
        let mut calls = 0;
        async move {
            while now() < end {
                let key = format!("{:010}", entropy() % keys);
                match (call, plain.as_deref()) {
                    (_, Some((client, upsert))) => {
                        client.execute(upsert, &[&key.as_bytes(), &value.as_bytes()]).await?;
                    }
                    (Call::Get, _) => drop(state.get(key).await?),
                    (Call::Update, _) => drop(
                        state
                            .collection::<String>("")
                            .update(&key, |it| it.make_ascii_uppercase())
                            .await?,
                    ),
                    _ => drop(state.set(key, value.clone()).await?),
                }
                calls += 1;
            }
            anyhow::Ok(calls)
        }
    });
    callers.collect::<JoinSet<_>>().join_all().await.into_iter().sum()
}

const PROCESSES: usize = 4;
const CALLERS: usize = 64;
const LENGTH: Duration = Duration::from_secs(4);
