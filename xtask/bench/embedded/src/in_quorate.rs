//! A quorate node, with its shared state or with a state machine of the program.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate::parts::{Found, Query, ReadLevel};
use quorate::state::Applied;
use quorate::{Collection, Config, Node, NodeBuilder, State, StateMachine};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::system::{Embedded, Status};

/// The default of jobs.
const LOCK_TTL: Duration = Duration::from_secs(10);

pub(crate) fn builder(number: usize, directory: &Path, ports: &[u16]) -> Result<NodeBuilder> {
    let addresses: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let config = Config::builder()
        .node_id(format!("n{number}"))
        .data_dir(directory)
        .bind(addresses[number].parse()?)
        .seeds(addresses)
        .enable_state()
        .build()?;
    Ok(Node::builder(config))
}

fn status<S>(node: &Node<S>) -> Status {
    let is_leader = node.status().leader.as_ref() == Some(node.id());
    Status { is_ready: node.readiness().is_ok(), is_leader }
}

#[derive(Debug, Clone)]
pub(crate) struct Quorate {
    node: std::sync::Arc<Node>,
    state: State,
    counters: Collection<u64>,
}

impl Quorate {
    pub(crate) async fn start(builder: NodeBuilder) -> Result<Self> {
        let node = builder.start().await?;
        let counters = node.state().collection("counter/");
        Ok(Self { state: node.state(), counters, node: node.into() })
    }
}

impl Embedded for Quorate {
    async fn status(&self) -> Status {
        status(&self.node)
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        self.state.set(key, value).await?;
        Ok(())
    }

    async fn get(&self, key: String) -> Result<()> {
        self.state.get(key).await?.context("the key does not exist")?;
        Ok(())
    }

    async fn get_local(&self, key: String) -> Result<()> {
        let found = self.state.read(Query::Get { key: key.into() }, ReadLevel::Local).await?;
        ensure!(matches!(found, Found::Item(Some(_))), "the key does not exist");
        Ok(())
    }

    async fn lock(&self, name: &'static str) -> Result<()> {
        self.state.lock(name, LOCK_TTL).await?.release().await?;
        Ok(())
    }

    async fn increment(&self, key: &'static str) -> Result<()> {
        self.counters.update_or_default(key, |count| *count += 1).await?;
        Ok(())
    }

    async fn increment_in_transaction(&self, key: &'static str, takes: Duration) -> Result<()> {
        let added = self.state.transact(|tx| async move {
            tx.update_or_default(&self.counters, key, |count| *count += 1).await?;
            if !takes.is_zero() {
                tokio::time::sleep(takes).await;
            }
            Ok(())
        });
        added.await
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Map(BTreeMap<String, ByteBuf>);

#[derive(Debug, Serialize, Deserialize)]
struct Put {
    key: String,
    value: ByteBuf,
}

impl StateMachine for Map {
    type Command = Put;
    type Reply = ();

    fn apply(&mut self, _: Applied, Put { key, value }: Put) {
        self.0.insert(key, value);
    }
}

#[derive(Debug, Clone)]
pub(crate) struct OwnStateMachine(Node<Map>);

impl OwnStateMachine {
    pub(crate) async fn start(builder: NodeBuilder) -> Result<Self> {
        Ok(Self(builder.state_machine("map", Map::default()).start().await?))
    }
}

impl Embedded for OwnStateMachine {
    async fn status(&self) -> Status {
        status(&self.0)
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        Ok(self.0.machine().apply(Put { key, value: value.into() }).await?)
    }

    async fn get(&self, key: String) -> Result<()> {
        let exists = self.0.machine().read(move |map| map.0.contains_key(&key)).await?;
        ensure!(exists, "the key does not exist");
        Ok(())
    }
}
