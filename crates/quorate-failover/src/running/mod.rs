//! [`Failover`]: runs an agent over a lock service, on tokio.
//!
//! The handle sends commands to a `task`, which drives the agent and performs its `lock_service_calls`. The commands of
//! operators are in `switchover`, and `work_loop` runs the primary's work.

mod host;
mod lock_service_calls;
mod move_error;
mod role;
pub(crate) mod switchover;
mod task;
mod work_loop;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{BootClock, Clock as _, LockService, NodeId, Unanswered, entropy};
use quorate_lock::Lock;
use tokio::sync::{mpsc, oneshot};

pub use self::host::Host;
use self::lock_service_calls::{Group, within};
pub use self::move_error::MoveError;
use self::task::{Command, Granted, Task};
use crate::agent::Agent;
use crate::config::{AgentConfig, FailoverPolicy, FailoverRole, HANDOVER, PolicyError};
use crate::status::FailoverStatus;
use crate::view::View;

/// Failover on this node, over any lock service. Cheap to clone.
///
/// All nodes of a group use the same service and different node IDs. Services that share a lock service need different
/// [groups](FailoverOptions::group).
///
/// All methods are cancel safe unless they say otherwise.
pub struct Failover<S> {
    /// The task of the agent, or the reason why there is none.
    commands: Result<mpsc::Sender<Command<S>>, Arc<str>>,
    lease: Duration,
    handover: Duration,
    /// Why the lock service has failed. Set before the task ends.
    failure: Arc<OnceLock<Unanswered>>,
}

/// How a node takes part in failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverOptions {
    /// Default secondary.
    pub role: FailoverRole,
    /// Among otherwise equal nodes the highest priority becomes primary. Default 100.
    pub priority: u8,
    /// When the role moves.
    pub policy: FailoverPolicy,
    /// The nodes of one group have one primary. Default empty. Name the service here if others use failover
    /// over the same lock service.
    pub group: String,
}

impl Default for FailoverOptions {
    fn default() -> Self {
        let role = FailoverRole::default();
        let policy = FailoverPolicy::default();
        Self { role, priority: 100, policy, group: String::new() }
    }
}

/// The key of the group's record in the lock service. No agent becomes primary unless it can read and write this
/// record, so a group that has moved to another store leaves the ID of that store here.
#[must_use]
pub fn record_key(options: &FailoverOptions) -> String {
    reserved_names::failover_record(&options.group)
}

impl<S> Clone for Failover<S> {
    fn clone(&self) -> Self {
        Self {
            commands: self.commands.clone(),
            lease: self.lease,
            handover: self.handover,
            failure: self.failure.clone(),
        }
    }
}

impl<S> fmt::Debug for Failover<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Failover").field("lease", &self.lease).finish_non_exhaustive()
    }
}

impl<S: LockService + Clone + 'static> Failover<S> {
    /// Starts the agent of `node` on the current tokio runtime. The node can become primary only while a
    /// program waits in [`try_run`](Self::try_run) or [`primary`](Self::primary).
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time enabled.
    pub fn start(service: S, node: NodeId, options: FailoverOptions) -> Result<Self, PolicyError> {
        Self::spawn(service, node, options, None)
    }

    fn spawn(
        service: S,
        node: NodeId,
        options: FailoverOptions,
        host: Option<Box<dyn Host>>,
    ) -> Result<Self, PolicyError> {
        let FailoverOptions { role, priority, policy, group } = options;
        policy.check()?;
        let policy = policy.for_elections(service.election_max());
        let lease = policy.lease();
        let life = format!("{:x}", entropy());
        let config = AgentConfig { node, life, role, priority, policy };
        let handover = host.as_ref().and_then(|host| host.handover(lease)).unwrap_or(HANDOVER);
        let agent = Agent::new(config, BootClock.now()).with_handover(handover);
        let (commands, received) = mpsc::channel(COMMANDS_MAX);
        let failure = Arc::new(OnceLock::new());
        let task = Task::new(Group::new(service, &group), agent, host);
        tokio::spawn(task.run(received, failure.clone()));
        Ok(Self { commands: Ok(commands), lease, handover, failure })
    }

    /// Failover that is not enabled. Each call fails with `reason`, which should say how to enable it.
    #[must_use]
    pub fn off(reason: &str) -> Self {
        Self {
            commands: Err(reason.into()),
            lease: Duration::ZERO,
            handover: Duration::ZERO,
            failure: Arc::default(),
        }
    }

    /// How long the role lasts without an extension. This is longer than the policy says if the lock service needs more
    /// time to elect a leader.
    #[must_use]
    pub const fn lease(&self) -> Duration {
        self.lease
    }

    /// Why the last call to the lock service failed, or `None` if it succeeded. After failover has ended by itself, this
    /// is the cause.
    pub async fn problem(&self) -> Option<Unanswered> {
        let (answer, problem) = oneshot::channel();
        if self.send(Command::Problem(answer)).await.is_ok()
            && let Ok(problem) = problem.await
        {
            return problem;
        }
        self.failure.get().cloned()
    }

    /// Waits until this node is the primary, and returns the guard of the role. Dropping the guard lets
    /// the next primary begin. This node can't become primary again while an earlier guard exists, even a lost one.
    ///
    /// Finish when [`Lock::ends`] returns, within 10 s. Stop at once when [`Lock::lost`] returns: the next
    /// primary can begin a third of the lease later.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Stopped`] if this node or the lock service stops, and [`Unanswered::Refused`] if
    /// failover is off.
    pub async fn primary(&self) -> Result<Lock<S>, Unanswered> {
        Ok(self.granted().await?.guard)
    }

    async fn granted(&self) -> Result<Granted<S>, Unanswered> {
        let (answer, granted) = oneshot::channel();
        self.send(Command::Wait(answer)).await?;
        let _left = Left(self);
        granted.await.map_err(|_| Unanswered::Stopped)
    }

    /// The state of failover, with an explanation if no node is primary. If the lock service does not respond within a
    /// second, the state is that of its last response.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Stopped`] if this node or the lock service has stopped, and [`Unanswered::Refused`] if
    /// failover is off.
    pub async fn status(&self) -> Result<FailoverStatus, Unanswered> {
        let view = self.current_view().await.ok();
        self.status_in(view.map(Box::new)).await
    }

    async fn current_view(&self) -> Result<View, Unanswered> {
        let group = self.group().await?;
        within(STATUS_MAX.min(self.lease / 3), group.look(0, Duration::ZERO)).await
    }

    /// The state of failover as this node has last seen it, for probes that need a response at once. It is up to one
    /// interval old. Fails as [`status`](Self::status) does.
    pub async fn last_status(&self) -> Result<FailoverStatus, Unanswered> {
        self.status_in(None).await
    }

    async fn status_in(&self, view: Option<Box<View>>) -> Result<FailoverStatus, Unanswered> {
        let (answer, status) = oneshot::channel();
        self.send(Command::Status(view, answer)).await?;
        status.await.map_err(|_| Unanswered::Stopped)
    }

    /// Reports whether this node is healthy and has caught up. At the start it is. An unhealthy node does
    /// not become primary. An unhealthy primary is replaced once another node has been ready for a lease.
    ///
    /// A quorate node also judges its own lag and critical checks, and is healthy only if both reports say so.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the report may be lost.
    pub async fn set_healthy(&self, is_healthy: bool) {
        // An error means that failover has stopped.
        let _ = self.send(Command::Healthy(is_healthy)).await;
    }

    /// Gives up the role and no longer competes for it. Returns when another node can take over: the program has
    /// finished, or has lost the role after 10 s.
    ///
    /// # Cancel safety
    ///
    /// Failover stops even if the future is dropped.
    pub async fn stop(&self) {
        if self.send(Command::Stop).await.is_ok() {
            self.released().await;
        }
    }

    /// Waits until the agent has ended and released its locks.
    async fn released(&self) {
        if let Ok(commands) = &self.commands {
            commands.closed().await;
        }
    }

    async fn send(&self, command: Command<S>) -> Result<(), Unanswered> {
        match &self.commands {
            Ok(commands) => commands.send(command).await.map_err(|_| Unanswered::Stopped),
            Err(reason) => Err(Unanswered::Refused(reason.to_string())),
        }
    }
}

/// As [`Failover::start`], for a node whose health decides too.
pub fn start_on<S: LockService + Clone + 'static>(
    host: impl Host,
    service: S,
    node: NodeId,
    options: FailoverOptions,
) -> Result<Failover<S>, PolicyError> {
    Failover::spawn(service, node, options, Some(Box::new(host)))
}

/// How long the program of this node may take to finish.
#[must_use]
pub const fn handover_of<S>(failover: &Failover<S>) -> Duration {
    failover.handover
}

/// The node that holds the lock of the primary. Unlike [`Failover::status`], this fails if the lock service doesn't
/// respond, so it can confirm a release.
pub async fn role_holder<S: LockService + Clone + 'static>(
    failover: &Failover<S>,
) -> Result<Option<NodeId>, Unanswered> {
    let view = failover.current_view().await?;
    Ok(view.holder.and_then(|holder| holder.node()))
}

/// Tells the task that a caller no longer waits for the role.
struct Left<'a, S>(&'a Failover<S>);

impl<S> Drop for Left<'_, S> {
    fn drop(&mut self) {
        // If the queue is full, the next primary without a program gives the role back at once.
        if let Ok(commands) = &self.0.commands {
            let _ = commands.try_send(Command::Left);
        }
    }
}

/// The longest wait for the lock service in [`Failover::status`], which must respond during an outage, too.
const STATUS_MAX: Duration = Duration::from_secs(1);

/// The capacity of the task's queue. Further callers wait for room.
const COMMANDS_MAX: usize = 64;
