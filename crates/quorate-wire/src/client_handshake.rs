//! The handshake between a client and a node, which checks the protocol version, the cluster and the access token. The
//! requests that follow it are defined in `quorate-kv`.

use bytes::Bytes;
use quorate_core::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::client_token::ClientToken;
use crate::node_handshake::shorten;
use crate::versions::{HANDSHAKE_VERSION, TOO_OLD, Versions};

/// The first message of a client, in a frame of kind [`Client`](crate::FrameKind::Client) and
/// version 0. The encoding never changes; later versions can add data in `more`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientHello {
    /// The versions of the client protocol that the client supports.
    pub versions: Versions,
    /// The configured name of the cluster.
    pub cluster_name: String,
    /// The ID of the cluster; [`ClusterId::NONE`] until the client has received it from a node.
    pub cluster: ClusterId,
    /// The access token; empty if the client has none.
    pub token: ClientToken,
    /// Reserved for later versions. This version sends nothing here and ignores it.
    pub more: Bytes,
}

/// A node's response to a [`ClientHello`], in a frame of the same kind and version. The encoding
/// never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientGreeting {
    /// The node accepts the client.
    Welcome(ClientWelcome),
    /// The node refuses the client and closes the connection.
    Refused(ClientRefusal),
}

/// The response to an accepted client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientWelcome {
    /// The version of all further messages, in both directions.
    pub version: u8,
    /// The responding node.
    pub node: NodeId,
    /// The cluster of the node.
    pub cluster: ClusterId,
    /// Reserved for later versions. This version sends nothing here and ignores it.
    pub more: Bytes,
}

/// Why a node refuses a client. `ours` is the node's value, `theirs` the client's value. The
/// encoding of a variant never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum ClientRefusal {
    /// The node requires a token, and the client sent another one or none.
    #[error("wrong client token: give the client the value of the node's cluster.client_token")]
    WrongToken,
    /// The node and the client support no common version.
    #[error("the client supports protocol versions {theirs}, the node {ours}; {TOO_OLD}")]
    NoCommonVersion {
        /// The versions that the node supports.
        ours: Versions,
        /// The versions that the client supports.
        theirs: Versions,
    },
    /// The node belongs to a cluster with another name.
    #[error(
        "the node belongs to cluster {ours:?}, not {theirs:?}: correct the name or the addresses"
    )]
    ForeignName {
        /// The node's cluster name, shortened.
        ours: String,
        /// The cluster name from the client, shortened.
        theirs: String,
    },
    /// The node belongs to another cluster with the same name.
    #[error(
        "the node belongs to cluster {ours}, the client to {theirs}: correct the addresses or, if \
         the cluster was recovered after the loss of its quorum, restart the client"
    )]
    ForeignCluster {
        /// The node's cluster.
        ours: ClusterId,
        /// The client's cluster.
        theirs: ClusterId,
    },
    /// The node has not joined a cluster yet.
    #[error("the node has not joined a cluster yet: use another node, or retry later")]
    NoCluster,
    /// All client connections of the node are in use.
    #[error(
        "the node has reached its limit of {connections} clients: retry later, or share one client in each process"
    )]
    Overloaded {
        /// The largest number of client connections.
        connections: u32,
    },
    /// A reason for which the client's version may lack a variant.
    #[error("refused: {text:?}")]
    Other {
        /// The reason and the fix.
        text: String,
    },
}

impl ClientRefusal {
    /// Whether a retry is useless until a setting of the client or the node changes.
    #[must_use]
    pub const fn is_lasting(&self) -> bool {
        match self {
            Self::WrongToken
            | Self::NoCommonVersion { .. }
            | Self::ForeignName { .. }
            | Self::ForeignCluster { .. } => true,
            Self::NoCluster | Self::Overloaded { .. } | Self::Other { .. } => false,
        }
    }

    /// The reason as a label for metrics.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::WrongToken => "client_wrong_token",
            Self::NoCommonVersion { .. } => "client_version",
            Self::ForeignName { .. } => "client_foreign_name",
            Self::ForeignCluster { .. } => "client_foreign_cluster",
            Self::NoCluster => "client_no_cluster",
            Self::Overloaded { .. } => "client_overloaded",
            Self::Other { .. } => "client_refused",
        }
    }
}

/// The rules by which a node accepts clients.
#[derive(Debug, Clone, Copy)]
pub struct ClientAdmission<'a> {
    /// The versions of the client protocol that the node supports.
    pub versions: Versions,
    /// Clients must send one of these tokens, unless there are none.
    pub tokens: &'a [ClientToken],
    /// The node.
    pub node: &'a NodeId,
    /// The name of the node's cluster.
    pub cluster_name: &'a str,
    /// The ID of the node's cluster; [`ClusterId::NONE`] before the node has joined one.
    pub cluster: ClusterId,
}

impl ClientAdmission<'_> {
    /// Accepts or refuses the client that sent `hello`.
    ///
    /// A node without a cluster refuses all clients, because it may join a different cluster from the one that the
    /// client expects.
    ///
    /// # Errors
    ///
    /// The [`ClientRefusal`] to send before the connection is closed. Without the right token, a
    /// client gets no information about the node.
    pub fn admit(&self, hello: &ClientHello) -> Result<ClientWelcome, ClientRefusal> {
        if !self.tokens.is_empty() && !self.tokens.contains(&hello.token) {
            return Err(ClientRefusal::WrongToken);
        }
        let ours = self.versions;
        let theirs = hello.versions;
        let version = ours.common(theirs).ok_or(ClientRefusal::NoCommonVersion { ours, theirs })?;
        if self.cluster_name != hello.cluster_name {
            let ours = shorten(self.cluster_name);
            let theirs = shorten(&hello.cluster_name);
            return Err(ClientRefusal::ForeignName { ours, theirs });
        }
        if self.cluster == ClusterId::NONE {
            return Err(ClientRefusal::NoCluster);
        }
        let welcome = ClientWelcome {
            version,
            node: self.node.clone(),
            cluster: self.cluster,
            more: Bytes::new(),
        };
        hello.confirm(&welcome)?;
        Ok(welcome)
    }
}

impl ClientHello {
    /// Checks the node's response to this hello: the version and the cluster must match. The node
    /// makes the same check before it answers.
    ///
    /// # Errors
    ///
    /// A [`ClientRefusal`], after which the client must close the connection.
    pub fn confirm(&self, welcome: &ClientWelcome) -> Result<(), ClientRefusal> {
        if welcome.version == HANDSHAKE_VERSION || !self.versions.contains(welcome.version) {
            let ours = Versions { min: welcome.version, max: welcome.version };
            return Err(ClientRefusal::NoCommonVersion { ours, theirs: self.versions });
        }
        let ours = welcome.cluster;
        let theirs = self.cluster;
        if ours == ClusterId::NONE {
            return Err(ClientRefusal::NoCluster);
        }
        if theirs != ClusterId::NONE && ours != theirs {
            return Err(ClientRefusal::ForeignCluster { ours, theirs });
        }
        Ok(())
    }
}
