//! `bench sizes`: how the costs of a lock and of a write grow with the callers that wait and watch.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use quorate::{Config, Node, State};
use quorate_bench_report::{say, thousands};
use quorate_tests::{free_port, now};
use tokio::task::JoinSet;

/// The costs of locks and writes with many callers that wait for a lock or watch keys
///
/// One node runs in this process, with its journal in a new directory.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of callers: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "100,1000,10000")]
    callers: Vec<usize>,
    /// Duration of each measurement of writes in seconds.
    #[arg(long, value_name = "N", default_value_t = 5)]
    seconds: u64,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        for callers in self.callers.iter().copied() {
            // Each row begins with an empty node.
            let directory = tempfile::tempdir().map_err(text)?;
            let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
            let config = Config::builder().data_dir(directory.path()).bind(address).enable_state();
            let node = Node::builder(config.build().map_err(text)?).start().await.map_err(text)?;
            let state = node.state().within(Duration::from_secs(600));
            state.lock("first", TTL).await.map_err(text)?.release().await.map_err(text)?;

            let begun = now();
            let turn = |state: State| async move {
                state.lock("one", TTL).await.map_err(text)?.release().await.map_err(text)
            };
            let waiting: JoinSet<_> = (0..callers).map(|_| turn(state.clone())).collect();
            waiting.join_all().await.into_iter().collect::<Result<(), String>>()?;
            let turns = now() - begun;

            let other_keys = self.puts_beside(&state, callers, "other/").await?;
            let all_keys = self.puts_beside(&state, callers, "").await?;
            say(&format!(
                "{} callers: each had one lock after {:.2} s, {:.0} us a turn; puts while they watch other keys: {}/s; while they watch these keys: {}/s",
                thousands(callers as f64),
                turns.as_secs_f64(),
                turns.as_secs_f64() * 1e6 / callers as f64,
                thousands(other_keys),
                thousands(all_keys),
            ));
            node.shutdown().await;
        }
        Ok(())
    }

    /// The puts per second of 64 tasks while `watchers` watch the keys below `prefix`.
    async fn puts_beside(
        &self,
        state: &State,
        watchers: usize,
        prefix: &'static str,
    ) -> Result<f64, String> {
        let mut watching = JoinSet::new();
        for _ in 0..watchers {
            let mut watch = state.changes(prefix, state.seen());
            watching.spawn(async move { while watch.next().await.is_some() {} });
        }
        let end = now() + Duration::from_secs(self.seconds);
        let mut writing = JoinSet::new();
        for task in 0..64 {
            let state = state.clone();
            writing.spawn(async move {
                let mut written = 0.0;
                while now() < end {
                    state.set(format!("key/{task}"), vec![7; 256]).await.map_err(text)?;
                    written += 1.0;
                }
                Ok::<f64, String>(written)
            });
        }
        let written = writing.join_all().await.into_iter().sum::<Result<f64, String>>()?;
        Ok(written / self.seconds as f64)
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// The default of jobs.
const TTL: Duration = Duration::from_secs(10);
