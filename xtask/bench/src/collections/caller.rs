//! [`Caller`]: the same calls on many keys, for quorate and etcd. Each checks how many keys it got.

use anyhow::{Error, Result, bail, ensure};
use quorate_client::{Client, Collection};

use crate::etcd::EtcdConnection;
use crate::load::{Connection as _, VALUE_BYTES};
use crate::system::System;

const PREFIX: &str = "row/";

/// A connection to the leader, which its clones share.
#[derive(Clone)]
pub(super) enum Caller {
    Quorate(Client, Collection<String>),
    Etcd(EtcdConnection),
}

impl Caller {
    pub(super) async fn of(system: &System) -> Result<Self> {
        if system.is_quorate() {
            let client = system.leader_client().await?;
            let rows = client.collection(PREFIX);
            return Ok(Self::Quorate(client, rows));
        }
        let (addresses, leader) = system.leader().await.map_err(Error::msg)?;
        Ok(Self::Etcd(EtcdConnection::open(&addresses[leader]).await.map_err(Error::msg)?))
    }

    pub(super) async fn set_rows(&mut self, keys: &[String]) -> Result<()> {
        let json = format!("\"{}\"", "v".repeat(VALUE_BYTES - 2));
        let keys = with_prefix(keys);
        match self {
            Self::Quorate(client, _) => {
                let all = client.with_retries().transaction();
                ensure!(
                    keys.iter().fold(all, |all, key| all.set(key, &json)).commit().await?.succeeded
                );
                Ok(())
            }
            Self::Etcd(etcd) => etcd.put_together(&keys, &json).await.map_err(Error::msg),
        }
    }

    pub(super) async fn set_other(&mut self) -> Result<()> {
        match self {
            Self::Quorate(client, _) => Ok(client.set("other", "1").await.map(drop)?),
            Self::Etcd(etcd) => until_answered(async || etcd.put("other", "1").await).await,
        }
    }

    pub(super) async fn page_of_50(&mut self, is_reverse: bool) -> Result<()> {
        let count = match self {
            Self::Quorate(_, rows) => {
                let scan = if is_reverse { rows.scan().reverse() } else { rows.scan() };
                scan.page(50).await?.rows.len()
            }
            Self::Etcd(etcd) => {
                let page = etcd.page(PREFIX, PREFIX.into(), 50, is_reverse).await;
                page.map_err(Error::msg)?.rows.len()
            }
        };
        ensure!(count == 50, "the page has {count} rows");
        Ok(())
    }

    pub(super) async fn count(&mut self) -> Result<u64> {
        match self {
            Self::Quorate(_, rows) => Ok(rows.count().await?),
            Self::Etcd(etcd) => etcd.count(PREFIX).await.map_err(Error::msg),
        }
    }

    pub(super) async fn get_many(&mut self, keys: &[String]) -> Result<()> {
        let count = match self {
            Self::Quorate(_, rows) => rows.get_many(keys).await?.into_iter().flatten().count(),
            Self::Etcd(etcd) => etcd.get_together(&with_prefix(keys)).await.map_err(Error::msg)?,
        };
        ensure!(count == keys.len(), "only {count} keys were found");
        Ok(())
    }

    /// Calls `visit` for each row. etcd's pages have 1,000 keys too, but their values are not decoded.
    pub(super) async fn stream(&mut self, mut visit: impl FnMut()) -> Result<()> {
        match self {
            Self::Quorate(_, rows) => {
                let mut stream = rows.scan().stream();
                while stream.next().await.transpose()?.is_some() {
                    visit();
                }
            }
            Self::Etcd(etcd) => {
                let mut next = Some(PREFIX.into());
                while let Some(first) = next {
                    let page = etcd.page(PREFIX, first, 1_000, false).await.map_err(Error::msg)?;
                    for _ in &page.rows {
                        visit();
                    }
                    let last = page.rows.last().filter(|_| page.more);
                    next = last.map(|row| [&row.key[..], &[0]].concat());
                }
            }
        }
        Ok(())
    }

    pub(super) async fn clear(&mut self) -> Result<()> {
        match self {
            Self::Quorate(_, rows) => Ok(rows.clear().await.map(drop)?),
            Self::Etcd(etcd) => until_answered(async || etcd.delete_prefix(PREFIX).await).await,
        }
    }
}

/// etcd fails a write after 7 s, but goes on with a large delete. A repeated write returns once that is done.
async fn until_answered(mut write: impl AsyncFnMut() -> Result<(), String>) -> Result<()> {
    for _ in 0..20 {
        match write().await {
            Err(error) if error.contains("timed out") => {}
            result => return result.map_err(Error::msg),
        }
    }
    bail!("etcd's writes keep timing out")
}

fn with_prefix(keys: &[String]) -> Vec<String> {
    keys.iter().map(|key| format!("{PREFIX}{key}")).collect()
}
