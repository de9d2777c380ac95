//! A node of hiqlite: its `SQLite` database, or its cache with the locks.

use std::path::Path;

use anyhow::{Context as _, Result};
use hiqlite::{CacheVariants, Client, LogSync, NodeConfig, Row};

use crate::system::{Embedded, Status};

const PUT: &str = "INSERT OR REPLACE INTO pairs (key, value) VALUES ($1, $2)";
const GET: &str = "SELECT value FROM pairs WHERE key = $1";

/// The only cache.
#[derive(Debug)]
struct Pairs;

impl CacheVariants for Pairs {
    fn hiqlite_cache_index(&self) -> usize {
        0
    }

    fn hiqlite_cache_variants() -> &'static [(usize, &'static str)] {
        &[(0, "Pairs")]
    }
}

/// Starts a node. It has a Raft group for the database and another one for the cache. Both sync
/// their logs before they confirm a write.
async fn start(number: usize, directory: &Path, ports: &[u16]) -> Result<Client> {
    let nodes = ports.chunks(2).zip(1..).map(|(ports, id)| hiqlite::Node {
        id,
        addr_raft: format!("127.0.0.1:{}", ports[0]),
        addr_api: format!("127.0.0.1:{}", ports[1]),
    });
    let config = NodeConfig {
        node_id: number as u64 + 1,
        nodes: nodes.collect(),
        listen_addr_api: "127.0.0.1".into(),
        listen_addr_raft: "127.0.0.1".into(),
        data_dir: directory.display().to_string().into(),
        wal_sync: LogSync::Immediate,
        secret_raft: "a secret of this benchmark".to_owned(),
        secret_api: "a secret of this benchmark".to_owned(),
        ..NodeConfig::default()
    };
    Ok(hiqlite::start_node_with_cache::<Pairs>(config).await?)
}

/// The `SQLite` database.
#[derive(Clone)]
pub(crate) struct Sqlite(Client);

impl Sqlite {
    pub(crate) async fn start(number: usize, directory: &Path, ports: &[u16]) -> Result<Self> {
        let client = start(number, directory, ports).await?;
        client.wait_until_healthy_db().await;
        let table =
            "CREATE TABLE IF NOT EXISTS pairs (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID";
        client.execute(table, Vec::new()).await?;
        Ok(Self(client))
    }
}

impl Embedded for Sqlite {
    async fn status(&self) -> Status {
        let is_ready = self.0.is_healthy_db().await.is_ok();
        Status { is_ready, is_leader: self.0.is_leader_db().await }
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        self.0.execute(PUT, vec![key.into(), value.into()]).await?;
        Ok(())
    }

    async fn get(&self, key: String) -> Result<()> {
        let found: Vec<Value> = self.0.query_consistent_map(GET, vec![key.into()]).await?;
        found.first().context("the key does not exist")?;
        Ok(())
    }

    async fn get_local(&self, key: String) -> Result<()> {
        let found: Vec<Value> = self.0.query_map(GET, vec![key.into()]).await?;
        found.first().context("the key does not exist")?;
        Ok(())
    }
}

/// A value of the table.
struct Value(#[expect(dead_code, reason = "a service would use it")] Vec<u8>);

impl From<&mut Row<'_>> for Value {
    fn from(row: &mut Row<'_>) -> Self {
        Self(row.get("value"))
    }
}

/// hiqlite keeps the entries of its cache in memory, and their log on disk.
#[derive(Clone)]
pub(crate) struct Cache(Client);

impl Cache {
    pub(crate) async fn start(number: usize, directory: &Path, ports: &[u16]) -> Result<Self> {
        Ok(Self(start(number, directory, ports).await?))
    }
}

impl Embedded for Cache {
    async fn status(&self) -> Status {
        let is_ready = self.0.is_healthy_cache().await.is_ok();
        Status { is_ready, is_leader: self.0.is_leader_cache().await }
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        self.0.put_bytes(Pairs, key, value, None).await?;
        Ok(())
    }

    async fn get_local(&self, key: String) -> Result<()> {
        self.0.get_bytes(Pairs, key).await?.context("the key does not exist")?;
        Ok(())
    }

    /// The lock is released in the background; the next task gets it only after that.
    async fn lock(&self, name: &'static str) -> Result<()> {
        drop(self.0.lock(name).await?);
        Ok(())
    }
}
