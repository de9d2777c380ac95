//! A node of openraft, with the parts that openraft leaves to its user: the log on disk
//! ([`log_store`]), the data ([`pairs`]) and the transport ([`transport`]).

mod log_store;
mod pairs;
mod transport;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use log_store::LogStore;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{BasicNode, Config, ReadPolicy, SnapshotPolicy};
use pairs::Pairs;
use serde::{Deserialize, Serialize};
use transport::{ReadClient, Transport};

use crate::system::{Embedded, Status};

openraft::declare_raft_types!(
    /// The types of this benchmark.
    pub(crate) Types:
        D = Put,
        R = (),
        AsyncRuntime = openraft_rt_tokio::TokioRuntime,
);

type Raft = openraft::Raft<Types, Pairs>;

/// The only command.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Put {
    key: String,
    #[serde(with = "serde_bytes")]
    value: Vec<u8>,
}

impl fmt::Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put {}", self.key)
    }
}

#[derive(Clone)]
pub(crate) struct Openraft {
    raft: Raft,
    pairs: Pairs,
    ports: Arc<[u16]>,
    to_leader: Arc<ReadClient>,
}

impl Openraft {
    pub(crate) async fn start(number: usize, directory: &Path, ports: &[u16]) -> Result<Self> {
        // Without snapshots the log keeps all entries, and a restarted node applies them again.
        let config = Config { snapshot_policy: SnapshotPolicy::Never, ..Config::default() };
        let config = Arc::new(config.validate()?);
        let log = LogStore::open(directory)?;
        let pairs = Pairs::default();
        let raft = Raft::new(number as u64, config, Transport, log, pairs.clone()).await?;
        transport::listen(ports[number], raft.clone()).await?;
        if number == 0 && !raft.is_initialized().await? {
            let address = |port| BasicNode::new(format!("127.0.0.1:{port}"));
            let members: BTreeMap<u64, BasicNode> = (0..).zip(ports.iter().map(address)).collect();
            raft.initialize(members).await?;
        }
        Ok(Self { raft, pairs, ports: ports.into(), to_leader: Arc::default() })
    }
}

impl Embedded for Openraft {
    async fn status(&self) -> Status {
        let is_ready = self.raft.metrics().borrow_watched().current_leader.is_some();
        Status { is_ready, is_leader: self.raft.is_leader() }
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        self.raft.client_write(Put { key, value }).await?;
        Ok(())
    }

    async fn get(&self, key: String) -> Result<()> {
        if self.raft.is_leader() {
            self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;
        } else {
            let leader = self.raft.current_leader().await.context("there is no leader")?;
            let index = self.to_leader.read_index(self.ports[usize::try_from(leader)?]).await?;
            self.raft.wait(None).applied_index_at_least(Some(index), "read").await?;
        }
        self.get_local(key).await
    }

    async fn get_local(&self, key: String) -> Result<()> {
        ensure!(self.pairs.get(&key).is_some(), "the key does not exist");
        Ok(())
    }
}
