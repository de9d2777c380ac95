//! Polls a [`PeerSource`], and passes its addresses to gossip.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{DiskId, PeerSource};
use quorate_machine::internal::{BOOTSTRAP_TAG, MAY_CREATE};
use quorate_membership::{Input, Tags};
use quorate_tokio::Resolver;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::runtime::handles::ephemeral;
use crate::runtime::inner::Inner;
use crate::{Config, NodeInput};

/// Keeps a node without seeds from creating a cluster until its source allows that.
pub(super) fn forbid_bootstrap(config: &Config, tags: &mut Tags) {
    if config.cluster.seeds.is_empty() {
        tags.extra.insert(BOOTSTRAP_TAG.to_owned(), "0".to_owned());
    }
}

/// The discovery of one node.
pub(super) struct Discovery {
    pub(super) source: Box<dyn PeerSource>,
    pub(super) inner: Arc<Inner>,
    /// Where other nodes reach this one.
    pub(super) address: String,
    pub(super) disk: DiskId,
}

impl Discovery {
    /// Polls until the node stops.
    pub(super) async fn run(self) {
        tokio::select! {
            biased;
            _ = self.inner.stop.ended().wait() => {}
            () = self.poll_forever() => {}
        }
    }

    async fn poll_forever(&self) {
        let (mut permission, mut contacts) = (None, Vec::new());
        loop {
            let polled = timeout(POLL_MAX, self.poll(&mut permission, &mut contacts)).await;
            let problem =
                polled.unwrap_or_else(|_| Err(format!("no response within {POLL_MAX:?}")));
            let problem = problem.err().map(|why| format!("peer discovery is failing: {why}"));
            let has_failed = problem.is_some();
            if self.inner.symptoms.set_outside_problem("peers", problem.clone()) {
                match problem {
                    Some(problem) => tracing::warn!("{problem}; retrying"),
                    None => tracing::info!("peer discovery works again"),
                }
            }
            // After a failure, the last addresses are better than none.
            self.send(NodeInput::Gossip(Input::contacts(contacts.clone()))).await;
            for _ in 0..QUIET_SECONDS {
                sleep(Duration::from_secs(1)).await;
                if has_failed || self.inner.published.status().leader.is_none() {
                    break;
                }
            }
        }
    }

    /// `permission` is `None` until the source has said whether this node may bootstrap, and `true` until that is used.
    async fn poll(
        &self,
        permission: &mut Option<bool>,
        contacts: &mut Vec<SocketAddr>,
    ) -> Result<(), String> {
        // The first node to ask may get the right to bootstrap permanently. A node that cannot use that right
        // asks only once it has a cluster, which keeps a later empty node from being the first.
        let has_cluster = self.inner.published.status().cluster.is_some();
        if permission.is_none() && (has_cluster || self.can_bootstrap()) {
            *permission =
                Some(self.source.may_create(self.disk).await.map_err(|error| error.to_string())?);
        }
        let names = self.source.peers(&self.inner.me, &self.address).await;
        let resolver = Resolver::new(self.inner.network.transport().local_addr());
        let mut lookups = JoinSet::new();
        for name in names.map_err(|error| error.to_string())?.into_iter().take(NAMES_MAX) {
            let resolver = resolver.clone();
            lookups.spawn(async move {
                resolver.resolve(&name).await.map_err(|error| format!("`{name}`: {error}"))
            });
        }
        let found = lookups.join_all().await;
        // A registry may still list the names of retired nodes, so one good name is enough.
        if let Some(Err(error)) = found.first().filter(|_| found.iter().all(Result::is_err)) {
            return Err(error.clone());
        }
        *contacts = found.into_iter().flatten().flatten().collect();
        if *permission == Some(true) {
            self.allow_bootstrap().await;
            *permission = Some(false);
        }
        Ok(())
    }

    fn can_bootstrap(&self) -> bool {
        let cluster = &self.inner.config.cluster;
        cluster.seeds.is_empty() && !(cluster.witness || cluster.observer || cluster.join)
    }

    async fn allow_bootstrap(&self) {
        let config = &self.inner.config;
        if self.can_bootstrap() && config.ephemeral.enabled {
            // Polling must go on meanwhile, so that this node hears of an existing cluster. Then it joins that one.
            let inner = self.inner.clone();
            tokio::spawn(async move {
                sleep(ephemeral::DISCOVERY_MIN).await;
                drop(ephemeral::init(&inner).await);
            });
        } else if self.can_bootstrap() {
            // Without the tag, a cluster of one begins as it does on any node without seeds.
            let value = (config.min_nodes() > 1).then(|| MAY_CREATE.to_owned());
            self.send(NodeInput::Tag { name: BOOTSTRAP_TAG.to_owned(), value }).await;
        }
    }

    async fn send(&self, input: NodeInput) {
        // An error means that the node has stopped.
        let _ = self.inner.calls.inputs().send(input.into()).await;
    }
}

/// The time between two polls while the cluster has a leader. Otherwise it is one second.
const QUIET_SECONDS: u32 = 10;
const POLL_MAX: Duration = Duration::from_secs(10);
const NAMES_MAX: usize = 128;
