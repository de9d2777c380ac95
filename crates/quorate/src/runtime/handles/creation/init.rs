//! Creates a cluster of nodes that never form one by themselves, empty or from a backup.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::LimitsConfig;
use quorate_config::internal::takes_init;
use quorate_core::{
    BootClock, Clock as _, ClusterId, ClusterRecord, NodeId, Term, entropy, since_1970,
};
use quorate_machine::NodeInput;
use quorate_machine::internal::{Creator, FirstState, Survey};
use quorate_offline::Backup;
use quorate_offline::internal::{backup_snapshot, first_position, multi_master};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::survey::{ask_source, refresh_contacts, survey};
use super::{first_voters, restored_data};
use crate::runtime::handles::node::Node;
use crate::runtime::inner::{CreationIntent, Inner};

/// Why [`Node::init`] has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InitError {
    /// This node can't lead, or forms its cluster by itself.
    #[error(
        "this node doesn't take `init`, which needs `cluster.join` with seeds or `cluster.ephemeral`, and neither a \
         witness nor an observer. Other nodes form their cluster by themselves"
    )]
    NotAllowed,
    /// A cluster exists, and nothing was changed.
    #[error(
        "a cluster already exists, and {0} belongs to it, so nothing was changed: `quoratectl status` shows its state. \
         To replace it, first stop all its nodes, including any witness, and move their data directories away"
    )]
    Exists(NodeId),
    /// The node stopped, or its disk hangs. The cluster may have been created.
    #[error("the node did not confirm the new cluster: check `quoratectl status`")]
    Unknown,
    /// The node could not find out whether a cluster exists, so it created none.
    #[error("cannot tell whether a cluster exists, so none was created: {0}")]
    InDoubt(String),
    /// This program cannot use the backup, and nothing was changed.
    #[error("cannot restore the backup, so nothing was changed: {0}")]
    Backup(String),
    /// The cluster was created, but doesn't have all its voters yet.
    #[error(
        "the cluster was created, but doesn't have all its voters yet: `quoratectl status` says what it waits for"
    )]
    VotersMissing,
}

impl<S> Node<S> {
    /// Creates an empty cluster, and returns its ID. Call this once, on one of the nodes that only
    /// [join](crate::ConfigBuilder::join) or are [ephemeral](crate::ConfigBuilder::ephemeral). The others join by themselves.
    ///
    /// A node that only joins needs an answer from every seed that it is empty, and returns once the voters are in place.
    /// An ephemeral node takes silent nodes for gone, and so creates a second cluster if it can't reach the existing one.
    /// Never call this at every start, or the loss of all data would go unnoticed.
    ///
    /// # Errors
    ///
    /// [`InitError::Exists`] if a running node has data, and [`InitError::InDoubt`] if a seed is silent.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the cluster may still be created.
    pub async fn init(&self) -> Result<ClusterId, InitError> {
        self.spawn_init(None).await
    }

    /// Like [`init`](Self::init), but the new cluster has the state of `backup`.
    ///
    /// # Errors
    ///
    /// As for `init`, and [`InitError::Backup`] if the backup belongs to another state machine.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the cluster may still be created.
    pub async fn init_from(&self, backup: Backup) -> Result<ClusterId, InitError> {
        self.spawn_init(Some(backup)).await
    }

    /// A task of its own does the work, so that a cancelled call leaves nothing half done.
    async fn spawn_init(&self, backup: Option<Backup>) -> Result<ClusterId, InitError> {
        let task = start_init(self.typed(), backup);
        task.await.unwrap_or(Err(InitError::Unknown))
    }
}

/// Neither generic nor async, or each caller's crate would compile the task again.
fn start_init(node: Node, backup: Option<Backup>) -> JoinHandle<Result<ClusterId, InitError>> {
    let runtime = node.inner.calls.runtime().clone();
    runtime.spawn(init(node, backup))
}

async fn init(node: Node, backup: Option<Backup>) -> Result<ClusterId, InitError> {
    let config = &node.inner.config;
    if !takes_init(config) {
        return Err(InitError::NotAllowed);
    }
    let (cluster, survey) = create_alone(&node.inner, backup).await?;
    if config.cluster.ephemeral {
        return Ok(cluster);
    }
    let nodes: Vec<NodeId> = survey.nodes().cloned().collect();
    let end = BootClock.now() + config.cluster.stabilisation + copy_max(&node.inner);
    if first_voters::seat(&node, &nodes, end).await {
        Ok(cluster)
    } else {
        Err(InitError::VotersMissing)
    }
}

/// Creates a cluster of this node alone. Also returns the survey that has allowed it.
async fn create_alone(
    inner: &Arc<Inner>,
    backup: Option<Backup>,
) -> Result<(ClusterId, Survey), InitError> {
    let _alone = inner.discovery.lock_creation().await;
    if inner.published.status().cluster.is_some() {
        return Err(InitError::Exists(inner.me.clone()));
    }
    if inner.stop.has_begun() {
        return Err(InitError::InDoubt("this node is stopping".to_owned()));
    }
    // A large backup takes long, and would make an earlier survey stale.
    let cluster = new_cluster_id();
    let multi_master = backup.as_ref().and_then(multi_master::of);
    let state = first_state(inner, cluster, backup).await?;

    // The record is read before the survey, so that a cluster which is created meanwhile changes it.
    let failing = |why| InitError::InDoubt(format!("peer discovery is failing: {why}"));
    let record = match inner.discovery.source() {
        Some(source) => ask_source(source.recorded_cluster()).await.map_err(failing)?,
        None => ClusterRecord::NotKept,
    };
    refresh_contacts(inner).await.map_err(failing)?;
    let (intent, survey) = become_creator(inner).await?;
    match multi_master {
        Some(_) if inner.config.cluster.ephemeral => tracing::warn!(
            "ephemeral nodes can't keep multi-master data, so they restore only the backup's shared state"
        ),
        // Before the cluster exists, so that a crash can't leave it without this data.
        Some(data) => restored_data::restore(inner, data).await.map_err(InitError::Backup)?,
        None => {}
    }
    if let Some(source) = inner.discovery.source()
        && record != ClusterRecord::NotKept
        && !ask_source(source.record_cluster(record, cluster)).await.map_err(failing)?
    {
        return Err(InitError::InDoubt("another node has just changed the registry".to_owned()));
    }
    Ok((create(inner, intent, cluster, state).await?, survey))
}

/// Makes sure that no known node has a cluster, or is creating one.
///
/// Each node announces its intent before it surveys, so of two concurrent calls at least one sees the other. The node
/// with the higher name then gives up, and the one with the lower name waits to see whether it does.
pub(crate) async fn become_creator(
    inner: &Arc<Inner>,
) -> Result<(CreationIntent<'_>, Survey), InitError> {
    let intent = inner.discovery.announce_creation();
    let end = BootClock.now() + OTHER_CREATOR_MAX;
    loop {
        let survey = survey(inner).await.map_err(InitError::InDoubt)?;
        if let Some(node) = survey.node_with_data() {
            return Err(InitError::Exists(node.clone()));
        }
        let Some(other) = survey.other_creator() else { return Ok((intent, survey)) };
        if *other < inner.me || BootClock.now() >= end {
            return Err(InitError::InDoubt(format!(
                "{other} is creating one right now, or will form one by itself because it lacks `cluster.join`"
            )));
        }
        sleep(Duration::from_millis(100)).await;
    }
}

pub(crate) fn new_cluster_id() -> ClusterId {
    ClusterId(u128::from(entropy()) << 64 | u128::from(entropy().max(1)))
}

pub(crate) async fn first_state(
    inner: &Inner,
    cluster: ClusterId,
    backup: Option<Backup>,
) -> Result<FirstState, InitError> {
    let status = inner.published.status();
    let disk = inner.discovery.disk();
    let index = since_1970().as_micros() as u64;
    let Some(backup) = backup else {
        let creator = Creator { status: &status, disk, term: Term(0), index };
        return FirstState::empty(cluster, creator).map_err(InitError::InDoubt);
    };
    // The successor of an ephemeral cluster starts from the clock, so its numbers must not get ahead of that.
    let (term, index) = if inner.config.cluster.ephemeral {
        (Term(0), index)
    } else {
        first_position(&backup).map_err(|error| InitError::Backup(error.to_string()))?
    };
    let state_machine = inner.dry_runs.as_ref().map(|runs| runs.state_machine.clone());
    let restored = quorate_tokio::blocking(move || {
        let creator = Creator { status: &status, disk, term, index };
        FirstState::restored(cluster, creator, backup_snapshot(&backup).clone(), state_machine)
    });
    restored.await.unwrap_or_else(|error| Err(error.to_string())).map_err(InitError::Backup)
}

/// Makes this node create `cluster`, and waits until it leads. The caller has checked that no other cluster exists.
pub(crate) async fn create(
    inner: &Inner,
    intent: CreationIntent<'_>,
    cluster: ClusterId,
    state: FirstState,
) -> Result<ClusterId, InitError> {
    intent.keep();
    inner.send(NodeInput::Create(Box::new(state))).await;
    let end = BootClock.now() + copy_max(inner);
    while BootClock.now() < end && !inner.stop.ended().is_set() {
        let status = inner.published.status();
        match status.cluster {
            Some(joined) if joined != cluster => return Err(InitError::Exists(inner.me.clone())),
            Some(_) if status.leader.is_some() => return Ok(cluster),
            _ => sleep(Duration::from_millis(10)).await,
        }
    }
    Err(InitError::Unknown)
}

/// How long a node may take to write the first state to its disk, and to load it from there.
fn copy_max(inner: &Inner) -> Duration {
    let multiple = inner.config.limits.state_bytes.div_ceil(LimitsConfig::default().state_bytes);
    COPY_MAX * multiple as u32
}

/// How long `init` waits for another node to create its cluster or give up.
const OTHER_CREATOR_MAX: Duration = Duration::from_secs(10);

/// Enough for a state of the default cap and a slow disk.
const COPY_MAX: Duration = Duration::from_secs(60);
