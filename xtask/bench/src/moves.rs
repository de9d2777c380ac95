//! `bench moves`: exports, imports, and moves between a cluster and PostgreSQL.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Error, Result, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use quorate_bench_report::{align_right, median, peak_memory_mib, say, table, thousands};
use quorate_tests::{
    binary, now, postgres, postgres_program, start_postgres_with, wait_for_postgres,
};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::etcd::EtcdConnection;
use crate::load::Connection as _;
use crate::programs;
use crate::system::System;

/// The bulk commands of `quoratectl`, compared with etcd and with PostgreSQL's COPY
///
/// Each size gets new clusters of three processes, and a PostgreSQL with fsync. A key and its value have 360 bytes.
/// The import runs once, beside 64 concurrent loops of puts into etcd. The other commands alternate with their peers.
/// The COPY is binary, and loads the same rows into the same table from a file.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of keys.
    #[arg(long, value_name = "N,..", value_delimiter = ',', default_value = "100000,1000000")]
    keys: Vec<u64>,
    /// Number of rounds. The report has the medians.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
}

/// The runs of one command, and the seconds of its peer.
#[derive(Default)]
struct Runs {
    own: Vec<Run>,
    peer: Vec<f64>,
}

struct Run {
    seconds: f64,
    memory_mib: f64,
}

const PUTTERS: u64 = 64;

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        for &keys in &self.keys {
            let directory = TempDir::new()?;
            let [import, export] = self.beside_etcd(keys, directory.path()).await?;
            let [restore, backup] = self.beside_postgres(directory.path()).await?;
            let mut table = table(&["command", "seconds", "MiB", "peer", "its seconds"]);
            for (command, Runs { own, peer: theirs }, peer) in [
                ("kv import", import, "puts into etcd"),
                ("kv export", export, "etcdctl get --prefix"),
                ("restore --into", restore, "COPY FROM"),
                ("backup --from", backup, "COPY TO"),
            ] {
                table.add_row([
                    command.to_owned(),
                    format!("{:.2}", median(own.iter().map(|run| run.seconds))),
                    thousands(median(own.iter().map(|run| run.memory_mib))),
                    peer.to_owned(),
                    format!("{:.2}", median(theirs.into_iter())),
                ]);
            }
            align_right(&mut table, 1..=2);
            align_right(&mut table, 4..=4);
            say(&format!("\n{} keys\n{table}", thousands(keys as f64)));
        }
        Ok(())
    }

    /// Leaves the file `cluster.backup` in `directory`.
    async fn beside_etcd(&self, keys: u64, directory: &Path) -> Result<[Runs; 2]> {
        let program = |name| programs::find(name).with_context(|| format!("install {name}"));
        let quorate = System::quorate("quorate", None).map_err(Error::msg)?;
        let etcd = System::etcd(&program("etcd")?).await.map_err(Error::msg)?;
        let api = leader(&quorate).await?;
        let endpoint = leader(&etcd).await?;
        let ctl = async |line: &str| {
            timed(&quoratectl(), &format!("--api {api} {line}"), directory).await
        };

        write_export(&directory.join("rows.jsonl"), keys)?;
        let own = vec![ctl("kv import rows.jsonl").await?];
        let import = Runs { own, peer: vec![put_all(&endpoint, keys).await?] };
        let mut export = Runs::default();
        let get = format!("--endpoints {endpoint} --command-timeout 10m get --prefix row/");
        for _ in 0..self.rounds {
            export.own.push(ctl("kv export row/").await?);
            export.peer.push(timed(&program("etcdctl")?, &get, directory).await?.seconds);
        }
        ctl("backup cluster.backup").await?;
        Ok([import, export])
    }

    async fn beside_postgres(&self, directory: &Path) -> Result<[Runs; 2]> {
        let mut server = postgres().context("install PostgreSQL")?;
        start_postgres_with(&mut server, "-c shared_buffers=1GB -c max_wal_size=4GB");
        wait_for_postgres(&server);
        let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
        let sql = async |statement: &str| {
            std::fs::write(directory.join("script.sql"), statement)?;
            let line = format!("-X -v ON_ERROR_STOP=1 -f script.sql {url}");
            anyhow::Ok(timed(&postgres_program("psql"), &line, directory).await?.seconds)
        };
        let ctl =
            async |line: &str| timed(&quoratectl(), &format!("{line} {url}"), directory).await;
        let empty = "TRUNCATE quorate_keys, quorate_records; CHECKPOINT";
        let mut restore = Runs::default();
        let mut backup = Runs::default();
        for _ in 0..self.rounds {
            restore.own.push(ctl("restore cluster.backup --into").await?);
            backup.own.push(ctl("backup - --from").await?);
            backup.peer.push(sql(r"\copy quorate_keys TO rows.copy BINARY").await?);
            sql(empty).await?;
            restore.peer.push(sql(r"\copy quorate_keys FROM rows.copy BINARY").await?);
            sql(empty).await?;
        }
        Ok([restore, backup])
    }
}

fn quoratectl() -> std::path::PathBuf {
    binary().with_file_name("quoratectl")
}

async fn leader(system: &System) -> Result<String> {
    let (mut addresses, leader) = system.leader().await.map_err(Error::msg)?;
    Ok(addresses.swap_remove(leader))
}

/// Runs `program` with the words of `line` in `directory`, where its output goes to a file.
async fn timed(program: &Path, line: &str, directory: &Path) -> Result<Run> {
    let mut command = Command::new(program);
    command
        .args(line.split(' '))
        .current_dir(directory)
        .stdout(File::create(directory.join("output"))?);
    let began = now();
    let mut child = command.spawn()?;
    let mut memory_mib = 0.0;
    loop {
        if let Some(status) = child.try_wait()? {
            ensure!(status.success(), "{command:?} has failed");
            return Ok(Run { seconds: began.elapsed().as_secs_f64(), memory_mib });
        }
        memory_mib = peak_memory_mib(child.id()).max(memory_mib);
        sleep(Duration::from_millis(5)).await;
    }
}

/// Consecutive numbers give keys that are far apart, as random IDs do.
fn row(number: u64) -> (String, String) {
    let key = format!("row/{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (key, format!(r#"{{"id":"{number:09}","text":"{}"}}"#, "v".repeat(312)))
}

fn write_export(path: &Path, keys: u64) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for (key, value) in (0..keys).map(row) {
        writeln!(file, "{}", serde_json::json!({ "key": key, "value": value }))?;
    }
    Ok(file.flush()?)
}

/// Returns the seconds that it took.
async fn put_all(endpoint: &str, keys: u64) -> Result<f64> {
    let etcd = EtcdConnection::open(endpoint).await.map_err(Error::msg)?;
    let put_from = async |first| {
        let mut etcd = etcd.clone();
        for (key, value) in (first..keys).step_by(PUTTERS as usize).map(row) {
            etcd.put(&key, &value).await.map_err(Error::msg)?;
        }
        anyhow::Ok(())
    };
    let began = now();
    try_join_all((0..PUTTERS).map(put_from)).await?;
    Ok(began.elapsed().as_secs_f64())
}
