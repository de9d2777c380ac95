//! The handshake between nodes: cluster, node ID, versions and lease timing must match.

use bytes::Bytes;
use quorate_core::{BootEpoch, ClusterId, DiskId, LeaseTiming, NodeId};
use serde::{Deserialize, Serialize};

use crate::versions::{HANDSHAKE_VERSION, Versions};

/// The largest length of a name in a refusal, in characters.
const NAME_LEN_MAX: usize = 64;

/// The first message of a node on a connection that it opens. The encoding never changes; later
/// versions can add data in `more`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The versions that the node supports.
    pub versions: Versions,
    /// The configured cluster name.
    pub cluster_name: String,
    /// The cluster ID; [`ClusterId::NONE`] before the node has joined a cluster.
    pub cluster: ClusterId,
    /// The node ID.
    pub node: NodeId,
    /// The number of starts with the data directory.
    pub boot: BootEpoch,
    /// The ID of the data directory. Votes and acknowledgements count only for the member on this
    /// disk. [`DiskId::NONE`] if the sender never votes, such as a client.
    pub disk: DiskId,
    /// A random number per process. It distinguishes two processes with equal node ID and boot
    /// epoch, as after a copy of the data directory.
    pub instance: u64,
    /// The lease timing, which must be equal on all nodes of the cluster.
    pub lease: LeaseTiming,
    /// The address of the cluster port, as `host:port`; empty for a client.
    pub advertised: String,
    /// Whether the sender is a client, not a node.
    pub client: bool,
    /// Extensions of the first version, such as the node that the sender [wants](Self::wanting). A node ignores what it
    /// doesn't know.
    pub more: Bytes,
}

/// Precedes the ID of the wanted node in [`Hello::more`].
const WANTED: &[u8] = b"for ";

impl Hello {
    /// Names the node that the sender wants to reach. Addresses are reused, so any other node
    /// refuses this hello with [`Refusal::WrongNode`].
    #[must_use]
    pub fn wanting(self, node: &NodeId) -> Self {
        Self { more: [WANTED, node.as_str().as_bytes()].concat().into(), ..self }
    }

    /// The node that the sender wants to reach. A query names none.
    #[must_use]
    pub fn wanted(&self) -> Option<NodeId> {
        let name = self.more.strip_prefix(WANTED)?;
        NodeId::new(str::from_utf8(name).ok()?).ok()
    }
}

/// The response that accepts a connection. The encoding never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The version of all further messages, in both directions.
    pub version: u8,
    /// The responding node.
    pub node: NodeId,
    /// The number of starts with its data directory.
    pub boot: BootEpoch,
    /// The ID of its data directory, as in [`Hello::disk`].
    pub disk: DiskId,
    /// The number of its process, as in [`Hello::instance`].
    pub instance: u64,
    /// Its cluster; [`ClusterId::NONE`] before it has joined one.
    pub cluster: ClusterId,
    /// Extensions of the first version, such as the response to a query. A node ignores what it doesn't know.
    pub more: Bytes,
}

/// The response that refuses a connection. `ours` is the value of the refusing node, `theirs` the
/// value of the refused node. The encoding of a variant never changes. A peer that may not know a
/// newer variant receives [`Other`](Self::Other) instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// Another running process has the same node ID. The refused process must stop.
    #[error(
        "node id `{node}` is in use by the running node at {address:?}: \
         give this node another node id, or stop the other process"
    )]
    DuplicateId {
        /// The node ID.
        node: NodeId,
        /// The address of the other process, if it is known.
        address: String,
    },
    /// The node connected to itself. This is not an error: the seeds may include the node's own address.
    #[error("the node connected to itself: this is harmless if the address is one of its seeds")]
    Itself,
    /// The nodes belong to different clusters with the same name. Clusters never merge.
    #[error(
        "the refused node belongs to cluster {theirs}, the other node to cluster {ours} of the \
         same name: start with an empty data directory to join cluster {ours}, or correct the seeds"
    )]
    ForeignCluster {
        /// The refusing node's cluster.
        ours: ClusterId,
        /// The refused node's cluster.
        theirs: ClusterId,
    },
    /// The cluster names differ.
    #[error(
        "the refused node has the cluster name {theirs:?}, the other node {ours:?}: \
         set the same cluster name, or correct the seeds"
    )]
    ForeignName {
        /// The refusing node's cluster name, shortened.
        ours: String,
        /// The refused node's cluster name, shortened.
        theirs: String,
    },
    /// The nodes support no common version.
    #[error(
        "the refused node supports message versions {theirs}, the other node {ours}: \
         upgrade the older node one release at a time"
    )]
    NoCommonVersion {
        /// The versions that the refusing node supports.
        ours: Versions,
        /// The versions that the refused node supports.
        theirs: Versions,
    },
    /// All connections of the refusing node are in use.
    #[error(
        "all {connections} connections of the node are in use: retry later, or raise its limit"
    )]
    Overloaded {
        /// The largest number of connections.
        connections: u32,
    },
    /// A reason for which the refused node's version may lack a variant.
    #[error("refused: {text:?}")]
    Other {
        /// The reason and the fix.
        text: String,
    },
    /// The lease timing differs. A node with shorter leases could commit writes while the old leader still serves
    /// reads.
    #[error(
        "the refused node has leases of {theirs}, the other node {ours}: set the same \
         election.lease, election.drift and timing preset on all nodes; to change them, stop all \
         nodes and then start them. Ephemeral nodes lose their data that way, so take a backup \
         first, and restore it with `quoratectl init --from`"
    )]
    ForeignLease {
        /// The lease timing of the refusing node.
        ours: LeaseTiming,
        /// The lease timing of the refused node.
        theirs: LeaseTiming,
    },
    /// The hello [wants](Hello::wanting) a node other than the one that has this address now.
    #[error("the node at this address is `{ours}`, not `{theirs}`")]
    WrongNode {
        /// The refusing node.
        ours: NodeId,
        /// The node that the refused one wants to reach.
        theirs: NodeId,
    },
}

/// Responds to the hello `theirs` for a node with the hello `ours`.
///
/// The caller must check everything that needs more than the two hellos, such as a third node with
/// the same ID or the number of connections.
///
/// # Errors
///
/// The [`Refusal`] to send before the connection is closed.
pub fn negotiate(ours: &Hello, theirs: &Hello) -> Result<Welcome, Refusal> {
    let version = ours
        .versions
        .common(theirs.versions)
        .ok_or(Refusal::NoCommonVersion { ours: ours.versions, theirs: theirs.versions })?;
    check_wanted_node(ours, theirs)?;
    if ours.cluster_name != theirs.cluster_name {
        let ours = shorten(&ours.cluster_name);
        let theirs = shorten(&theirs.cluster_name);
        return Err(Refusal::ForeignName { ours, theirs });
    }
    check_same_cluster(ours.cluster, theirs.cluster)?;
    if !theirs.client {
        check_different_node(ours, &theirs.node, theirs.instance)?;
        check_same_lease(ours.lease, theirs.lease)?;
    }
    Ok(Welcome {
        version,
        node: ours.node.clone(),
        boot: ours.boot,
        disk: ours.disk,
        instance: ours.instance,
        cluster: ours.cluster,
        more: Bytes::new(),
    })
}

/// Checks the response to the hello `ours` and returns the common version.
///
/// # Errors
///
/// A [`Refusal`] with the connecting node as the refusing side. Then the node must close the
/// connection.
pub fn confirm(ours: &Hello, welcome: &Welcome) -> Result<u8, Refusal> {
    if welcome.version == HANDSHAKE_VERSION || !ours.versions.contains(welcome.version) {
        let theirs = Versions { min: welcome.version, max: welcome.version };
        return Err(Refusal::NoCommonVersion { ours: ours.versions, theirs });
    }
    check_same_cluster(ours.cluster, welcome.cluster)?;
    if !ours.client {
        check_different_node(ours, &welcome.node, welcome.instance)?;
    }
    Ok(welcome.version)
}

fn check_wanted_node(ours: &Hello, theirs: &Hello) -> Result<(), Refusal> {
    // A sender with our own ID gets a more specific refusal.
    let has_our_id = ours.node == theirs.node;
    match theirs.wanted() {
        Some(wanted) if wanted != ours.node && !has_our_id => {
            Err(Refusal::WrongNode { ours: ours.node.clone(), theirs: wanted })
        }
        _ => Ok(()),
    }
}

fn check_same_cluster(ours: ClusterId, theirs: ClusterId) -> Result<(), Refusal> {
    if ours == theirs || ours == ClusterId::NONE || theirs == ClusterId::NONE {
        return Ok(());
    }
    Err(Refusal::ForeignCluster { ours, theirs })
}

fn check_same_lease(ours: LeaseTiming, theirs: LeaseTiming) -> Result<(), Refusal> {
    if ours == theirs { Ok(()) } else { Err(Refusal::ForeignLease { ours, theirs }) }
}

fn check_different_node(ours: &Hello, node: &NodeId, instance: u64) -> Result<(), Refusal> {
    if ours.node != *node {
        return Ok(());
    }
    if ours.instance == instance {
        return Err(Refusal::Itself);
    }
    Err(Refusal::DuplicateId { node: ours.node.clone(), address: shorten(&ours.advertised) })
}

/// Shortens a name from a peer, so that the refusal fits into its frame.
pub(crate) fn shorten(name: &str) -> String {
    name.chars().take(NAME_LEN_MAX).collect()
}
