//! `bench stalls`: how often a brief disturbance costs the leader, compared with etcd.

use std::fmt;
use std::time::Duration;

use clap::Args;
use quorate_bench_report::{align_right, say, table, thousands};
use quorate_tests::ClusterOptions;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::comparison::Comparison;
use crate::etcd::EtcdConnection;
use crate::http::HttpConnection;
use crate::load::{key, value};
use crate::paused_process::PausedProcess;
use crate::report::progress;
use crate::system::{PutClient, System};

/// How often a brief disturbance causes an election, compared with etcd
///
/// Three processes of each system run on 127.0.0.1 with default settings, and three more with the
/// timeouts that the manual recommends for crowded hosts. In each round, the systems are disturbed
/// in turn, while a client of each node writes every 20 ms. The table counts the rounds after
/// which the term had risen.
///
/// Processes are paused with SIGSTOP. The watchers all watch one prefix at the leader, and one
/// transaction then changes 100 values of 200 bytes. Each needs a file descriptor (`ulimit -n`).
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 10)]
    rounds: usize,
    /// Number of watchers.
    #[arg(long, value_name = "N", default_value_t = 4_000)]
    watchers: usize,
    #[command(flatten)]
    beside: Comparison,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let mut systems = self.beside.systems().await?;
        systems.insert(1, quorate_for_crowded_hosts()?);
        let disturbances = [
            Disturbance::None,
            Disturbance::ThrottleLeader,
            Disturbance::PauseLeader(Duration::from_millis(200)),
            Disturbance::PauseLeader(Duration::from_millis(350)),
            Disturbance::PauseAll(Duration::from_millis(400)),
            Disturbance::PauseAll(Duration::from_millis(2_500)),
            Disturbance::Watchers(self.watchers),
        ];
        let title = format!("elections in {} rounds", self.rounds);
        let mut header = vec![title.as_str()];
        header.extend(systems.iter().map(|system| system.name.as_str()));
        let mut table = table(&header);
        let bar = progress(disturbances.len() * self.rounds);
        for disturbance in disturbances {
            bar.set_message(disturbance.to_string());
            let mut elections = vec![0; systems.len()];
            for _ in 0..self.rounds {
                for (system, count) in systems.iter().zip(&mut elections) {
                    *count += usize::from(disturbance.causes_election(system).await?);
                }
                bar.inc(1);
            }
            let mut row = vec![disturbance.to_string()];
            row.extend(elections.iter().map(usize::to_string));
            table.add_row(row);
        }
        bar.finish_and_clear();
        align_right(&mut table, 1..=systems.len());
        say(&table.to_string());
        Ok(())
    }
}

fn quorate_for_crowded_hosts() -> Result<System, String> {
    let file = "cluster.min_nodes = 3\n[election]\ntimeout_min = '500ms'\ntimeout_max = '700ms'\n";
    let file = Some(file.to_owned());
    let options = ClusterOptions { file, preset: None, ..ClusterOptions::default() };
    System::start("quorate, 500 to 700 ms", options)
}

#[derive(Debug, Clone, Copy)]
enum Disturbance {
    None,
    /// As a container's CPU limit does.
    ThrottleLeader,
    PauseLeader(Duration),
    PauseAll(Duration),
    Watchers(usize),
}

impl Disturbance {
    async fn causes_election(self, system: &System) -> Result<bool, String> {
        let (nodes, leader) = system.leader().await?;
        let term = system.term().await?;
        let mut writers = JoinSet::new();
        for node in &nodes {
            writers.spawn(write_lightly(system.put_client(node).await?));
        }
        sleep(WARM_UP).await;
        let pids = system.pids();
        match self {
            Self::None => {}
            Self::ThrottleLeader => {
                for _ in 0..10 {
                    pause(&[pids[leader]], Duration::from_millis(90)).await?;
                    sleep(Duration::from_millis(10)).await;
                }
            }
            Self::PauseLeader(time) => pause(&[pids[leader]], time).await?,
            Self::PauseAll(time) => pause(&pids, time).await?,
            Self::Watchers(count) => notify_watchers(system, &nodes[leader], count).await?,
        }
        sleep(REST).await;
        system.leader().await?;
        Ok(system.term().await? > term)
    }
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("no disturbance"),
            Self::ThrottleLeader => f.write_str("the leader runs 10ms of every 100"),
            Self::PauseLeader(time) => write!(f, "the leader pauses for {time:?}"),
            Self::PauseAll(time) => write!(f, "all nodes pause for {time:?}"),
            Self::Watchers(count) => write!(f, "{} watchers", thousands(*count as f64)),
        }
    }
}

async fn write_lightly(client: PutClient) {
    for count in 0.. {
        // A put may fail during an election.
        let _ = client.clone().put(&key(0), &value(count)).await;
        sleep(Duration::from_millis(20)).await;
    }
}

async fn pause(pids: &[u32], time: Duration) -> Result<(), String> {
    let _paused = PausedProcess::pause_all(pids)?;
    sleep(time).await;
    Ok(())
}

/// Opens `count` watches at `node`, changes their keys, and reads the events for a while.
async fn notify_watchers(system: &System, node: &str, count: usize) -> Result<(), String> {
    let keys: Vec<String> = (0..100).map(|number| format!("{PREFIX}{number}")).collect();
    let value = "v".repeat(200);
    let mut watchers = JoinSet::new();
    if system.is_quorate() {
        let open = async || HttpConnection::open(node).await.map_err(|error| error.to_string());
        for _ in 0..count {
            watchers.spawn(open().await?.watch(PREFIX).await?);
        }
        open().await?.put_together(&keys, &value).await?;
    } else {
        let mut connection = EtcdConnection::open(node).await?;
        for _ in 0..count {
            watchers.spawn(connection.watch(PREFIX).await?);
        }
        EtcdConnection::open(node).await?.put_together(&keys, &value).await?;
    }
    sleep(WATCH_FOR).await;
    Ok(())
}

const PREFIX: &str = "config";
const WARM_UP: Duration = Duration::from_millis(100);
const WATCH_FOR: Duration = Duration::from_secs(2);
/// The time for an election to begin after a disturbance.
const REST: Duration = Duration::from_secs(1);
