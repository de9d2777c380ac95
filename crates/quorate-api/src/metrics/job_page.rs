//! [`JobPage`]: the metrics of the jobs in a store, for a service without a node.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use quorate_core::{BootClock, Clock as _, LockService, millis, since_1970};
use quorate_lock::Jobs;
use quorate_lock::internal::JobJudge;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::jobs::JobMetrics;

/// Only a scrape makes it list the jobs, and one listing runs at a time.
pub(crate) struct JobPage {
    scrapes: mpsc::Sender<()>,
    text: watch::Receiver<String>,
}

impl JobPage {
    pub(crate) fn start(store: Arc<dyn LockService>) -> Self {
        let (scrapes, requested) = mpsc::channel(1);
        let (pages, text) = watch::channel(page(&Registry::default()));
        tokio::spawn(refresh(Jobs::new(store), requested, pages));
        Self { scrapes, text }
    }

    /// The current metrics, or those of the last listing if the store is slow.
    pub(crate) async fn text(&self) -> String {
        let mut text = self.text.clone();
        text.mark_unchanged();
        // If the queue is full, a listing is due anyway.
        let _ = self.scrapes.try_send(());
        let _ = timeout(LISTING_WITHIN, text.changed()).await;
        text.borrow().clone()
    }
}

async fn refresh(
    jobs: Jobs<Arc<dyn LockService>>,
    mut scrapes: mpsc::Receiver<()>,
    pages: watch::Sender<String>,
) {
    let mut registry = Registry::default();
    let metrics = JobMetrics::default();
    metrics.register(&mut registry);
    let mut judge = JobJudge::default();
    while scrapes.recv().await.is_some() {
        let jobs = jobs.clone();
        // In a task, so that a custom store that panics counts as failing, too.
        match tokio::spawn(async move { timeout(LISTING_MAX, jobs.list()).await }).await {
            Ok(Ok(Ok(jobs))) => {
                let failing = judge.judge(&jobs, BootClock.now(), millis(since_1970()));
                metrics.observe(&jobs, &failing);
            }
            _ => metrics.listing_failed(),
        }
        pages.send_replace(page(&registry));
    }
}

fn page(registry: &Registry) -> String {
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _ = encode(&mut text, registry);
    text
}

/// Well below the 10 s that Prometheus waits by default.
const LISTING_WITHIN: Duration = Duration::from_secs(3);

/// A store that takes longer for a listing counts as failing.
const LISTING_MAX: Duration = Duration::from_secs(120);
