//! Options for running a replicated state on tokio.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_core::{Configuration, DiskId, Member, MemberKind, NodeId};
use quorate_tokio::internal::Newcomer;

use crate::config::Config;

/// Options for [`Replicated::start`](crate::Replicated::start).
#[derive(Debug, Clone)]
#[must_use]
pub struct Options {
    pub(super) cluster_name: String,
    pub(super) me: NodeId,
    pub(super) data_dir: PathBuf,
    pub(super) bind: SocketAddr,
    /// The addresses of the other members. Addresses in the log replace them.
    pub(super) members: BTreeMap<NodeId, String>,
    /// Whether these members create a cluster if there is no log.
    pub(super) bootstraps: bool,
    pub(super) config: Config,
    pub(super) pace: Duration,
}

impl Options {
    /// The node `me` of the cluster `cluster_name`, with its journal in `data_dir`, which no other
    /// node may use. It listens on loopback, on a free port.
    pub fn new(cluster_name: impl Into<String>, me: NodeId, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            cluster_name: cluster_name.into(),
            me,
            data_dir: data_dir.into(),
            bind: SocketAddr::from(([127, 0, 0, 1], 0)),
            members: BTreeMap::new(),
            bootstraps: false,
            config: Config { compare_every: Config::COMPARE_EVERY, ..Config::default() },
            pace: Duration::from_millis(100),
        }
    }

    /// The address to listen on. Messages are neither encrypted nor authenticated: use a trusted
    /// network, since any host that reaches the port can forge messages.
    pub const fn bind(mut self, address: SocketAddr) -> Self {
        self.bind = address;
        self
    }

    /// Creates the cluster with these first members, this node included, and their addresses as
    /// `host:port`. Give the same members to all of them. Once the data directory holds a log, the
    /// members come from there, and these addresses are tried when those in the log don't work.
    ///
    /// A majority of them is enough, but nothing is created while one of them answers that it has a cluster. A longer list
    /// therefore doesn't grow a cluster: use [`join`](Self::join) for that.
    ///
    /// A member that lost its data directory must not start under its name with an empty directory
    /// or an older copy: it would promise and confirm the same terms and indexes twice. Remove the
    /// member first. Then start it under a new name with [`join`](Self::join), and add it.
    pub fn bootstrap<A: Into<String>>(
        self,
        members: impl IntoIterator<Item = (NodeId, A)>,
    ) -> Self {
        Self { bootstraps: true, ..self.join(members) }
    }

    /// Joins a cluster with these members and their addresses. The node waits until the leader adds
    /// it with [`Running::change`](super::Running::change). Unless it binds to the address at which the others reach
    /// it, list this node too.
    ///
    /// If one of only two voters is lost, its removal stays pending. Under a named master, a first member or one added
    /// with `DiskId::NONE` can still be replaced: join under its old name, restart the master, and add the node with
    /// `DiskId::NONE`. That is safe only if no former member ever starts again.
    pub fn join<A: Into<String>>(mut self, members: impl IntoIterator<Item = (NodeId, A)>) -> Self {
        self.members = members.into_iter().map(|(id, address)| (id, address.into())).collect();
        self.bootstraps = false;
        self
    }

    pub(super) fn newcomer(&self) -> Newcomer {
        let is_first = self.bootstraps && self.members.contains_key(&self.me);
        if is_first { Newcomer::FirstMember } else { Newcomer::Joiner }
    }

    /// The listed members, as the voters of a new cluster.
    pub(super) fn first_configuration(&self) -> Configuration {
        let voter = |address: &String| Member {
            kind: MemberKind::Voter,
            priority: Member::PRIORITY_DEFAULT,
            address: address.clone(),
            disk: DiskId::NONE,
        };
        let voters = self.members.iter().map(|(id, address)| (id.clone(), voter(address)));
        Configuration::of_members(voters.collect::<BTreeMap<_, _>>())
    }

    /// The limits of the log. Default [`Config::default`], with a comparison of all states every 10 s.
    /// `Config::default` itself compares none, so set `compare_every` to keep that.
    pub const fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// The time that an answer about the master may take: see
    /// [`Mastership::new`](crate::Mastership::new). Default 100 ms.
    pub const fn pace(mut self, pace: Duration) -> Self {
        self.pace = pace;
        self
    }
}
