//! Errors of a running membership, and the reasons for its end.

use std::io;
use std::net::SocketAddr;

use quorate_core::NodeId;
use quorate_tokio::{BindError, DataDirError};

use crate::config::ConfigError;
use crate::wire::tags::TagsError;

/// Why a membership did not start. Nothing runs, and no port is bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipStartError {
    /// The configuration is inconsistent.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A tag is too long.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// The node would listen beyond loopback without keys.
    #[error(
        "without keys, every host that reaches {bind} could forge members: set a keyring, or call \
         insecure(true) if you trust the network"
    )]
    NoKeyring {
        /// The address to bind.
        bind: SocketAddr,
    },
    /// The node would listen on all interfaces, and no address to advertise is set.
    #[error(
        "other nodes cannot connect to {bind}: set their address with advertise, as in 10.0.0.5:0"
    )]
    NoAdvertise {
        /// The address to bind.
        bind: SocketAddr,
    },
    /// A seed is a DNS SRV name, and this build lacks the feature `srv`.
    #[error("seed `{seed}` is a DNS SRV name: build with feature `srv`, or write host:port")]
    NoSrv {
        /// The seed.
        seed: String,
    },
    /// The port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The data directory cannot be used. Most likely another process uses it.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The data directory cannot be read or written.
    #[error("the data directory cannot be read or written: check its disk and permissions")]
    Disk(#[from] io::Error),
    /// The data directory belongs to another node.
    #[error("the data directory belongs to node {theirs}, not {ours}: use one directory per node")]
    OtherNode {
        /// The configured ID.
        ours: NodeId,
        /// The ID in the data directory.
        theirs: NodeId,
    },
}

/// Why a running membership rejected a request. Nothing changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// A tag is too long.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// A message to broadcast is too long.
    #[error("the message has {bytes} bytes, more than 512: send a reference to the data instead")]
    TooLong {
        /// The length of the message in bytes.
        bytes: usize,
    },
    /// The membership has ended.
    #[error("the membership has stopped: start it again")]
    Ended,
}

/// Not all members acknowledged the leave. The membership has stopped regardless. The members that did not receive the
/// leave treat it as a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// Not all contacted members acknowledged the leave within `leave_timeout`.
    #[error("not all members acknowledged the leave in time: they will treat it as a crash")]
    NotSpread,
    /// The membership had already ended.
    #[error("the membership had already stopped")]
    Ended,
}

/// Why a membership ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The node left, or the last handle was dropped.
    Asked,
    /// Another process uses this node's ID: it was started later, or it still answers at the
    /// address that the members know. The node ends for this reason only if its packets are
    /// trustworthy, with keys or on loopback. Otherwise any host could stop it, and only an event
    /// is reported.
    DuplicateId,
    /// A bug: a task panicked. The log contains the location.
    Panicked,
    /// The tokio runtime of the membership has shut down.
    RuntimeEnded,
}
