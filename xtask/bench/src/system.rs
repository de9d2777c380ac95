//! Clusters of quorate and etcd behind a common interface.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use quorate_bench_report::{cpu_seconds, memory_mib, node_cpu_seconds};
use quorate_client::Client;
use quorate_tests::{Cluster, ClusterOptions};

use crate::etcd::{EtcdCluster, EtcdConnection};
use crate::http::HttpConnection;
use crate::load::{self, Connection, Sample, Work};
use crate::native::NativeConnection;

/// A running system of three nodes.
pub(crate) struct System {
    /// The name in the report.
    pub(crate) name: String,
    kind: Kind,
}

enum Kind {
    Quorate(Box<Cluster>),
    Etcd(EtcdCluster),
}

/// The result of one measurement.
pub(crate) struct Measured {
    pub(crate) sample: Sample,
    /// The CPU time of all nodes together, in microseconds per response.
    pub(crate) nodes_cpu: f64,
    /// The CPU time of the clients, in microseconds per response.
    pub(crate) clients_cpu: f64,
    /// The memory of the largest node, in MiB.
    pub(crate) memory_mib: f64,
}

/// The protocol of the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    /// quorate's client protocol, on its cluster port.
    Native,
    /// quorate's HTTP API.
    Http,
    /// etcd's gRPC API.
    Grpc,
}

/// The nodes to which the clients connect.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target {
    Leader,
    Follower,
    All,
}

/// The parameters of a measurement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) protocol: Protocol,
    pub(crate) work: Work,
    pub(crate) clients: usize,
    /// The number of keys of puts and gets.
    pub(crate) keys: u64,
    /// The number of shared connections, for protocols with concurrent calls on one connection.
    pub(crate) connections: usize,
    pub(crate) target: Target,
    pub(crate) warm_up: Duration,
    pub(crate) measured: Duration,
}

impl System {
    /// Three `quorated` processes with the default timing. `binary` replaces the current build.
    pub(crate) fn quorate(name: &str, binary: Option<PathBuf>) -> Result<Self, String> {
        Self::start(name, ClusterOptions { binary, preset: None, ..ClusterOptions::default() })
    }

    /// Three `quorated` processes with the timing `preset`.
    pub(crate) fn quorate_timed(preset: &str) -> Result<Self, String> {
        let options = ClusterOptions::default().with_preset(preset);
        Self::start(&format!("quorate, {preset}"), options)
    }

    pub(crate) fn start(name: &str, options: ClusterOptions) -> Result<Self, String> {
        let options = ClusterOptions { name: CLUSTER.into(), ..options };
        let cluster = Cluster::start(options).map_err(|error| format!("quorated: {error}"))?;
        if cluster.wait_ready(FORM_MAX).is_none() {
            return Err(format!("quorate forms no cluster\n{}", cluster.logs()));
        }
        Ok(Self { name: name.to_owned(), kind: Kind::Quorate(Box::new(cluster)) })
    }

    /// Three etcd processes with their default settings.
    pub(crate) async fn etcd(binary: &std::path::Path) -> Result<Self, String> {
        let cluster = EtcdCluster::start(binary, &[]).await?;
        Ok(Self { name: format!("etcd {}", cluster.version), kind: Kind::Etcd(cluster) })
    }

    /// Three etcd processes with a heartbeat and an election timeout like quorate's.
    pub(crate) async fn etcd_timed(binary: &std::path::Path) -> Result<Self, String> {
        let flags = &["--heartbeat-interval=50", "--election-timeout=300"];
        let cluster = EtcdCluster::start(binary, flags).await?;
        Ok(Self { name: "etcd, 50/300 ms".to_owned(), kind: Kind::Etcd(cluster) })
    }

    /// The protocols that the system supports.
    pub(crate) const fn protocols(&self) -> &'static [Protocol] {
        match self.kind {
            Kind::Quorate(_) => &[Protocol::Native, Protocol::Http],
            Kind::Etcd(_) => &[Protocol::Grpc],
        }
    }

    /// Puts every key once.
    pub(crate) async fn fill(&self, keys: u64) -> Result<(), String> {
        let nodes = self.nodes(Target::Leader).await?;
        match &self.kind {
            Kind::Quorate(_) => load::fill(http(&nodes, 64).await?, keys).await,
            Kind::Etcd(_) => load::fill(etcd(&nodes, 64, 64).await?, keys).await,
        }
    }

    /// Runs one load.
    pub(crate) async fn measure(&self, load: Load) -> Result<Measured, String> {
        self.measure_at(&self.nodes(load.target).await?, load).await
    }

    /// Runs one load on `nodes`, even if other nodes do not answer.
    pub(crate) async fn measure_at(
        &self,
        nodes: &[String],
        load: Load,
    ) -> Result<Measured, String> {
        match (load.protocol, &self.kind) {
            (Protocol::Native, Kind::Quorate(cluster)) => {
                // `nodes` holds API addresses, and the client protocol needs cluster addresses.
                let place = |api: &String| {
                    let is_it = |node: &usize| cluster.api_address(*node) == api;
                    (0..cluster.len()).find(is_it).map(|node| cluster.cluster_address(node))
                };
                let nodes: Vec<&str> = nodes.iter().filter_map(place).collect();
                let connections = native(&nodes, load).await?;
                measure(load, connections, &self.pids()).await
            }
            (_, Kind::Quorate(_)) => {
                let connections = http(nodes, load.clients).await?;
                measure(load, connections, &self.pids()).await
            }
            (_, Kind::Etcd(_)) => {
                let connections = etcd(nodes, load.clients, load.connections).await?;
                measure(load, connections, &self.pids()).await
            }
        }
    }

    async fn nodes(&self, target: Target) -> Result<Vec<String>, String> {
        let (nodes, leader) = self.leader().await?;
        Ok(match target {
            Target::Leader => vec![nodes[leader].clone()],
            Target::Follower => vec![nodes[(leader + 1) % nodes.len()].clone()],
            Target::All => nodes,
        })
    }

    /// The client address of each node, and the position of the leader in this list.
    pub(crate) async fn leader(&self) -> Result<(Vec<String>, usize), String> {
        let leader = match &self.kind {
            Kind::Quorate(cluster) => {
                cluster.wait_ready(FORM_MAX).ok_or("quorate has no leader")?
            }
            Kind::Etcd(cluster) => cluster.wait_ready().await?,
        };
        Ok((self.addresses(), leader))
    }

    /// The client address of each node.
    pub(crate) fn addresses(&self) -> Vec<String> {
        match &self.kind {
            Kind::Quorate(cluster) => {
                (0..cluster.len()).map(|node| cluster.api_address(node).to_owned()).collect()
            }
            Kind::Etcd(cluster) => cluster.addresses(),
        }
    }

    /// The address at which a quorate node serves its client protocol.
    pub(crate) fn cluster_address(&self, node: usize) -> Option<&str> {
        match &self.kind {
            Kind::Quorate(cluster) => Some(cluster.cluster_address(node)),
            Kind::Etcd(_) => None,
        }
    }

    /// A Rust client of quorate's leader.
    pub(crate) async fn leader_client(&self) -> anyhow::Result<Client> {
        let (_, leader) = self.leader().await.map_err(anyhow::Error::msg)?;
        let address = self.cluster_address(leader).context("the system is not quorate")?;
        Ok(Client::builder().cluster_name(CLUSTER).connect([address]).await?)
    }

    /// The highest term on any node. Each election starts a new term.
    pub(crate) async fn term(&self) -> Result<u64, String> {
        let cluster = match &self.kind {
            Kind::Quorate(cluster) => cluster,
            Kind::Etcd(cluster) => return cluster.term().await,
        };
        let terms = (0..cluster.len()).filter_map(|node| {
            let (_, status) = cluster.client(node).call("GET", "/v1/status", None)?;
            status["term"].as_u64()
        });
        terms.max().ok_or_else(|| format!("{}: no node reports its term", self.name))
    }

    /// The last log lines of each quorate node; empty for etcd.
    pub(crate) fn logs(&self) -> String {
        match &self.kind {
            Kind::Quorate(cluster) => cluster.logs(),
            Kind::Etcd(_) => String::new(),
        }
    }

    /// Kills a node with SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) {
        match &mut self.kind {
            Kind::Quorate(cluster) => cluster.kill(node),
            Kind::Etcd(cluster) => cluster.kill(node),
        }
    }

    /// Restarts a killed node, and waits until all nodes are ready.
    pub(crate) async fn restart(&mut self, node: usize) -> Result<(), String> {
        self.start_node(node)?;
        self.leader().await.map(|_| ())
    }

    /// Restarts a killed node without waiting for it.
    pub(crate) fn start_node(&mut self, node: usize) -> Result<(), String> {
        match &mut self.kind {
            Kind::Quorate(cluster) => cluster.start_node(node).map_err(|error| error.to_string()),
            Kind::Etcd(cluster) => cluster.start_member(node),
        }
    }

    /// The data directory of a quorate node.
    pub(crate) fn data_dir(&self, node: usize) -> Option<PathBuf> {
        match &self.kind {
            Kind::Quorate(cluster) => Some(cluster.data_dir(node).to_owned()),
            Kind::Etcd(_) => None,
        }
    }

    pub(crate) const fn is_quorate(&self) -> bool {
        matches!(self.kind, Kind::Quorate(_))
    }

    /// A client of one node.
    pub(crate) async fn put_client(&self, node: &str) -> Result<PutClient, String> {
        Ok(match &self.kind {
            Kind::Quorate(_) => PutClient::Quorate(node.to_owned()),
            Kind::Etcd(_) => PutClient::Etcd(EtcdConnection::open(node).await?),
        })
    }

    /// The process ids of the running nodes, in the order of [`leader`](Self::leader).
    pub(crate) fn pids(&self) -> Vec<u32> {
        match &self.kind {
            Kind::Quorate(cluster) => cluster.pids(),
            Kind::Etcd(cluster) => cluster.pids(),
        }
    }
}

/// Runs one load over `connections`, and measures the node processes `pids`.
pub(crate) async fn measure<C: Connection>(
    load: Load,
    connections: Vec<C>,
    pids: &[u32],
) -> Result<Measured, String> {
    let nodes_cpu = || pids.iter().map(|pid| node_cpu_seconds(*pid)).sum::<f64>();
    let own_cpu = || cpu_seconds(std::process::id());
    let nodes_before = nodes_cpu();
    let own_before = own_cpu();
    let sample =
        load::run(connections, (load.work, load.keys), (load.warm_up, load.measured)).await?;
    // The CPU time includes the warm-up, so the number of answers must include it, too.
    let answers = sample.per_second * (load.warm_up + load.measured).as_secs_f64();
    let per_answer = |seconds: f64| seconds * 1e6 / answers.max(1.0);
    Ok(Measured {
        sample,
        nodes_cpu: per_answer(nodes_cpu() - nodes_before),
        clients_cpu: per_answer(own_cpu() - own_before),
        memory_mib: pids.iter().map(|pid| memory_mib(*pid)).fold(0.0, f64::max),
    })
}

/// A client of one node for concurrent puts.
#[derive(Debug, Clone)]
pub(crate) enum PutClient {
    /// The address of the HTTP API. Each put opens a connection, which carries one request at a
    /// time.
    Quorate(String),
    Etcd(EtcdConnection),
}

impl PutClient {
    pub(crate) async fn put(self, key: &str, value: &str) -> Result<(), String> {
        match self {
            Self::Quorate(node) => {
                let opened = HttpConnection::open(&node).await;
                opened.map_err(|error| error.to_string())?.put(key, value).await
            }
            Self::Etcd(mut connection) => connection.put(key, value).await,
        }
    }
}

async fn http(nodes: &[String], clients: usize) -> Result<Vec<HttpConnection>, String> {
    let mut connections = Vec::new();
    for node in nodes.iter().cycle().take(clients) {
        let opened = HttpConnection::open(node).await;
        let opened = opened.map_err(|error| format!("quorate at {node}: {error}"))?;
        connections.push(opened);
    }
    Ok(connections)
}

/// Opens the connections and distributes the clients over them.
async fn native(nodes: &[&str], load: Load) -> Result<Vec<NativeConnection>, String> {
    let mut opened = Vec::new();
    for node in nodes.iter().cycle().take(load.connections.clamp(1, load.clients)) {
        opened.push(NativeConnection::open(node).await?);
    }
    Ok(opened.iter().cycle().take(load.clients).cloned().collect())
}

/// Opens the connections and distributes the clients over them. gRPC supports concurrent calls.
async fn etcd(
    nodes: &[String],
    clients: usize,
    connections: usize,
) -> Result<Vec<EtcdConnection>, String> {
    let mut opened = Vec::new();
    for node in nodes.iter().cycle().take(connections.clamp(1, clients)) {
        opened.push(EtcdConnection::open(node).await?);
    }
    Ok(opened.iter().cycle().take(clients).cloned().collect())
}

/// How long a cluster may take to elect a leader. Long enough for slow machines.
const FORM_MAX: Duration = Duration::from_secs(60);

/// The cluster name of quorate.
pub(crate) const CLUSTER: &str = "bench";
