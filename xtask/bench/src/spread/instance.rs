//! An instance of the service that `bench spread` measures.

use std::fs::File;
use std::io::Write as _;
use std::sync::Arc;

use anyhow::{Result, bail};
use quorate_client::Client;
use quorate_core::since_1970;
use serde::{Deserialize, Serialize};

use crate::system::CLUSTER;

/// The first argument that makes this program an instance.
pub(crate) const SERVE_SHARDS: &str = "serve-shards";

/// A line of the log that all instances append to.
#[derive(Serialize, Deserialize)]
pub(super) struct Event {
    /// Seconds since 1970.
    pub(super) at: f64,
    pub(super) job: usize,
    pub(super) pid: u32,
    pub(super) is_start: bool,
}

#[tokio::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(2));
    let [jobs, log, address] = arguments.as_slice() else { bail!("expected JOBS LOG ADDRESS") };
    let log = Arc::new(File::options().append(true).open(log)?);
    let client = Client::builder().cluster_name(CLUSTER).connect([address]).await?;
    let shards = client.spread("shards");
    let mut runner = client.runner();
    for job in 0..jobs.parse()? {
        let log = Arc::clone(&log);
        runner = runner.job(shards.job(format!("shard/{job}")), async move |lock| {
            record(&log, job, true)?;
            lock.ends().await;
            record(&log, job, false)
        });
    }
    Ok(runner.run_until_signal().await?)
}

fn record(mut log: &File, job: usize, is_start: bool) -> Result<()> {
    let event = Event { at: since_1970().as_secs_f64(), job, pid: std::process::id(), is_start };
    let line = serde_json::to_string(&event)? + "\n";
    Ok(log.write_all(line.as_bytes())?)
}
