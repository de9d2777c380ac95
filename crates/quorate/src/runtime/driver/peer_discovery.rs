//! Polls a [`PeerSource`]: passes its addresses to gossip, and decides which cluster a node may join or create.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_config::internal::ephemeral_min_nodes;
use quorate_core::{ClusterId, ClusterRecord, PeerSource};
use quorate_machine::NodeInput;
use quorate_machine::internal::{BOOTSTRAP_TAG, MAY_CREATE};
use quorate_membership::{Input, Tags};
use quorate_offline::internal::is_recovered;
use quorate_status::Problem;
use quorate_storage::Journal;
use quorate_storage::internal::{has_flag, set_flag};
use quorate_tokio::internal::{Joinable, joinable_of, set_joinable};
use tokio::time::{sleep, timeout};

use crate::runtime::handles::creation::init::{
    become_creator, create, first_state, new_cluster_id,
};
use crate::runtime::handles::creation::survey::{
    ask_source, query, refresh_contacts, resolve_seeds, survey,
};
use crate::runtime::inner::{CreationIntent, Inner};

/// Keeps a node without seeds from creating a cluster until its source allows that.
pub(super) fn forbid_bootstrap(config: &Config, tags: &mut Tags) {
    if config.cluster.seeds.is_empty() {
        tags.extra.insert(BOOTSTRAP_TAG.to_owned(), "0".to_owned());
    }
}

/// Whether an earlier run has [settled](mark_record_settled) the registry's record for `cluster`. Blocks.
pub(super) fn is_record_settled(journal: &Journal, cluster: ClusterId) -> bool {
    has_flag(journal, &settled_flag(cluster))
}

/// Keeps later runs from replacing another cluster's record with `cluster`. A failure is only logged. Blocks.
pub(super) fn mark_record_settled(journal: &mut Journal, cluster: ClusterId) {
    if let Err(error) = set_flag(journal, &settled_flag(cluster)) {
        tracing::warn!(%error, "could not write to the data directory, so a restart may replace the registry's record again");
    }
}

/// Each recovery yields a new cluster ID, and so a new right to replace the record.
fn settled_flag(cluster: ClusterId) -> String {
    format!("registered-{cluster}")
}

/// Polls the node's source until the node stops.
pub(super) async fn run(inner: Arc<Inner>, is_record_settled: bool) {
    let Some(source) = inner.discovery.source() else { return };
    let status = inner.published.status();
    let takeover = if is_record_settled {
        Takeover::Settled
    } else if is_recovered(status.term) && status.configuration.members.len() == 1 {
        Takeover::Allowed
    } else {
        Takeover::Forbidden
    };
    let mut poller = Poller {
        inner: &inner,
        source,
        has_asked_to_create: false,
        takeover,
        is_superseded: false,
        new_cluster: new_cluster_id(),
    };
    tokio::select! {
        biased;
        _ = inner.stop.ended().wait() => {}
        () = poller.poll_forever() => {}
    }
}

struct Poller<'a> {
    inner: &'a Arc<Inner>,
    source: &'a dyn PeerSource,
    /// Whether the source has said if this node's disk may create a cluster.
    has_asked_to_create: bool,
    takeover: Takeover,
    /// Whether the source has named another cluster in place of this node's.
    is_superseded: bool,
    /// The ID of a cluster that this node creates. It stays the same, so that the node recognises a record whose
    /// write had an unknown outcome.
    new_cluster: ClusterId,
}

/// Whether this node may replace the record of another cluster. A recovery allows that once; otherwise two recovered
/// clusters would take turns, and neither would report the other.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Takeover {
    /// This node is not the only member of a recovered cluster, although it may be at a later start.
    Forbidden,
    /// An operator has recovered the cluster on this node.
    Allowed,
    /// The node has tried to replace this record. It may have succeeded, so it must not replace another one.
    Tried(ClusterRecord),
    /// Forbidden in later runs too.
    Settled,
}

impl Takeover {
    fn allows(self, record: ClusterRecord) -> bool {
        self == Self::Allowed || self == Self::Tried(record)
    }
}

impl<'a> Poller<'a> {
    async fn poll_forever(&mut self) {
        let mut leadership = self.inner.published.leadership();
        loop {
            leadership.mark_unchanged();
            let problem = self.poll().await.err();
            let problem = problem.map(|why| format!("peer discovery is failing: {why}"));
            let has_failed = problem.is_some();
            if !has_failed {
                self.inner.discovery.set_polled();
            }
            if self.inner.symptoms.set_problem(Problem::DiscoveryFailing, problem.clone()) {
                match problem {
                    Some(problem) => tracing::warn!("{problem}; retrying"),
                    None => tracing::info!("peer discovery works again"),
                }
            }
            if self.inner.published.status().cluster.is_none() {
                // A leader may reach this node over an older connection. Its gossip is dropped until the next poll has
                // found its cluster in the source.
                if let Ok(Err(_)) = timeout(Duration::from_secs(1), leadership.changed()).await {
                    return;
                }
                continue;
            }
            for _ in 0..QUIET_SECONDS {
                sleep(Duration::from_secs(1)).await;
                if has_failed || self.inner.published.status().leader.is_none() {
                    break;
                }
            }
        }
    }

    async fn poll(&mut self) -> Result<(), String> {
        let record = match refresh_contacts(self.inner).await {
            Ok(()) => ask_source(self.source.recorded_cluster()).await,
            Err(why) => Err(why),
        };
        let cluster = self.inner.published.status().cluster;
        if cluster.is_none() {
            self.restrict_joining(record.as_ref().ok().copied()).await?;
        }
        // After a failure, the last addresses are better than none.
        let contacts = Input::Contacts(self.inner.discovery.contacts());
        self.inner.send(NodeInput::Gossip(contacts)).await;
        match cluster {
            Some(cluster) => self.keep_record(record?, cluster).await,
            None if self.inner.config.cluster.ephemeral => self.create_if_first(record?).await,
            None => self.allow_bootstrap(record?).await,
        }
    }

    /// Decides which cluster this empty node may join. `record` is `None` if the source has failed.
    async fn restrict_joining(&self, record: Option<ClusterRecord>) -> Result<(), String> {
        let transport = self.inner.network.transport();
        let joinable = match record {
            Some(ClusterRecord::NotKept) => Joinable::Any,
            Some(ClusterRecord::Cluster(cluster)) => Joinable::Only(cluster),
            // A registry that 0.1.0 has stored has no ID, so the nodes have to tell.
            // The seeds come first, because such a registry still lists retired addresses.
            Some(ClusterRecord::Claimed) => match self.cluster_at(Vec::new()).await? {
                Joinable::Nothing => self.cluster_at(self.inner.discovery.contacts()).await?,
                of_seeds => of_seeds,
            },
            Some(ClusterRecord::Vacant) => self.cluster_at(Vec::new()).await?,
            None if joinable_of(transport) == Joinable::Nothing => {
                self.cluster_at(Vec::new()).await?
            }
            None => return Ok(()),
        };
        set_joinable(transport, joinable);
        Ok(())
    }

    /// The cluster of the nodes at the seeds and at `addresses`, if they agree.
    async fn cluster_at(&self, mut addresses: Vec<SocketAddr>) -> Result<Joinable, String> {
        addresses.extend(resolve_seeds(self.inner).await.addresses);
        let responses = query(self.inner, addresses).await?.responses;
        let mut clusters = responses.iter().filter_map(|response| response.cluster);
        match clusters.next() {
            Some(first) if clusters.all(|other| other == first) => Ok(Joinable::Only(first)),
            _ => Ok(Joinable::Nothing),
        }
    }

    /// Makes sure that the source names the cluster of this node.
    async fn keep_record(&mut self, record: ClusterRecord, ours: ClusterId) -> Result<(), String> {
        match record {
            // This uses up the right to create a cluster, which a later empty node would get otherwise.
            ClusterRecord::NotKept => self.may_create().await.map(drop),
            ClusterRecord::Cluster(recorded) if recorded == ours => {
                self.is_superseded = false;
                self.settle_record(ours);
                self.forget_retired().await
            }
            ClusterRecord::Cluster(recorded) if !self.takeover.allows(record) => {
                self.is_superseded = true;
                self.settle_record(ours);
                Err(format!(
                    "the registry names the cluster {recorded}, so no new node will join this node's cluster {ours}. \
                     If this cluster is the right one, roll it out with `cluster.seeds` that lead to its nodes, and with \
                     no registry or a new one. Keep `cluster.name`. Otherwise stop this node"
                ))
            }
            // The remains of a replaced cluster must not take a deleted record from the cluster that works.
            _ if self.is_superseded && self.inner.published.status().leader.is_none() => Ok(()),
            _ => {
                if self.takeover == Takeover::Allowed {
                    self.takeover = Takeover::Tried(record);
                }
                // After a lost race, the next poll sees the winner's record.
                if ask_source(self.source.record_cluster(record, ours)).await? {
                    self.settle_record(ours);
                }
                Ok(())
            }
        }
    }

    /// Gives up the right to a takeover. Every node of a recovered cluster does, because any may become its only member.
    fn settle_record(&mut self, ours: ClusterId) {
        if self.takeover != Takeover::Settled && is_recovered(self.inner.published.status().term) {
            self.takeover = Takeover::Settled;
            self.inner.discovery.settle_record(ours);
        }
    }

    /// Lets the leader remove retired nodes from the source, because other clusters may get their addresses.
    async fn forget_retired(&self) -> Result<(), String> {
        let status = self.inner.published.status();
        if status.leader.as_ref() != Some(&status.node) {
            return Ok(());
        }
        let live = status.neighbours.iter().filter(|(_, peer)| peer.state.is_live());
        let nodes: Vec<_> =
            status.configuration.ids().chain(live.map(|(id, _)| id)).cloned().collect();
        ask_source(self.source.retain(&nodes)).await
    }

    /// Lets an ordinary node without seeds start the bootstrap protocol, if the source chooses its disk.
    async fn allow_bootstrap(&mut self, record: ClusterRecord) -> Result<(), String> {
        let config = &self.inner.config;
        let is_open = !matches!(record, ClusterRecord::Cluster(_));
        // The first node to ask gets the right permanently, so a node that cannot use it must not ask.
        if is_open
            && config.cluster.seeds.is_empty()
            && can_create(config)
            && self.may_create().await?
        {
            // Without the tag, a cluster of one begins as it does on any node without seeds.
            let value = (config.min_nodes() > 1).then(|| MAY_CREATE.to_owned());
            self.inner.send(NodeInput::Tag { name: BOOTSTRAP_TAG.to_owned(), value }).await;
        }
        Ok(())
    }

    /// Whether the source chooses this node's disk. It returns `true` at most once.
    async fn may_create(&mut self) -> Result<bool, String> {
        if self.has_asked_to_create {
            return Ok(false);
        }
        let may_create = ask_source(self.source.may_create(self.inner.discovery.disk())).await?;
        self.has_asked_to_create = true;
        Ok(may_create)
    }

    /// Lets an ephemeral node create the first cluster of its source, once there is no sign of another cluster.
    async fn create_if_first(&mut self, record: ClusterRecord) -> Result<(), String> {
        let is_unused = match record {
            ClusterRecord::Vacant => true,
            ClusterRecord::NotKept => !self.has_asked_to_create,
            ClusterRecord::Claimed => false,
            ClusterRecord::Cluster(recorded) => recorded == self.new_cluster,
        };
        if !is_unused || !can_create(&self.inner.config) || self.inner.stop.has_begun() {
            self.inner.discovery.set_obstacle(None);
            return Ok(());
        }
        let _alone = self.inner.discovery.lock_creation().await;
        let obstacle = self.obstacle().await?;
        let is_blocked = obstacle.is_some();
        self.inner.discovery.set_obstacle(obstacle);
        if is_blocked {
            return Ok(());
        }
        let cluster = self.new_cluster;
        let state =
            first_state(self.inner, cluster, None).await.map_err(|error| error.to_string())?;
        if let Some(intent) = self.claim_creation(record).await?
            && let Err(error) = create(self.inner, intent, cluster, state).await
        {
            tracing::warn!(%error, "could not create the cluster");
        }
        Ok(())
    }

    /// Makes this node the one that creates the cluster; `None` if the source chooses another one.
    async fn claim_creation(
        &mut self,
        record: ClusterRecord,
    ) -> Result<Option<CreationIntent<'a>>, String> {
        if record != ClusterRecord::NotKept {
            // An `init` either loses the compare-and-swap, or sees this intent.
            let intent = self.inner.discovery.announce_creation();
            let is_chosen =
                ask_source(self.source.record_cluster(record, self.new_cluster)).await?;
            return Ok(is_chosen.then_some(intent));
        }
        if !self.may_create().await? {
            return Ok(None);
        }
        let intent = become_creator(self.inner).await.ok().map(|(intent, _)| intent);
        // Otherwise the next poll finds the other node's cluster, or tries again.
        self.has_asked_to_create = intent.is_some();
        Ok(intent)
    }

    /// The reason to doubt that this is a new installation, with its fix.
    async fn obstacle(&self) -> Result<Option<String>, String> {
        if let Some(failure) = resolve_seeds(self.inner).await.failure {
            return Ok(Some(format!(
                "This node creates no cluster while it cannot query all seeds: {failure}."
            )));
        }
        let survey = survey(self.inner).await?;
        if let Some(node) = survey.node_with_data() {
            return Ok(Some(format!(
                "The registry names no cluster yet, but {node} belongs to one, so this node creates none. \
                 To join it, add its nodes to `cluster.seeds` for one rollout."
            )));
        }
        let Some(needed) = ephemeral_min_nodes(&self.inner.config) else {
            return Ok(Some(
                "The registry names no cluster, and this node creates none because `cluster.min_nodes` is not set. \
                 In a new installation, set it to 3, or to 1 for a single replica."
                    .to_owned(),
            ));
        };
        let found = survey.empty_voters();
        Ok((found < needed as usize).then(|| {
            format!(
                "A new cluster needs {needed} nodes (`cluster.min_nodes`), and this node sees {found}. In a new \
                 installation, start the others. If a cluster is already running, add its nodes to \
                 `cluster.seeds` for one rollout."
            )
        }))
    }
}

const fn can_create(config: &Config) -> bool {
    !(config.cluster.witness || config.cluster.observer || config.cluster.join)
}

/// The time between two polls while the cluster has a leader. Otherwise it is one second.
const QUIET_SECONDS: u32 = 10;
