//! Refuses the processes whose release is too old to run beside this one.
//!
//! A handshake doesn't tell the release, but gossip does. So the node names such processes, and their connections end.
//! Gossip and queries continue, which keeps a new node from creating a second cluster beside them.

use std::collections::BTreeMap;

use quorate_core::{BootEpoch, NodeId};
use quorate_wire::Hello;
use tokio::sync::watch;

use crate::transport::Transport;

/// The reason for which such a connection is counted as rejected.
pub const OLDER_RELEASE: &str = "older_release";

/// Closes the connections of the process `boot` of `node`, and refuses its later ones.
pub fn refuse_as_too_old(transport: &Transport, node: &NodeId, boot: BootEpoch) {
    transport.shared.too_old.0.send_modify(|known| {
        known.insert(node.clone(), boot);
    });
}

/// The last such process of each node.
#[derive(Debug, Default)]
pub(crate) struct TooOld(watch::Sender<BTreeMap<NodeId, BootEpoch>>);

impl TooOld {
    pub(crate) fn has(&self, node: &NodeId, boot: BootEpoch) -> bool {
        self.0.borrow().get(node) == Some(&boot)
    }

    /// Whether such a process has sent `hello`, which is no query. Those of 0.1.0 don't say which node they want.
    pub(crate) fn has_sent(&self, hello: &Hello) -> bool {
        hello.wanted().is_none() || self.has(&hello.node, hello.boot)
    }

    /// Returns once the process `boot` of `node` is known to be too old.
    pub(crate) async fn gets(&self, node: &NodeId, boot: BootEpoch) {
        // The sender outlives this call.
        let _ = self.0.subscribe().wait_for(|known| known.get(node) == Some(&boot)).await;
    }
}
