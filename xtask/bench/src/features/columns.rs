//! The servers, and the callers that are the columns of the table.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result};
use futures_util::future::LocalBoxFuture;
use quorate::{Config, Node};
use quorate_tests::{Proxy, Server, free_port, postgres, start_postgres_with, wait_for_postgres};
use tempfile::TempDir;

use super::in_etcd::InEtcd;
use super::in_python::InPython;
use super::in_quorate::InQuorate;
use super::loads::Load;
use crate::programs;
use crate::system::{CLUSTER, System};

/// One interface of one system.
pub(super) trait Caller {
    /// Writes the keys of `load`, unless another column does that for the same store.
    fn fill<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<()>>;

    /// The seconds of one step; `None` if this interface lacks the feature.
    fn time<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<Option<f64>>>;
}

pub(super) struct Column {
    pub(super) name: &'static str,
    /// What it is compared with: first the replicated peer, and then the others. A peer has none.
    pub(super) peers: &'static [&'static str],
    pub(super) caller: Box<dyn Caller>,
}

impl Column {
    fn new(
        name: &'static str,
        peers: &'static [&'static str],
        caller: impl Caller + 'static,
    ) -> Self {
        Self { name, peers, caller: Box::new(caller) }
    }
}

const OF_RUST: &[&str] = &["Rust etcd"];
const OF_PYTHON: &[&str] = &["Python etcd", "Python Redis", "Python SQL"];

pub(super) struct Servers {
    quorate: System,
    etcd: System,
    postgres: Server,
    redis: Server,
    embedded: Node,
    _data: TempDir,
    python: PathBuf,
}

/// Where quorate's leader and its database are.
struct Addresses {
    cluster: String,
    api: String,
    postgres: String,
}

impl Addresses {
    fn cluster_url(&self) -> String {
        format!("quorate://{}/{CLUSTER}", self.cluster)
    }

    fn postgres_url(&self) -> String {
        format!("postgresql://postgres@{}/postgres", self.postgres)
    }
}

impl Servers {
    pub(super) async fn start(python: PathBuf) -> Result<Self> {
        let etcd = programs::find("etcd").context("install etcd")?;
        let mut postgres = postgres().context("install PostgreSQL")?;
        start_postgres_with(&mut postgres, "-c max_connections=300");
        wait_for_postgres(&postgres);
        let data = tempfile::tempdir()?;
        Ok(Self {
            redis: start_redis()?,
            quorate: System::quorate("quorate", None).map_err(Error::msg)?,
            etcd: System::etcd(&etcd).await.map_err(Error::msg)?,
            postgres,
            embedded: start_node(data.path()).await?,
            _data: data,
            python,
        })
    }

    pub(super) async fn columns(&self) -> Result<Vec<Column>> {
        let at = self.addresses().await?;
        let (members, leader) = self.etcd.leader().await.map_err(Error::msg)?;
        let etcd = &members[leader];
        let python = |arguments: &[&str]| InPython::start(&self.python, arguments);
        let redis = format!("redis://127.0.0.1:{}", self.redis.port);
        let quoratectl = quorate_tests::binary().with_file_name("quoratectl");
        let quoratectl = quoratectl.display().to_string();
        Ok(vec![
            Column::new("Rust embedded", OF_RUST, InQuorate::embedded(&self.embedded)),
            Column::new("Rust cluster", OF_RUST, InQuorate::connect(at.cluster_url()).await?),
            Column::new("Rust PostgreSQL", OF_RUST, InQuorate::connect(at.postgres_url()).await?),
            Column::new("Rust etcd", &[], InEtcd::connect(etcd).await?),
            Column::new("Python async", OF_PYTHON, python(&["async", &at.cluster_url()])?),
            Column::new("Python blocking", OF_PYTHON, python(&["blocking", &at.cluster_url()])?),
            Column::new("Python PostgreSQL", OF_PYTHON, python(&["async", &at.postgres_url()])?),
            Column::new("Python HTTP", OF_PYTHON, python(&["http", &at.api])?),
            Column::new("Python etcd", &[], python(&["etcd", etcd])?),
            Column::new("Python Redis", &[], python(&["redis", &redis])?),
            Column::new("Python SQL", &[], python(&["sql", &at.postgres_url()])?),
            Column::new("quoratectl", &["etcdctl"], python(&["quoratectl", &quoratectl, &at.api])?),
            Column::new("etcdctl", &[], python(&["etcdctl", etcd])?),
        ])
    }

    /// Some of the [`columns`](Self::columns) again, behind links with this `round_trip`.
    pub(super) async fn distant_columns(&self, round_trip: Duration) -> Result<Vec<Column>> {
        let distant = async |server| {
            let proxy = Proxy::start(server).await;
            proxy.traffic().response_delay = round_trip;
            proxy.address
        };
        let Addresses { cluster, api, postgres } = self.addresses().await?;
        let at = Addresses {
            cluster: distant(cluster).await,
            api: distant(api).await,
            postgres: distant(postgres).await,
        };
        let python = |arguments: &[&str]| InPython::start(&self.python, arguments);
        Ok(vec![
            Column::new("Rust cluster", &[], InQuorate::connect(at.cluster_url()).await?),
            Column::new("Rust PostgreSQL", &[], InQuorate::connect(at.postgres_url()).await?),
            Column::new("Python blocking", &[], python(&["blocking", &at.cluster_url()])?),
            Column::new("Python HTTP", &[], python(&["http", &at.api])?),
        ])
    }

    async fn addresses(&self) -> Result<Addresses> {
        let (mut apis, leader) = self.quorate.leader().await.map_err(Error::msg)?;
        Ok(Addresses {
            cluster: self.quorate.cluster_address(leader).context("it is quorate")?.to_owned(),
            api: apis.swap_remove(leader),
            postgres: format!("127.0.0.1:{}", self.postgres.port),
        })
    }
}

fn start_redis() -> Result<Server> {
    let program = programs::find("redis-server").context("install Redis")?;
    let mut server = Server::of(&program).context("install Redis")?;
    let options = "--port PORT --bind 127.0.0.1 --dir DIR --appendonly yes --appendfsync always";
    server.start(&format!("{} {options}", program.display()), &[]);
    Ok(server)
}

async fn start_node(data: &Path) -> Result<Node> {
    let config = Config::builder().node_id("embedded").cluster_name(CLUSTER).data_dir(data);
    let config = config.bind(([127, 0, 0, 1], free_port()).into()).enable_state();
    Ok(Node::builder(config.flag("replication.mode", "multi_master").build()?).start().await?)
}
