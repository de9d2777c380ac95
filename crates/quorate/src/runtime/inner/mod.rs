//! [`Inner`]: the state that the handles share with the node's loop. Each part keeps its fields private, and none
//! knows `Inner`.

mod background_tasks;
mod calls;
mod current_config;
mod discovery;
mod health_reports;
mod keyring;
mod lifecycle_hooks;
#[cfg(feature = "multi-master")]
mod multi_master;
mod network;
mod published_status;
mod shutdown_state;
mod symptoms;
mod waits;

use std::any::Any;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_config::Config;
use quorate_core::NodeId;
use quorate_dist_state::internal::Process;
use quorate_machine::{NodeInput, NodeStatus};
use quorate_tokio::Transport;
use quorate_tokio::internal::DurationHistogram;
use tokio::time::Sleep;

use crate::runtime::error::StopReason;
use crate::runtime::upgrades::{DryRuns, ThisNode};

pub(crate) use self::background_tasks::Tasks;
pub(crate) use self::calls::{Caller, Calls, Ready, Responses};
pub use self::calls::{OperationKindStats, OperationStats};
pub(crate) use self::current_config::CurrentConfig;
pub(crate) use self::discovery::{CreationIntent, Discovery};
pub(crate) use self::health_reports::NodeHealth;
pub use self::keyring::{KeyStatus, Keyring, KeyringError};
pub(crate) use self::lifecycle_hooks::NodeHooks;
#[cfg(feature = "multi-master")]
pub(crate) use self::multi_master::{MergedData, MergedSlot};
pub(crate) use self::network::Network;
pub use self::published_status::Leadership;
pub(crate) use self::published_status::Published;
pub(crate) use self::shutdown_state::Stop;
pub(crate) use self::symptoms::Symptoms;
pub use self::waits::LockStats;
pub(crate) use self::waits::Waits;

/// The parts of a running node.
pub(crate) struct Inner {
    /// The configuration at the start.
    pub(crate) config: Config,
    /// Differs from `config` after `Node::reconfigure`. Read the options that it changes here.
    pub(crate) current_config: CurrentConfig,
    pub(crate) me: NodeId,
    /// `None` unless the journal is in files.
    pub(crate) journal_directory: Option<PathBuf>,
    pub(crate) calls: Calls,
    pub(crate) process: Arc<Process>,
    /// `None` without a state machine.
    pub(crate) dry_runs: Option<DryRuns>,
    pub(crate) published: Published,
    pub(crate) waits: Waits,
    pub(crate) network: Arc<Network>,
    pub(crate) discovery: Discovery,
    pub(crate) symptoms: Arc<Symptoms>,
    pub(crate) sync_durations: DurationHistogram,
    pub(crate) health: Arc<NodeHealth>,
    pub(crate) stop: Arc<Stop>,
    pub(crate) tasks: Tasks,
    /// Belongs to the crate `quorate-api`.
    pub(crate) api_part: OnceLock<Arc<dyn Any + Send + Sync>>,
    #[cfg(feature = "multi-master")]
    pub(crate) merged: MergedSlot,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("me", &self.me).finish_non_exhaustive()
    }
}

impl Inner {
    /// Passes an input to the node's loop, unless that has stopped.
    pub(crate) async fn send(&self, input: NodeInput) {
        let _ = self.calls.inputs().send(input.into()).await;
    }

    /// Ends the events and publishes why the node has stopped.
    pub(crate) fn end(&self, reason: StopReason) {
        self.published.close_events();
        self.waits.revision_waiters().end();
        self.stop.ended().set(reason);
        self.stop.steps().end_lock_waits();
    }
}

impl ThisNode for Inner {
    fn id(&self) -> &NodeId {
        &self.me
    }

    fn dry_runs(&self) -> Option<&DryRuns> {
        self.dry_runs.as_ref()
    }

    fn status(&self) -> Arc<NodeStatus> {
        self.published.status()
    }

    fn transport(&self) -> &Transport {
        self.network.transport()
    }

    fn has_stopped(&self) -> bool {
        self.stop.ended().is_set()
    }

    fn sleep(&self, wait: Duration) -> Sleep {
        self.calls.sleep(wait)
    }
}
