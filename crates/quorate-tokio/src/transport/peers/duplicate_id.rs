//! Detects two processes with the same node id. The earlier process keeps the id if it still
//! answers.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootEpoch, NodeId};
use quorate_wire::{Hello, Refusal};
use tokio::time::timeout;

use crate::net::TcpStream;
use crate::transport::Shared;

/// A process that uses a node id, as known from its handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProcessIdentity {
    pub(crate) boot: BootEpoch,
    pub(crate) instance: u64,
    /// The address that the process advertised, `host:port`.
    pub(crate) address: String,
}

/// The nodes whose earlier process is currently being checked.
#[derive(Debug, Default)]
pub(crate) struct DuplicateChecks(Mutex<BTreeSet<NodeId>>);

/// Marks a check as running until it is dropped.
struct DuplicateCheck<'a> {
    duplicate_checks: &'a DuplicateChecks,
    node: &'a NodeId,
}

impl Drop for DuplicateCheck<'_> {
    fn drop(&mut self) {
        self.duplicate_checks.0.lock().remove(self.node);
    }
}

impl Shared {
    /// Decides whether a later process may replace an earlier one with the same node id: only if
    /// the earlier one no longer answers at its address.
    ///
    /// A restarted node is such a later process; the connection of its earlier process may still
    /// look open. A process on a copied data directory is one, too, and must be refused.
    pub(crate) async fn check_duplicate(&self, hello: &Hello) -> Result<(), Refusal> {
        let earlier: Vec<ProcessIdentity> = self
            .known_processes(&hello.node)
            .into_iter()
            .filter(|process| process.boot < hello.boot)
            .collect();
        if earlier.is_empty() {
            return Ok(());
        }
        // One check per node at a time, so that repeated hellos cannot make us dial without limit.
        if !self.duplicate_checks.0.lock().insert(hello.node.clone()) {
            let text =
                "checking whether an earlier process with this node id still runs: try again"
                    .to_owned();
            return Err(Refusal::Other { text });
        }
        let _check = DuplicateCheck { duplicate_checks: &self.duplicate_checks, node: &hello.node };
        for process in earlier {
            if self.still_answers(&hello.node, &process).await {
                let node = hello.node.clone();
                let address = process.address;
                return Err(Refusal::DuplicateId { node, address });
            }
        }
        Ok(())
    }

    /// The processes with the id `node` that are connected to us, or that we are connected to.
    fn known_processes(&self, node: &NodeId) -> Vec<ProcessIdentity> {
        let inbound = self.inbound.lock().process(node);
        let outbound = self.peers.lock().get(node).and_then(|peer| peer.answered.lock().clone());
        let mut known_processes: Vec<ProcessIdentity> =
            inbound.into_iter().chain(outbound).collect();
        known_processes.dedup();
        known_processes
    }

    /// Whether exactly this process answers at its address.
    async fn still_answers(&self, node: &NodeId, process: &ProcessIdentity) -> bool {
        // Remote nodes choose the names that are resolved here. A separate resolver keeps them from
        // using up the lookups for our peers.
        let candidates =
            timeout(CONNECT_MAX, self.advertised_resolver.resolve(&process.address)).await;
        let Ok(Ok(candidates)) = candidates else { return false };
        for candidate in candidates {
            let Ok(Ok(stream)) = timeout(CONNECT_MAX, TcpStream::connect(candidate)).await else {
                continue;
            };
            let response = self.send_query(stream, candidate).await;
            if let Ok(Some(Ok(welcome))) = response
                && welcome.node == *node
                && welcome.boot == process.boot
                && welcome.instance == process.instance
            {
                return true;
            }
        }
        false
    }
}

/// The time limit for a connection: three round trips of any network, including lost packets.
const CONNECT_MAX: Duration = Duration::from_millis(500);
