//! One instance of a service with a job for each tenant. It appends the begin and the end of its work to a shared file.

use std::fs::File;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use quorate::{Config, Node};
use quorate_tests::say;

/// Runs until SIGTERM.
#[tokio::main(worker_threads = 2)]
pub(super) async fn run(arguments: &[String]) -> anyhow::Result<()> {
    let (events, state) = match arguments {
        [events, url] => (events, quorate::connect(url).await?),
        [events, name, address, seeds, directory] => {
            let config = Config::builder()
                .cluster_name("tenants")
                .node_id(name.clone())
                .bind(address.parse()?)
                .seeds(seeds.split(','))
                .data_dir(directory)
                .enable_state();
            let node = Node::builder(config.build()?).start().await?;
            tokio::spawn(report(node.clone()));
            (events, node.state())
        }
        _ => anyhow::bail!("expected a file, and a URL or the settings of a node"),
    };
    let events = Arc::new(File::options().append(true).open(events)?);
    let tenants = state.collection::<bool>("tenant/");
    let runner =
        state.runner().jobs_for(state.spread("tenants"), &tenants, async move |tenant, lock| {
            let serving = Serving { events, tenant };
            serving.note("begins");
            lock.ends().await;
            anyhow::Ok(())
        });
    Ok(runner.run_until_signal().await?)
}

struct Serving {
    events: Arc<File>,
    tenant: String,
}

impl Serving {
    fn note(&self, event: &str) {
        let line = format!("{} {event} {}\n", std::process::id(), self.tenant);
        (&*self.events).write_all(line.as_bytes()).expect("the file can be written");
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.note("ends");
    }
}

/// Prints the size of the state, and the problems in the health summary.
async fn report(node: Node) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let problems = node.cluster().verdict().await.problems;
        let problems = Vec::from_iter(problems.iter().map(|problem| problem.code));
        let size = node.stats().limits.into_iter().find(|limit| limit.name == "state_bytes");
        say(&format!("{:?} bytes, {problems:?}", size.map(|size| size.used)));
    }
}
