//! [`Joinable`]: keeps a node that has no cluster yet from joining the wrong one.

use quorate_core::ClusterId;

use crate::transport::{Shared, Transport};

/// The clusters whose nodes may connect to this one. Nodes without a cluster always may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Joinable {
    /// Every cluster with our name.
    Any,
    /// Only this cluster.
    Only(ClusterId),
    /// No cluster.
    Nothing,
}

impl Joinable {
    pub(crate) fn allows(self, theirs: ClusterId) -> bool {
        theirs == ClusterId::NONE || self == Self::Any || self == Self::Only(theirs)
    }
}

/// Restricts later handshakes, until this node has [a cluster](Transport::set_cluster).
pub fn set_joinable(transport: &Transport, joinable: Joinable) {
    *transport.shared.joinable.lock() = joinable;
}

/// The restriction that is in force.
#[must_use]
pub fn joinable_of(transport: &Transport) -> Joinable {
    transport.shared.joinable()
}

impl Shared {
    pub(crate) fn joinable(&self) -> Joinable {
        // A node that has a cluster refuses all others anyway, and says why.
        if self.cluster() == ClusterId::NONE { *self.joinable.lock() } else { Joinable::Any }
    }
}
