//! [`Connection`]: a node or a remote client, and its shutdown.

pub(crate) mod cluster;
pub(crate) mod database;
pub(crate) mod watchdog;

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use pyo3::prelude::*;
use quorate::internal::{current_config, stop_without_drain};
use quorate::state::ConsistencyLevel;
use quorate_core::LockService as _;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::bridge::call::Call;
use crate::bridge::fork_safety::lock;
use crate::bridge::value::{CallResult, Raise, Value};
use crate::connection::watchdog::watch_exit;
use crate::process::Process;

/// Python's handles and the running locks and jobs share it. A client disconnects when the last of them is gone.
pub(crate) struct Connection {
    state: quorate::State,
    node: Option<quorate::Node>,
    /// Has a receiver for each job that a shutdown waits for.
    running: watch::Sender<()>,
    /// Has a receiver for each job that a shutdown has given up waiting for.
    left_behind: watch::Sender<()>,
    /// Set when the interpreter begins to exit.
    jobs_end: watch::Sender<bool>,
    /// Set when a stop has waited for the jobs.
    is_drained: watch::Sender<bool>,
}

/// The connections of a process, which its exit stops.
#[derive(Default)]
pub(crate) struct Connections {
    all: Mutex<Vec<Weak<Connection>>>,
    /// Has a receiver for each function that is still running although its job has ended.
    stragglers: watch::Sender<()>,
    /// Set at the last step of the interpreter's exit.
    is_stopping: watch::Sender<bool>,
}

impl Connections {
    pub(crate) fn count_straggler(&self) -> watch::Receiver<()> {
        self.stragglers.subscribe()
    }

    pub(crate) fn has_stragglers(&self) -> bool {
        !self.stragglers.is_closed()
    }

    /// Runs `step` for all connections at the same time.
    async fn for_each<F: Future<Output = ()> + Send + 'static>(
        &self,
        step: fn(Arc<Connection>) -> F,
    ) {
        let steps: JoinSet<()> =
            lock(&self.all).iter().filter_map(Weak::upgrade).map(step).collect();
        steps.join_all().await;
    }
}

impl Connection {
    pub(crate) fn open(state: quorate::State, node: Option<quorate::Node>) -> Arc<Self> {
        let connection = Arc::new(Self {
            state,
            node,
            running: watch::Sender::default(),
            left_behind: watch::Sender::default(),
            jobs_end: watch::Sender::default(),
            is_drained: watch::Sender::default(),
        });
        let mut all = lock(&Process::current().connections.all);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&connection));
        connection
    }

    pub(crate) fn state(&self) -> quorate::State {
        let is_eventual = |node: &quorate::Node| {
            current_config(node).replication.consistency == ConsistencyLevel::Eventual
        };
        let state = self.state.clone();
        // A retried write needs a quorum.
        if self.node.as_ref().is_some_and(is_eventual) { state } else { state.with_retries() }
    }

    pub(crate) fn is_witness(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.config().cluster.witness)
    }

    pub(crate) fn count_running(&self) -> watch::Receiver<()> {
        self.running.subscribe()
    }

    pub(crate) fn count_left_behind(&self) -> watch::Receiver<()> {
        self.left_behind.subscribe()
    }

    pub(crate) async fn stopping(&self) {
        self.state.lifecycle().stopping().await;
    }

    /// The result of a call that has ended because of a stop: an error if the node or the client has failed.
    pub(crate) async fn end_of_call(&self) -> CallResult {
        tokio::select! {
            biased;
            () = self.stopping() => self.state.stopped().await?,
            () = std::future::ready(()) => {}
        }
        Ok(Value::NONE)
    }

    /// Returns when the jobs should end, although the connection stays open.
    pub(crate) async fn jobs_end(&self) {
        raised(&self.jobs_end).await;
    }

    /// Returns when watches should end. A job could take an earlier end for the end of its input.
    pub(crate) async fn drained(&self) {
        raised(&self.is_drained).await;
    }

    /// The last result of a watch. A run that is left behind still holds its lock, so it would be recorded as finished
    /// if its loop over the watch ended normally.
    pub(crate) async fn end_of_watch(&self) -> CallResult {
        if self.left_behind.is_closed() {
            return self.end_of_call().await;
        }
        Err(Raise("Failed", "the watch was closed while a job was still running".to_owned()))
    }

    /// Waits for the jobs, and then stops the node or the client.
    pub(crate) async fn stop(&self) -> CallResult {
        self.drain().await;
        Ok(self.state.lifecycle().stop().await.map(|()| Value::NONE)?)
    }

    /// How long a stop may wait for another node to take over.
    fn leave_timeout(&self) -> Duration {
        match self.node.as_ref().map(|node| &node.config().cluster) {
            Some(cluster) if cluster.ephemeral => cluster.leave_timeout,
            _ => Duration::ZERO,
        }
    }

    async fn drain(&self) {
        self.state.lifecycle().begin_stop();
        self.running.closed().await;
        self.is_drained.send_replace(true);
        // The node would wait for those jobs. Their locks are never released, so they can only expire.
        if let Some(node) = &self.node
            && !self.left_behind.is_closed()
        {
            stop_without_drain(node);
        }
    }
}

/// A call that ends all jobs of this process and waits for their runs, or `None` if it has not used quorate.
#[pyfunction]
pub(crate) fn finish_all_jobs() -> Option<Call> {
    let connections = &Process::started()?.connections;
    let finished = connections.for_each(|connection| async move {
        connection.jobs_end.send_replace(true);
        connection.running.closed().await;
    });
    Some(Call::new(async move {
        finished.await;
        tokio::spawn(watch_exit(raised(&connections.is_stopping)));
        Ok(Value::NONE)
    }))
}

/// A call that stops all nodes and clients of this process, or `None` if it has not used quorate.
#[pyfunction]
pub(crate) fn stop_all() -> Option<Call> {
    let connections = &Process::started()?.connections;
    connections.is_stopping.send_replace(true);
    let stopped = connections.for_each(|connection| async move {
        connection.drain().await;
        let wait = STOP_WITHIN.saturating_add(connection.leave_timeout());
        if timeout(wait, connection.stop()).await.is_err() {
            tracing::error!("the node did not stop within {wait:?}; exiting anyway");
        }
    });
    Some(Call::new(async move {
        stopped.await;
        Ok(Value::NONE)
    }))
}

async fn raised(flag: &watch::Sender<bool>) {
    // The sender is borrowed, so this never fails.
    let _ = flag.subscribe().wait_for(|is_set| *is_set).await;
}

/// How long the exit waits for a node after its jobs have ended. An ephemeral node also gets the time to leave.
const STOP_WITHIN: Duration = Duration::from_secs(15);
