//! Ephemeral nodes: creating their cluster, recovering it, and leaving it.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, ClusterId, Instant, NodeId, since_1970};
use quorate_machine::Remedy;
use tokio::time::{sleep, timeout};

use super::node::Node;
use crate::NodeInput;
use crate::runtime::inner::Inner;

/// Why [`Node::init`] created no cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InitError {
    /// Only an ephemeral node that can vote creates a cluster on request.
    #[error(
        "only an ephemeral node that is not an observer takes `init`: other nodes create their cluster through `cluster.seeds`"
    )]
    NotEphemeral,
    /// A cluster exists, and nothing was changed.
    #[error(
        "a cluster already exists, and {0} has its data, so nothing was changed: `quoratectl status` shows its state"
    )]
    Exists(NodeId),
    /// The node stopped, or its disk hangs. The cluster may have been created.
    #[error("the node did not confirm the new cluster: check `quoratectl status`")]
    Unknown,
}

/// Why [`Node::recover`] was refused. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// Only an ephemeral node recovers while it runs.
    #[error("this node is not ephemeral: stop it, and use `quoratectl recover --from-this-node`")]
    NotEphemeral,
    /// The cluster works, or may still come back by itself.
    #[error(
        "a node has heard a leader in the last 30 s, or is stopping: wait, and check `quoratectl status`"
    )]
    TooEarly,
    /// Another node has newer data.
    #[error("{0} has the newest data: recover the cluster there")]
    OtherNode(NodeId),
    /// No running node has data.
    #[error("no running node has data: create an empty cluster with `quoratectl init`")]
    NoData,
    /// The cluster was recovered on another node.
    #[error("the cluster was already recovered on another node: replace this one")]
    Superseded,
}

impl<S> Node<S> {
    /// Creates an empty cluster on this [ephemeral](crate::ConfigBuilder::ephemeral) node, and returns its ID. The other nodes
    /// join it by themselves. Call this once, on one node; a [`PeerSource`](crate::parts::PeerSource) can do it for you.
    ///
    /// A node that cannot reach the existing cluster would create a second one, so never call it at every start.
    ///
    /// # Errors
    ///
    /// [`InitError::Exists`] if a running node has data.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the cluster may still be created.
    pub async fn init(&self) -> Result<ClusterId, InitError> {
        init(&self.inner).await
    }

    /// Recovers a cluster of [ephemeral](crate::ConfigBuilder::ephemeral) nodes whose majority is permanently gone. Writes that
    /// only the missing nodes had are lost.
    ///
    /// The node stops with [`StopReason::Recovered`](crate::StopReason::Recovered). Start it again on the same data
    /// directory, and it is a new cluster with the old data. Then replace the other old nodes.
    ///
    /// # Errors
    ///
    /// [`RecoverError`], unless all nodes have been without a leader for 30 s and this one has the newest data.
    pub fn recover(&self) -> Result<(), RecoverError> {
        if !self.config().ephemeral.enabled {
            return Err(RecoverError::NotEphemeral);
        }
        match self.status().remedy(self.now()).filter(|_| !self.inner.stop.has_begun()) {
            Some(Remedy::Recover(node)) if node == *self.id() => {
                self.inner.stop.request_recovery();
                Ok(())
            }
            Some(Remedy::Recover(node)) => Err(RecoverError::OtherNode(node)),
            Some(Remedy::Init) => Err(RecoverError::NoData),
            Some(Remedy::Replace) => Err(RecoverError::Superseded),
            _ => Err(RecoverError::TooEarly),
        }
    }
}

pub(crate) async fn init(inner: &Inner) -> Result<ClusterId, InitError> {
    if !inner.config.ephemeral.enabled || inner.config.cluster.observer {
        return Err(InitError::NotEphemeral);
    }
    let refuse_if_exists = || {
        let status = inner.published.status();
        let other = status.nodes_with_data(BootClock.now()).next().map(|(id, _)| id.clone());
        status
            .cluster
            .map(|_| inner.me.clone())
            .or(other)
            .map_or(Ok(()), |id| Err(InitError::Exists(id)))
    };
    refuse_if_exists()?;
    let started = inner
        .published
        .status()
        .neighbours
        .get(&inner.me)
        .map_or_else(|| BootClock.now(), |me| me.since);
    inner.calls.sleep((started + DISCOVERY_MIN).since(BootClock.now())).await;
    refuse_if_exists()?;
    send(inner, NodeInput::create_cluster(since_1970())).await;
    let end = BootClock.now() + CREATE_MAX;
    while BootClock.now() < end && !inner.stop.ended().is_set() {
        let status = inner.published.status();
        match status.cluster {
            Some(cluster) if status.leader.as_ref() == Some(&inner.me) => return Ok(cluster),
            Some(_) if status.leader.is_none() => {}
            _ => refuse_if_exists()?,
        }
        inner.calls.sleep(Duration::from_millis(10)).await;
    }
    Err(InitError::Unknown)
}

/// Waits until the node begins to stop, and gives up its vote. Returns the time by which it must have left.
pub(super) async fn begin_leaving(inner: &Inner) -> Option<Instant> {
    inner.stop.drained().await;
    if !inner.config.ephemeral.enabled || inner.stop.is_recovering() {
        return None;
    }
    let end = BootClock.now() + inner.config.ephemeral.leave_timeout;
    send(inner, NodeInput::draining()).await;
    Some(end)
}

/// Asks for the removal of this node, and waits for it until `end`.
pub(super) async fn leave(inner: &Inner, end: Instant) {
    send(inner, NodeInput::drained()).await;
    let progress = async {
        sleep(Duration::from_secs(2)).await;
        tracing::info!("waiting up to `cluster.leave_timeout` for another node to take over");
        std::future::pending::<()>().await;
    };
    // Even after a long drain, the request gets a moment.
    let removed =
        timeout(end.since(BootClock.now()).max(Duration::from_secs(1)), inner.stop.removed());
    let is_removed = tokio::select! {
        biased;
        removed = removed => removed.is_ok(),
        () = progress => false,
    };
    let status = inner.published.status();
    if is_removed {
        tracing::info!("this node has left the cluster");
    } else if status.leader.is_some() && status.configuration.votes(&inner.me) {
        tracing::error!(
            "no other node took over this node's vote within `cluster.leave_timeout`. If none stays, the last copy of the data is stopping"
        );
    } else {
        tracing::warn!(
            "no leader removed this node within `cluster.leave_timeout`, so the cluster treats its stop as a crash"
        );
    }
}

async fn send(inner: &Inner, input: NodeInput) {
    // An error means that the node has stopped.
    let _ = inner.calls.inputs().send(input.into()).await;
}

/// A node that has just started needs this long to hear of an existing cluster, even if its first packet is lost.
pub(crate) const DISCOVERY_MIN: Duration = Duration::from_secs(3);
const CREATE_MAX: Duration = Duration::from_secs(10);
