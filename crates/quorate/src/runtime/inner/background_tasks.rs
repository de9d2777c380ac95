//! [`Tasks`]: spawns the node's background tasks, so that none of them can panic unnoticed.

use std::sync::Arc;

use quorate_core::NodeId;
use quorate_core::internal::{Supervisor, TaskPanic};
use quorate_status::Problem;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::symptoms::Symptoms;
use crate::runtime::error::StopReason;

/// Decides what the panic of a background task means for the node.
pub(crate) struct Tasks {
    /// After a panic, the health summary says what the node has stopped doing. The node keeps running, because a bug in
    /// a part such as a peer source may strike on all nodes at once.
    ordinary: Supervisor,
    /// After a panic, the node stops.
    essential: Supervisor,
    #[cfg(feature = "multi-master")]
    stop_sender: mpsc::Sender<StopReason>,
}

impl Tasks {
    /// The ordinary tasks share the supervisor of the `transport`, which logs each panic.
    pub(crate) fn new(
        me: NodeId,
        symptoms: Arc<Symptoms>,
        stop_sender: mpsc::Sender<StopReason>,
        transport: &Supervisor,
    ) -> Self {
        let tasks = Self {
            ordinary: transport.clone(),
            essential: Supervisor::default(),
            #[cfg(feature = "multi-master")]
            stop_sender: stop_sender.clone(),
        };
        tasks.ordinary.on_panic(move |TaskPanic { activity, .. }| {
            let text = format!(
                "{me} has stopped {activity}, because a task panicked: see its log, and restart it"
            );
            symptoms.set_problem(Problem::TaskPanicked, Some(text));
        });
        tasks.essential.on_panic(move |panic| {
            tracing::error!("{panic}");
            // An error means that the node is already stopping.
            let _ = stop_sender.try_send(StopReason::Panicked);
        });
        tasks
    }

    /// Lets a part that has failed stop the node.
    #[cfg(feature = "multi-master")]
    pub(crate) fn stop_sender(&self) -> mpsc::Sender<StopReason> {
        self.stop_sender.clone()
    }

    /// Spawns an ordinary task on the current runtime.
    pub(crate) fn spawn(
        &self,
        activity: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        tokio::spawn(self.ordinary.supervise(activity, task));
    }

    /// Spawns a task without which the node can't work.
    pub(crate) fn spawn_essential(
        &self,
        runtime: &Handle,
        activity: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        runtime.spawn(self.essential.supervise(activity, task));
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
        let tasks =
            Tasks::new(NodeId::new("a").unwrap(), symptoms, stop_sender, &Supervisor::default());
        tasks.spawn("testing", fail());
        tasks.spawn_essential(&Handle::current(), "testing", async {});
        tasks.spawn_essential(&Handle::current(), "testing", fail());
        drop(tasks);
        assert_eq!(reasons.recv().await, Some(StopReason::Panicked));
        assert_eq!(reasons.recv().await, None);
    }
}
