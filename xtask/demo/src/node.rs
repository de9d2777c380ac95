//! One node of the demo. The demo starts its own program three times. The nodes write their roles into the shared
//! state, and the demo reads them there.

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use quorate::jobs::RunError;
use quorate::{Config, Lock, Node};
use tokio::time::{Instant, sleep};

/// The first argument of a process that is a node.
pub(crate) const ARGUMENT: &str = "--node";

/// The leader writes its name under this key.
pub(crate) const LEADER: &str = "leader";

/// The node that runs the job writes its name under this key, again and again.
pub(crate) const JOB: &str = "job";

/// The primary does the same.
pub(crate) const PRIMARY: &str = "primary";

/// Another node takes over the job after this time.
const TAKEOVER: Duration = Duration::from_secs(1);

/// A node that is ready writes the id of its process under this key.
pub(crate) fn ready(node: &str) -> String {
    format!("ready/{node}")
}

/// Runs a node until it is stopped. `arguments`: its id, folder, cluster port, API port and timing, then the
/// cluster ports of all nodes.
pub(crate) async fn run(arguments: &[String]) -> ExitCode {
    match serve(arguments).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn serve(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let [id, folder, cluster, api, timing, seeds @ ..] = arguments else {
        return Err("only the demo starts its nodes".into());
    };
    let config = Config::builder()
        .node_id(id)
        .data_dir(folder)
        .cluster_name("demo")
        .bind(cluster.parse()?)
        .seeds(seeds)
        .flag("election.timing", timing)
        .enable_state()
        .enable_failover();
    let node = start(config, api).await?;
    crate::platform::stop_when_asked(&node);
    let job = node.state().job("demo").takeover(TAKEOVER);
    let job = job.try_run(async |lock| act(&lock, JOB, id).await);
    let failover = node.failover();
    let primary = failover.try_run(async |role| act(&role, PRIMARY, id).await);
    // A stopping node lets its primary finish, so these go on until it has stopped.
    let works = async { tokio::join!(job, primary, report(&node, id)) };
    tokio::select! {
        stopped = node.state().runner().run_until_signal() => stopped?,
        _ = works => {}
    }
    Ok(())
}

/// Writes the name of this node under `key` again and again, until `lock` should end.
async fn act(lock: &Lock, key: &'static str, id: &str) -> Result<(), RunError> {
    loop {
        // A write that fails is repeated.
        drop(lock.state().set(key, id.to_owned()).await);
        tokio::select! {
            () = lock.ends() => return Ok(()),
            () = sleep(Duration::from_millis(20)) => {}
        }
    }
}

#[cfg(feature = "dashboard")]
async fn start(config: quorate::ConfigBuilder, api: &str) -> Result<Node, Box<dyn Error>> {
    let config = config.api_bind(api.parse()?).build()?;
    Ok(quorate_api::start(Node::builder(config)).await?)
}

#[cfg(not(feature = "dashboard"))]
async fn start(config: quorate::ConfigBuilder, _: &str) -> Result<Node, Box<dyn Error>> {
    Ok(Node::builder(config.build()?).start().await?)
}

/// Writes when this node becomes ready, and when it begins to lead.
async fn report(node: &Node, id: &str) {
    let state = node.state();
    let begun = Instant::now();
    let mut is_ready = false;
    let mut leads = false;
    let mut is_late = false;
    loop {
        if !is_ready && node.readiness().is_ok() {
            is_ready = state.set(ready(id), std::process::id().to_string()).await.is_ok();
        }
        let is_leader = node.cluster().leader_node().is_some_and(|it| it.node_id.as_str() == id);
        leads = is_leader && (leads || state.set(LEADER, id.to_owned()).await.is_ok());
        if !is_ready && !is_late && begun.elapsed() > Duration::from_secs(20) {
            is_late = true;
            eprintln!("still not ready: {:?}", node.readiness());
        }
        sleep(Duration::from_millis(5)).await;
    }
}
