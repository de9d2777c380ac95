//! Options for [`Raft::start`](crate::Raft::start).

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_core::NodeId;

/// Options for [`Raft::start`](crate::Raft::start).
#[derive(Debug, Clone)]
#[must_use]
pub struct Options {
    pub(super) log: quorate_replication::Options,
    pub(super) election: quorate_election::Config,
    pub(super) data_dir: PathBuf,
    pub(super) drop_fields: Vec<String>,
}

impl Options {
    /// The node `me` of the cluster `cluster_name`, with its journal in `data_dir`, which no other
    /// node may use. It listens on loopback, on a free port.
    pub fn new(cluster_name: impl Into<String>, me: NodeId, data_dir: impl Into<PathBuf>) -> Self {
        let data_dir = data_dir.into();
        let log = quorate_replication::Options::new(cluster_name, me, &data_dir);
        Self {
            log,
            election: quorate_election::Config::steady(),
            data_dir,
            drop_fields: Vec::new(),
        }
    }

    /// The names of stored fields that this program may drop, like the option `state_machine.drop_fields` of a full node.
    /// The node stops at data with any other field that it doesn't know. On a data directory that an earlier release of
    /// quorate created, it only logs a warning.
    pub fn drop_fields<N: Into<String>>(self, names: impl IntoIterator<Item = N>) -> Self {
        Self { drop_fields: names.into_iter().map(Into::into).collect(), ..self }
    }

    /// The address to listen on. Messages are neither encrypted nor authenticated: use a trusted
    /// network, because any host that reaches the port can forge messages.
    pub fn bind(self, address: SocketAddr) -> Self {
        Self { log: self.log.bind(address), ..self }
    }

    /// Creates the cluster with these first members, this node included, and their addresses as
    /// `host:port`. Give the same members to all of them. Used only as long as the data directory
    /// holds no log.
    ///
    /// A majority of them is enough, but nothing is created while one of them answers that it has a cluster. A longer list
    /// therefore doesn't grow a cluster: use [`join`](Self::join) for that.
    ///
    /// A member that lost its data directory must not start under its name with an empty directory
    /// or an older copy: it would vote and acknowledge twice. Remove the member first. Then start it under a
    /// new name with [`join`](Self::join), and add it.
    pub fn bootstrap<A: Into<String>>(
        self,
        members: impl IntoIterator<Item = (NodeId, A)>,
    ) -> Self {
        Self { log: self.log.bootstrap(members), ..self }
    }

    /// Joins a cluster with these members and their addresses. The node waits until the leader adds
    /// it with [`Running::change`](quorate_replication::Running::change).
    pub fn join<A: Into<String>>(self, members: impl IntoIterator<Item = (NodeId, A)>) -> Self {
        Self { log: self.log.join(members), ..self }
    }

    /// The timing of elections, the same on all nodes. Default
    /// [`Config::steady`](quorate_election::Config::steady).
    ///
    /// A leader sends no heartbeats while it encodes its state for a snapshot. If that takes longer than
    /// [`election_min`](quorate_election::Config::election_min), choose longer timeouts, or a node of the
    /// crate `quorate`, which encodes the state on another thread. Leadership does not move to a node of
    /// higher priority by itself.
    pub fn election(self, election: quorate_election::Config) -> Self {
        Self { election, ..self }
    }

    /// The limits of the log. The nodes compare their states every 10 s, unless `config` sets another interval.
    pub fn log(self, mut config: quorate_replication::Config) -> Self {
        if config.compare_every.is_zero() {
            config.compare_every = quorate_replication::Config::COMPARE_EVERY;
        }
        Self { log: self.log.config(config), ..self }
    }
}
