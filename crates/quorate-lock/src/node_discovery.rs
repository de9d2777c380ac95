//! [`Registry`]: node discovery through a lock service.

use quorate_core::internal::reserved_names;
use quorate_core::{
    ClusterId, ClusterRecord, DiskId, LockService, NodeId, PeerSource, StoreFuture, Unanswered,
};

/// Lets nodes find each other through any [`LockService`], such as PostgreSQL or etcd, instead of a seed list.
///
/// It keeps two records. One lists the last address of each node. The other names the cluster, and new nodes join no
/// other. Nodes without seeds that start with empty disks while the cluster is down therefore wait, instead of creating
/// a second one. To start over on purpose, choose a new name. New nodes also wait if the first node, which alone may
/// create the cluster, is lost before it has done so.
#[derive(Debug, Clone)]
pub struct Registry<S> {
    store: S,
    addresses: String,
    /// The key of the cluster's ID. Until that is known, it may hold the disk that has the right to create the cluster.
    /// Older releases store only that disk, and take any other value for the disk of another node.
    creator: String,
}

impl<S: LockService> Registry<S> {
    /// The registry `name` in `store`. All nodes of a cluster use the same name, and no other cluster does.
    pub fn new(store: S, name: impl AsRef<str>) -> Self {
        let addresses = reserved_names::registry_addresses(name.as_ref());
        let creator = reserved_names::registry_creator(name.as_ref());
        Self { store, addresses, creator }
    }

    /// The record of the cluster, and its version.
    async fn read_record(&self) -> Result<(ClusterRecord, u64), Unanswered> {
        let Some((value, version)) = self.store.get(&self.creator).await? else {
            return Ok((ClusterRecord::Vacant, 0));
        };
        let value = String::from_utf8_lossy(&value);
        let id = value.strip_prefix(CLUSTER).and_then(|id| u128::from_str_radix(id, 16).ok());
        let record = id.map_or(ClusterRecord::Claimed, |id| ClusterRecord::Cluster(ClusterId(id)));
        Ok((record, version))
    }
}

impl<S: LockService> PeerSource for Registry<S> {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let (record, version) = self.store.get(&self.addresses).await?.unwrap_or_default();
            let record = String::from_utf8_lossy(&record);
            let own = format!("{me} {address}");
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

    fn may_create(&self, disk: DiskId) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            let own = disk.to_string().into_bytes();
            self.store.compare_and_swap(&self.creator, 0, own.clone()).await?;
            let lost = || Unanswered::Unknown("the registry has lost a record".to_owned());
            let (creator, _) = self.store.get(&self.creator).await?.ok_or_else(lost)?;
            Ok(creator == own)
        })
    }

    fn recorded_cluster(&self) -> StoreFuture<'_, ClusterRecord> {
        Box::pin(async move { Ok(self.read_record().await?.0) })
    }

    fn record_cluster(&self, expected: ClusterRecord, cluster: ClusterId) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            let (record, version) = self.read_record().await?;
            if record != expected {
                return Ok(false);
            }
            let value = format!("{CLUSTER}{cluster}").into_bytes();
            self.store.compare_and_swap(&self.creator, version, value).await
        })
    }

    fn retain<'a>(&'a self, nodes: &'a [NodeId]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let (record, version) = self.store.get(&self.addresses).await?.unwrap_or_default();
            let record = String::from_utf8_lossy(&record);
            let is_kept = |line: &&str| {
                let id = line.split(' ').next();
                nodes.iter().any(|node| Some(node.as_str()) == id)
            };
            let kept = record.lines().filter(is_kept).collect::<Vec<_>>().join("\n");
            if kept != record {
                // After a lost race, the next call removes them.
                self.store.compare_and_swap(&self.addresses, version, kept.into_bytes()).await?;
            }
            Ok(())
        })
    }
}

/// Precedes the ID of the cluster in its record.
const CLUSTER: &str = "cluster ";

/// The record keeps this many other nodes, the most recently registered first. A cluster has at most half as many.
const NODES_MAX: usize = 128;
