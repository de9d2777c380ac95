//! [`InEtcd`]: the features in etcd, from Rust.

use anyhow::{Error, Result};
use futures_util::future::{LocalBoxFuture, try_join_all};

use super::columns::Caller;
use super::loads::{Feature, Load, Timer};
use crate::etcd::EtcdConnection;
use crate::load::Connection as _;

pub(super) struct InEtcd(EtcdConnection);

/// etcd's limit for the operations of a transaction.
const BATCH: usize = 128;

/// So many keys fit into the 4 MiB that the client accepts.
const PAGE: usize = 25_000;

impl InEtcd {
    pub(super) async fn connect(address: &str) -> Result<Self> {
        EtcdConnection::open(address).await.map(Self).map_err(Error::msg)
    }

    /// Returns `false` if this column lacks the feature.
    async fn step(&mut self, load: &Load) -> Result<bool, String> {
        let etcd = &mut self.0;
        match load.feature {
            Feature::Get | Feature::GetMany => {
                let get = async |keys| etcd.clone().get_together(keys).await;
                try_join_all(load.keys.chunks(BATCH).map(get)).await?;
            }
            Feature::Set => etcd.put(load.key(), &load.value).await?,
            Feature::Update | Feature::Transact => etcd.rewrite_together(&load.keys).await?,
            Feature::List => {
                for keys in load.keys.chunks(PAGE) {
                    etcd.page(&load.prefix, keys[0].as_str().into(), PAGE as i64, false).await?;
                }
            }
            Feature::Lock if load.size == 1 => etcd.lock(load.key()).await?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl Caller for InEtcd {
    fn fill<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async {
            for keys in load.keys.chunks(BATCH) {
                self.0.put_together(keys, &load.value).await.map_err(Error::msg)?;
            }
            Ok(())
        })
    }

    fn time<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<Option<f64>>> {
        Box::pin(async {
            let mut timer = Timer::default();
            while timer.goes_on() {
                if !self.step(load).await.map_err(Error::msg)? {
                    return Ok(None);
                }
            }
            Ok(Some(timer.seconds()))
        })
    }
}
