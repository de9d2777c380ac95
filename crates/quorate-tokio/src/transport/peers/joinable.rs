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

impl Transport {
    /// Restricts later handshakes, until this node has [a cluster](Self::set_cluster).
    #[doc(hidden)]
    pub fn set_joinable(&self, joinable: Joinable) {
        *self.shared.joinable.lock() = joinable;
    }

    /// The restriction that is in force.
    #[doc(hidden)]
    #[must_use]
    pub fn joinable(&self) -> Joinable {
        self.shared.joinable()
    }
}

impl Shared {
    pub(crate) fn joinable(&self) -> Joinable {
        // A node that has a cluster refuses all others anyway, and says why.
        if self.cluster() == ClusterId::NONE { *self.joinable.lock() } else { Joinable::Any }
    }
}
