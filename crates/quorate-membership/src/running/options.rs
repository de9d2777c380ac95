//! The options for starting a membership on tokio.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_core::NodeId;
use quorate_tokio::{Keyring, Resolver};

use super::error::MembershipStartError;
use crate::config::Config;
use crate::wire::tags::Tags;

/// Options for [`Membership::start`](crate::Membership::start).
///
/// By default the node listens on a free loopback port, has no seeds, and stores nothing.
///
/// ```
/// use quorate_membership::Options;
///
/// let options = Options::new("shop")
///     .bind("127.0.0.1:7946".parse()?)
///     .seeds(["127.0.0.1:7947"]);
/// # Ok::<(), std::net::AddrParseError>(())
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct Options {
    pub(super) config: Config,
    pub(super) id: Option<NodeId>,
    pub(super) bind: SocketAddr,
    pub(super) advertise: Option<String>,
    pub(super) tags: Tags,
    pub(super) directory: Option<PathBuf>,
    pub(super) keyring: Option<Keyring>,
    pub(super) insecure: bool,
    pub(super) datagrams: bool,
    #[cfg(feature = "srv")]
    pub(super) name_servers: Vec<SocketAddr>,
}

impl Options {
    /// Options for a member of this cluster, with the timing of [`Config::lan`].
    pub fn new(cluster_name: impl Into<String>) -> Self {
        Self {
            config: Config { cluster_name: cluster_name.into(), ..Config::lan() },
            id: None,
            bind: SocketAddr::from(([127, 0, 0, 1], 0)),
            advertise: None,
            tags: Tags::default(),
            directory: None,
            keyring: None,
            insecure: false,
            datagrams: true,
            #[cfg(feature = "srv")]
            name_servers: Vec::new(),
        }
    }

    /// The node's permanent ID, unique in the cluster. Default: the ID in the data directory, or a
    /// random one. Without a data directory the random ID changes at each start.
    pub fn id(mut self, id: NodeId) -> Self {
        self.id = Some(id);
        self
    }

    /// The timing and all other fields of a [`Config`], except the cluster name, the address and
    /// the seeds. Default [`Config::lan`].
    pub fn pace(mut self, pace: Config) -> Self {
        let Config { cluster_name, address, seeds, .. } = self.config;
        self.config = Config { cluster_name, address, seeds, ..pace };
        self
    }

    /// The address to listen on: TCP, and UDP on the same port. Port 0 selects a free port. Default
    /// `127.0.0.1:0`, which only this machine can reach. Any address beyond loopback needs a
    /// [keyring](Self::keyring) or [`insecure`](Self::insecure).
    pub const fn bind(mut self, address: SocketAddr) -> Self {
        self.bind = address;
        self
    }

    /// The address at which other nodes reach this node, `host:port`. Port 0 stands for the bound
    /// port. Default: the bound address. Required if that is `0.0.0.0` or `[::]`.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    /// The nodes to contact first: `host:port`, or `_service._tcp.domain` with the feature `srv`.
    /// The list may contain this node's own address, so that all nodes can use the same list.
    /// Default: none.
    pub fn seeds<T: Into<String>>(mut self, seeds: impl IntoIterator<Item = T>) -> Self {
        self.config.seeds = seeds.into_iter().map(Into::into).collect();
        self
    }

    /// This node's tags. Default [`Tags::default`].
    pub fn tags(mut self, tags: Tags) -> Self {
        self.tags = tags;
        self
    }

    /// The data directory, for this node only. It stores the node's ID, the number of starts and
    /// the known peers, so that the node can rejoin even if all its seeds are gone. Default: none.
    pub fn data_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.directory = Some(directory.into());
        self
    }

    /// Encrypts all packets. All nodes of a cluster need the same keys. Default: none.
    pub fn keyring(mut self, keyring: Keyring) -> Self {
        self.keyring = Some(keyring);
        self
    }

    /// Allows listening beyond loopback without keys. Every host that reaches the port can then
    /// forge members and read the member list. Default `false`.
    pub const fn insecure(mut self, insecure: bool) -> Self {
        self.insecure = insecure;
        self
    }

    /// Whether to use UDP. Without it, all packets use TCP. Default `true`: packets that UDP loses
    /// or a firewall drops are repeated over TCP anyway. Turn UDP off if it is known to be blocked.
    pub const fn datagrams(mut self, datagrams: bool) -> Self {
        self.datagrams = datagrams;
        self
    }

    /// The DNS servers for SRV records. Default: the system's. Needs the feature `srv`.
    #[cfg(feature = "srv")]
    pub fn name_servers(mut self, servers: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.name_servers = servers.into_iter().collect();
        self
    }

    /// Validates the options before a port is bound.
    pub(super) fn check(&self) -> Result<(), MembershipStartError> {
        let open = !self.bind.ip().is_loopback();
        if open && self.keyring.is_none() && !self.insecure {
            return Err(MembershipStartError::NoKeyring { bind: self.bind });
        }
        if self.bind.ip().is_unspecified() && self.advertise.is_none() {
            return Err(MembershipStartError::NoAdvertise { bind: self.bind });
        }
        if !Resolver::knows_srv()
            && let Some(seed) = self.config.seeds.iter().find(|seed| Resolver::is_srv(seed))
        {
            return Err(MembershipStartError::NoSrv { seed: seed.clone() });
        }
        self.tags.validate()?;
        // The address is known only after the port is bound. Any valid one will do here.
        let address = "localhost:1".to_owned();
        Config { address, ..self.config.clone() }.validate()?;
        Ok(())
    }

    /// The address to advertise, after binding to `bound`.
    pub(super) fn advertised(&self, bound: SocketAddr) -> String {
        let Some(advertise) = &self.advertise else { return bound.to_string() };
        match advertise.rsplit_once(':') {
            Some((host, "0")) => format!("{host}:{}", bound.port()),
            _ => advertise.clone(),
        }
    }
}
