//! [`JobPage`]: the metrics of the jobs in a store, for a service without a node.

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use prometheus_client::registry::Registry;
use quorate_core::{BootClock, Clock as _, LockService, millis, since_1970};
use quorate_lock::Jobs;
use quorate_lock::internal::JobJudge;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::format::Format;
use super::jobs::JobMetrics;

/// Only a scrape makes it list the jobs, and one listing runs at a time.
pub(crate) struct JobPage {
    scrapes: mpsc::Sender<()>,
    registry: watch::Receiver<Registry>,
}

impl JobPage {
    pub(crate) fn start(store: Arc<dyn LockService>) -> Self {
        let (scrapes, requested) = mpsc::channel(1);
        let (registries, registry) = watch::channel(Registry::default());
        tokio::spawn(refresh(Jobs::new(store), requested, registries));
        Self { scrapes, registry }
    }

    /// The current metrics, or those of the last listing if the store is slow.
    pub(crate) async fn response(&self, format: Format) -> Response {
        let mut registry = self.registry.clone();
        registry.mark_unchanged();
        // If the queue is full, a listing is due anyway.
        let _ = self.scrapes.try_send(());
        let _ = timeout(LISTING_WITHIN, registry.changed()).await;
        format.response(format.encode(&registry.borrow()))
    }
}

async fn refresh(
    jobs: Jobs<Arc<dyn LockService>>,
    mut scrapes: mpsc::Receiver<()>,
    registries: watch::Sender<Registry>,
) {
    let metrics = JobMetrics::default();
    let mut judge = JobJudge::default();
    while scrapes.recv().await.is_some() {
        let jobs = jobs.clone();
        // In a task, so that a custom store that panics counts as failing, too.
        let listing = tokio::spawn(async move { timeout(LISTING_MAX, jobs.list()).await }).await;
        // No scrape sees the metrics while they change, nor before the first listing.
        registries.send_modify(|registry| {
            *registry = Registry::default();
            metrics.register(registry);
            if let Ok(Ok(Ok(jobs))) = listing {
                let failing = judge.judge(&jobs, BootClock.now(), millis(since_1970()));
                metrics.observe(&jobs, &failing);
            } else {
                metrics.listing_failed();
            }
        });
    }
}

/// Well below the 10 s that Prometheus waits by default.
const LISTING_WITHIN: Duration = Duration::from_secs(3);

/// A store that takes longer for a listing counts as failing.
const LISTING_MAX: Duration = Duration::from_secs(120);
