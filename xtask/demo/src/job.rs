//! A job that two processes offer to run. One of them is killed.

use std::process::{Child, Command, ExitCode};
use std::time::Duration;

use quorate_client::Client as Remote;
use quorate_tests::{Client, Cluster, now, say, wait_until};

use crate::PATIENCE;

/// The job writes the id of its process under this key.
const KEY: &str = "job-runs-in";

/// Another process takes over after this time.
const TAKEOVER: Duration = Duration::from_secs(1);

/// Runs the job for ever, as a client of the nodes at `addresses`.
pub(crate) fn work(addresses: Vec<String>) -> ExitCode {
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string());
    let ended = runtime.and_then(|runtime| runtime.block_on(run(addresses)));
    if let Err(error) = ended {
        say(&format!("the job exited: {error}"));
    }
    ExitCode::FAILURE
}

async fn run(addresses: Vec<String>) -> Result<(), String> {
    let client = Remote::builder().cluster_name("demo").connect(addresses).await;
    let client = client.map_err(|error| error.to_string())?;
    let job = client.job("demo").takeover(TAKEOVER).run(|lock| async move {
        let written = lock.state().set(KEY, std::process::id().to_string()).await;
        if let Err(error) = written {
            say(&format!("the job could not write: {error}"));
        }
    });
    job.await.map_err(|error| error.to_string())
}

/// The processes that offer to run the job. Dropping them kills them.
struct Workers(Vec<Child>);

impl Drop for Workers {
    fn drop(&mut self) {
        for worker in &mut self.0 {
            // An error means that the process has ended already.
            let _ = worker.kill();
            let _ = worker.wait();
        }
    }
}

/// Kills the process that runs the job. Returns the time until another process runs it.
pub(crate) fn moves(cluster: &Cluster, client: &Client) -> Result<Duration, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut workers = Workers(Vec::new());
    for _ in 0..2 {
        let addresses = (0..cluster.len()).map(|node| cluster.cluster_address(node));
        let worker = Command::new(&program).arg("--worker").args(addresses).spawn();
        workers.0.push(worker.map_err(|error| error.to_string())?);
    }
    let runs_in = || client.get(KEY).ok().flatten().map(|item| item.value);
    let first = wait_until(PATIENCE, runs_in).ok_or("no process runs the job")?;
    let runner = workers.0.iter_mut().find(|worker| worker.id().to_string() == first);
    let runner = runner.ok_or("an unknown process runs the job")?;
    runner.kill().map_err(|error| error.to_string())?;
    let killed = now();
    wait_until(PATIENCE, || runs_in().filter(|other| *other != first))
        .ok_or("the job did not move to another node")?;
    Ok(now() - killed)
}
