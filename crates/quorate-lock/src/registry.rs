//! [`Registry`]: node discovery through a lock service.

use quorate_core::{Asked, DiskId, LockService, NodeId, PeerSource, Unanswered};

/// Lets nodes find each other through any [`LockService`], such as PostgreSQL or etcd, instead of a seed list.
///
/// It keeps two records. One lists the last address of each node. The other permanently names the disk of the first node
/// that asked, which is the only one that may bootstrap the cluster. Nodes that start with empty disks while the cluster
/// is down therefore wait, instead of creating a second one. To start over on purpose, choose a new name.
#[derive(Debug, Clone)]
pub struct Registry<S> {
    store: S,
    addresses: String,
    creator: String,
}

impl<S: LockService> Registry<S> {
    /// The registry `name` in `store`. All nodes of a cluster use the same name, and no other cluster does.
    pub fn new(store: S, name: impl AsRef<str>) -> Self {
        let key = |record| format!("\0quorate/peers/{}/{record}", name.as_ref());
        Self { store, addresses: key("addresses"), creator: key("creator") }
    }
}

impl<S: LockService> PeerSource for Registry<S> {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> Asked<'a, Vec<String>> {
        Box::pin(async move {
            let (record, version) = self.store.get(&self.addresses).await?.unwrap_or_default();
            let (record, own) = (String::from_utf8_lossy(&record), format!("{me} {address}"));
            let others = record.lines().filter_map(|line| line.split_once(' '));
            let others: Vec<_> =
                others.filter(|(id, _)| *id != me.as_str()).take(NODES_MAX).collect();
            if !record.lines().any(|line| line == own) {
                let lines = others.iter().map(|(id, address)| format!("\n{id} {address}"));
                let record: String = std::iter::once(own).chain(lines).collect();
                // After a lost race, the next poll registers again.
                self.store.compare_and_swap(&self.addresses, version, record.into_bytes()).await?;
            }
            Ok(others.into_iter().map(|(_, address)| address.to_owned()).collect())
        })
    }

    fn may_create(&self, disk: DiskId) -> Asked<'_, bool> {
        Box::pin(async move {
            let own = disk.to_string().into_bytes();
            self.store.compare_and_swap(&self.creator, 0, own.clone()).await?;
            let lost = || Unanswered::Unknown("the registry has lost a record".to_owned());
            Ok(self.store.get(&self.creator).await?.ok_or_else(lost)?.0 == own)
        })
    }
}

/// The record keeps this many other nodes, the most recently registered first. A cluster has at most half as many.
const NODES_MAX: usize = 128;
