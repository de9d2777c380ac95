//! Creates a cluster of ephemeral nodes, empty or from a backup.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::LimitsConfig;
use quorate_core::{BootClock, Clock as _, ClusterId, ClusterRecord, NodeId, entropy, since_1970};
use quorate_machine::NodeInput;
use quorate_machine::internal::{Creator, FirstState};
use quorate_offline::Backup;
use quorate_offline::internal::backup_snapshot;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::survey::{ask_source, refresh_contacts, survey};
use crate::runtime::handles::node::Node;
use crate::runtime::inner::{CreationIntent, Inner};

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
    /// The node could not find out whether a cluster exists, so it created none.
    #[error("cannot tell whether a cluster exists, so none was created: {0}")]
    InDoubt(String),
    /// This program cannot use the backup, and nothing was changed.
    #[error("cannot restore the backup, so nothing was changed: {0}")]
    Backup(String),
}

impl<S> Node<S> {
    /// Creates an empty cluster on this [ephemeral](crate::ConfigBuilder::ephemeral) node, and returns its ID. The other nodes
    /// join it by themselves. Call this once, on one node; a [`PeerSource`](crate::parts::PeerSource) can do it for you.
    ///
    /// The node first queries every address that it knows. If it cannot reach the existing cluster, it creates a second
    /// one, so never call this at every start.
    ///
    /// # Errors
    ///
    /// [`InitError::Exists`] if a running node has data.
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

    /// A task of its own does the work, so that no registry is left with the ID of a cluster that doesn't exist.
    async fn spawn_init(&self, backup: Option<Backup>) -> Result<ClusterId, InitError> {
        let task = start_init(&self.inner, backup);
        task.await.unwrap_or(Err(InitError::Unknown))
    }
}

/// Neither generic nor async, or each caller's crate would compile the task again.
fn start_init(
    inner: &Arc<Inner>,
    backup: Option<Backup>,
) -> JoinHandle<Result<ClusterId, InitError>> {
    inner.calls.runtime().spawn(init(inner.clone(), backup))
}

async fn init(inner: Arc<Inner>, backup: Option<Backup>) -> Result<ClusterId, InitError> {
    if !inner.config.cluster.ephemeral || inner.config.cluster.observer {
        return Err(InitError::NotEphemeral);
    }
    let _alone = inner.discovery.lock_creation().await;
    if inner.published.status().cluster.is_some() {
        return Err(InitError::Exists(inner.me.clone()));
    }
    if inner.stop.has_begun() {
        return Err(InitError::InDoubt("this node is stopping".to_owned()));
    }
    // A large backup takes long, and would make an earlier survey stale.
    let cluster = new_cluster_id();
    let state = first_state(&inner, cluster, backup).await?;

    // The record is read before the survey, so that a cluster which is created meanwhile changes it.
    let failing = |why| InitError::InDoubt(format!("peer discovery is failing: {why}"));
    let record = match inner.discovery.source() {
        Some(source) => ask_source(source.recorded_cluster()).await.map_err(failing)?,
        None => ClusterRecord::NotKept,
    };
    refresh_contacts(&inner).await.map_err(failing)?;
    let intent = become_creator(&inner).await?;
    if let Some(source) = inner.discovery.source()
        && record != ClusterRecord::NotKept
        && !ask_source(source.record_cluster(record, cluster)).await.map_err(failing)?
    {
        return Err(InitError::InDoubt("another node has just changed the registry".to_owned()));
    }
    create(&inner, intent, cluster, state).await
}

/// Makes sure that no known node has a cluster, or is creating one.
///
/// Each node announces its intent before it surveys, so of two concurrent calls at least one sees the other. The node
/// with the higher name then gives up, and the one with the lower name waits to see whether it does.
pub(crate) async fn become_creator(inner: &Arc<Inner>) -> Result<CreationIntent<'_>, InitError> {
    let intent = inner.discovery.announce_creation();
    let end = BootClock.now() + OTHER_CREATOR_MAX;
    loop {
        let survey = survey(inner).await.map_err(InitError::InDoubt)?;
        if let Some(node) = survey.node_with_data() {
            return Err(InitError::Exists(node.clone()));
        }
        let Some(other) = survey.other_creator() else { return Ok(intent) };
        if *other < inner.me || BootClock.now() >= end {
            return Err(InitError::InDoubt(format!("{other} is creating one right now")));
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
    let Some(backup) = backup else {
        let creator = Creator { status: &status, disk, since_1970: since_1970() };
        return FirstState::empty(cluster, creator).map_err(InitError::InDoubt);
    };
    if backup.has_multi_master_data() {
        tracing::warn!(
            "ephemeral nodes can't keep multi-master data, so they restore only the backup's shared state"
        );
    }
    let state_machine = inner.dry_runs.as_ref().map(|runs| runs.state_machine.clone());
    let restored = quorate_tokio::blocking(move || {
        let creator = Creator { status: &status, disk, since_1970: since_1970() };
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
    let multiple = inner.config.limits.state_bytes.div_ceil(LimitsConfig::default().state_bytes);
    let end = BootClock.now() + CREATE_MAX * multiple as u32;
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

/// How long `init` waits for another node to create its cluster or give up.
const OTHER_CREATOR_MAX: Duration = Duration::from_secs(10);

/// Enough to write a state of the default cap to a slow disk, and to load it from there.
const CREATE_MAX: Duration = Duration::from_secs(60);
