//! Discovery: where a node learns the addresses of the other nodes.

use crate::coordination::lock_service::StoreFuture;
use crate::id::{ClusterId, DiskId, NodeId};

/// A source of node addresses, such as DNS or a registry in a database.
///
/// The addresses are only *contacts*, to which a node announces itself. They are never seeds or votes, so an empty,
/// stale or missing response can neither remove a member nor create a cluster. `quorate_lock::check_peer_source` tests
/// an implementation.
///
/// If the source keeps a registry, all connections to it give the same responses, and each call returns within seconds.
pub trait PeerSource: Send + Sync {
    /// The cluster ports of other nodes, as `host:port`. A host name stands for all of its addresses. `address` is where
    /// the node `me` can be reached, for a source that keeps a registry. The result may include it.
    ///
    /// A registry must list the latest address of each node that keeps calling, although not necessarily at once.
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>>;

    /// Whether the node with this disk may bootstrap a new cluster. The default is `false`.
    ///
    /// Return `true` for at most one disk, ever, and keep returning it for that disk until a cluster is
    /// [recorded](Self::record_cluster). If two disks get `true`, and two groups of `min_nodes` nodes never hear of each
    /// other, each group creates a cluster. The choice must therefore not expire, even if the chosen node is silent.
    fn may_create(&self, _disk: DiskId) -> StoreFuture<'_, bool> {
        Box::pin(async { Ok(false) })
    }

    /// The cluster that the nodes of this source belong to. A new node joins no other, even if one with the same name
    /// contacts it at a reused address. The default is [`ClusterRecord::NotKept`].
    ///
    /// A record is `Vacant` at first, and `Claimed` once [`may_create`](Self::may_create) has returned `true`. It never
    /// expires.
    fn recorded_cluster(&self) -> StoreFuture<'_, ClusterRecord> {
        Box::pin(async { Ok(ClusterRecord::NotKept) })
    }

    /// Records `cluster` if the record is still `expected`, atomically, and returns whether it did. From then on,
    /// [`may_create`](Self::may_create) must return `false` for every disk. After a recovery, `expected` names the
    /// cluster that `cluster` replaces.
    fn record_cluster(
        &self,
        _expected: ClusterRecord,
        _cluster: ClusterId,
    ) -> StoreFuture<'_, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Forgets the addresses of all nodes except `nodes`, if the source keeps a registry. The leader calls this
    /// regularly. A running node that is forgotten registers again with its next call of [`peers`](Self::peers).
    fn retain<'a>(&'a self, _nodes: &'a [NodeId]) -> StoreFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// What a [`PeerSource`] knows about the cluster of its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterRecord {
    /// The source cannot keep a record, so a new node joins any cluster with its name.
    NotKept,
    /// No cluster was created, and no disk has the right to create one.
    Vacant,
    /// [`may_create`](PeerSource::may_create) has chosen a disk, so a cluster may exist. Its ID isn't recorded yet.
    // Registries that 0.1.0 has stored never record the ID.
    Claimed,
    /// The nodes belong to this cluster.
    Cluster(ClusterId),
}

impl<T: PeerSource + ?Sized> PeerSource for Box<T> {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>> {
        (**self).peers(me, address)
    }

    fn may_create(&self, disk: DiskId) -> StoreFuture<'_, bool> {
        (**self).may_create(disk)
    }

    fn recorded_cluster(&self) -> StoreFuture<'_, ClusterRecord> {
        (**self).recorded_cluster()
    }

    fn record_cluster(&self, expected: ClusterRecord, cluster: ClusterId) -> StoreFuture<'_, bool> {
        (**self).record_cluster(expected, cluster)
    }

    fn retain<'a>(&'a self, nodes: &'a [NodeId]) -> StoreFuture<'a, ()> {
        (**self).retain(nodes)
    }
}

/// Finds nodes behind a DNS name. Unlike with a name in the seed list, a partial answer cannot create a second cluster.
#[derive(Debug, Clone)]
pub struct DnsPeers {
    name: String,
    may_create: bool,
}

impl DnsPeers {
    /// The nodes at all addresses of `name`, which is `host:port`. The node looks it up again at each poll.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), may_create: false }
    }

    /// Lets this node bootstrap the cluster. DNS cannot choose such a node, so pass `true` on exactly one node, and only
    /// until the cluster exists. Otherwise that node could create a second cluster after losing its disk.
    #[must_use]
    pub const fn bootstrap(mut self, may_create: bool) -> Self {
        self.may_create = may_create;
        self
    }
}

impl PeerSource for DnsPeers {
    fn peers<'a>(&'a self, _: &'a NodeId, _: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async { Ok(vec![self.name.clone()]) })
    }

    fn may_create(&self, _: DiskId) -> StoreFuture<'_, bool> {
        Box::pin(async { Ok(self.may_create) })
    }
}
