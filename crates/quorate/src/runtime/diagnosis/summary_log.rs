//! Logs the health summary when it changes.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_status::internal::VerdictLog;
use quorate_status::{Level, Problem};

use crate::runtime::handles::Node;

/// Logs each problem that lasts, and its end, until the node begins to stop.
pub(crate) async fn follow(node: Node) {
    let mut log = VerdictLog::new(BootClock.now());
    loop {
        let due = BootClock.now() + CHECK_EVERY;
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = tokio::time::sleep(CHECK_EVERY) => {}
        }
        report_stall(&node, BootClock.now().since(due));
        let verdict = node.cluster().verdict().await;
        if !log.is_due(BootClock.now(), &verdict) {
            continue;
        }
        let because = verdict.because.join(" ");
        let next = verdict.next.join(" | ");
        match verdict.level {
            Level::Good => tracing::info!(verdict = "good", because, "{}", verdict.title),
            Level::Warning => {
                tracing::warn!(verdict = "warning", because, next, "{}", verdict.title);
            }
            Level::Bad => tracing::warn!(verdict = "bad", because, next, "{}", verdict.title),
        }
    }
}

/// Reports that a timer of the program's runtime was `late` although the node's loop ran. The loop reports its own stalls.
fn report_stall(node: &Node, late: Duration) {
    if node.inner.symptoms.has_loop_run_for(late) {
        let text = format!(
            "the tokio runtime of {} was blocked for at least {late:.1?}, so its locks were not renewed: reduce its load, or move blocking work to `spawn_blocking`",
            node.id()
        );
        node.inner.symptoms.incident(Problem::RuntimeBlocked, &text, Duration::from_secs(60));
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);
