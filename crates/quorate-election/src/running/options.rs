//! The options of an [`Election`](crate::Election).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_core::{Configuration, DiskId, Member, MemberKind, NodeId};

use crate::config::Config;

/// The options to start an [`Election`](crate::Election) on tokio.
#[derive(Debug, Clone)]
#[must_use]
pub struct Options {
    pub(super) cluster_name: String,
    pub(super) me: NodeId,
    pub(super) data_dir: PathBuf,
    pub(super) bind: SocketAddr,
    pub(super) voters: BTreeMap<NodeId, Member>,
    pub(super) priorities: BTreeMap<NodeId, u8>,
    pub(super) config: Config,
}

impl Options {
    /// Options for the node `me` of the named cluster. `data_dir` is the data directory for its
    /// vote. By default the node listens on loopback, on a free port.
    ///
    /// The data directory must survive a reboot. If it was lost or restored from an old copy, the
    /// voter must not start again under the same name. It could vote twice in a term, which could
    /// get two leaders.
    pub fn new(cluster_name: impl Into<String>, me: NodeId, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            cluster_name: cluster_name.into(),
            me,
            data_dir: data_dir.into(),
            bind: SocketAddr::from(([127, 0, 0, 1], 0)),
            voters: BTreeMap::new(),
            priorities: BTreeMap::new(),
            config: Config::steady(),
        }
    }

    /// The address to listen on. Messages are neither encrypted nor authenticated, so only trusted
    /// hosts may reach the port.
    pub const fn bind(mut self, address: SocketAddr) -> Self {
        self.bind = address;
        self
    }

    /// All voters, including this node, with their addresses (`host:port`).
    ///
    /// The list must be the same on all voters. Use an odd number: four voters survive no more failures than three. To add
    /// a voter, restart every existing one with the longer list, and add only one at a time. The new voter waits for that.
    pub fn voters<A: Into<String>>(
        mut self,
        voters: impl IntoIterator<Item = (NodeId, A)>,
    ) -> Self {
        let member = |address: A| Member {
            kind: MemberKind::Voter,
            priority: Member::PRIORITY_DEFAULT,
            address: address.into(),
            disk: DiskId::NONE,
        };
        self.voters = voters.into_iter().map(|(id, address)| (id, member(address))).collect();
        self
    }

    /// The priority of one of the [`voters`](Self::voters), the same on all of them. Default 100.
    ///
    /// A higher priority campaigns earlier, and receives leadership after
    /// [`Config::stabilisation`]. Priority 0 leads only if no other voter can.
    pub fn priority(mut self, voter: &NodeId, priority: u8) -> Self {
        self.priorities.insert(voter.clone(), priority);
        self
    }

    /// The timing, the same on all voters. Default [`Config::steady`].
    pub const fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    pub(super) fn configuration(&self) -> Configuration {
        let mut voters = self.voters.clone();
        for (id, priority) in &self.priorities {
            if let Some(member) = voters.get_mut(id) {
                member.priority = *priority;
            }
        }
        Configuration::of_members(voters)
    }
}
