//! [`Tasks`]: spawns the node's background tasks, so that none of them can panic unnoticed.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use quorate_core::NodeId;
use quorate_status::Problem;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::symptoms::Symptoms;
use crate::runtime::error::StopReason;

/// Supervises the tasks that should live as long as the node. Nobody awaits them, so tokio alone would discard a panic.
pub(crate) struct Tasks {
    me: NodeId,
    symptoms: Arc<Symptoms>,
    stop_sender: mpsc::Sender<StopReason>,
}

impl Tasks {
    pub(crate) const fn new(
        me: NodeId,
        symptoms: Arc<Symptoms>,
        stop_sender: mpsc::Sender<StopReason>,
    ) -> Self {
        Self { me, symptoms, stop_sender }
    }

    /// Lets a part that has failed stop the node.
    #[cfg(feature = "multi-master")]
    pub(crate) fn stop_sender(&self) -> mpsc::Sender<StopReason> {
        self.stop_sender.clone()
    }

    /// Spawns `task` on the current runtime. If it panics, the health summary says that the node has stopped its
    /// `activity`.
    ///
    /// The node keeps running, because a bug in a part such as a peer source may strike on all nodes at once.
    pub(crate) fn spawn(
        &self,
        activity: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let me = self.me.clone();
        let symptoms = Arc::clone(&self.symptoms);
        let report = move || {
            let text = format!(
                "{me} has stopped {activity}, because a task panicked: see its log, and restart it"
            );
            tracing::error!("{text}");
            symptoms.set_problem(Problem::TaskPanicked, Some(text));
        };
        tokio::spawn(on_panic(task, report));
    }

    /// Spawns a task without which the node can't work. If it panics, the node stops.
    pub(crate) fn spawn_essential(
        &self,
        runtime: &Handle,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let stop_sender = self.stop_sender.clone();
        // An error means that the node is already stopping.
        runtime.spawn(on_panic(task, move || drop(stop_sender.try_send(StopReason::Panicked))));
    }
}

/// Runs `task`, and calls `report` if it panics.
async fn on_panic(task: impl Future<Output = ()>, report: impl FnOnce()) {
    // Nothing of the task is used after its panic.
    if AssertUnwindSafe(task).catch_unwind().await.is_err() {
        report();
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::Instant;

    use super::*;

    async fn fail() {
        tokio::task::yield_now().await;
        panic!("a bug");
    }

    #[tokio::test]
    async fn only_the_panic_of_an_essential_task_stops_the_node() {
        let (stop_sender, mut reasons) = mpsc::channel(8);
        let symptoms = Arc::new(Symptoms::new(Instant::ZERO));
        let tasks = Tasks::new(NodeId::new("a").unwrap(), symptoms, stop_sender);
        tasks.spawn("testing", fail());
        tasks.spawn_essential(&Handle::current(), async {});
        tasks.spawn_essential(&Handle::current(), fail());
        drop(tasks);
        assert_eq!(reasons.recv().await, Some(StopReason::Panicked));
        assert_eq!(reasons.recv().await, None);
    }
}
