//! Reports to systemd, for units with `Type=notify`. Without systemd nothing is sent.

use std::sync::Once;
use std::time::Duration;

use quorate::Node;
use quorate::errors::NotReady;
use quorate_election::BootstrapStatus;
use sd_notify::{NotifyState, notify, watchdog_enabled};
use tokio::time::{Instant, sleep};

/// Asks for more time while the node reads its data, which may take longer than `TimeoutStartSec`. Never returns.
///
/// After restarting itself, the process still has the watchdog of its first start.
pub(crate) async fn extend_start() {
    loop {
        let micros = u32::try_from(START_MAX.as_micros()).unwrap_or(u32::MAX);
        send(&[NotifyState::Status("reading the data"), NotifyState::ExtendTimeoutUsec(micros)]);
        send(&[NotifyState::Watchdog]);
        sleep(pause(START_MAX / 3)).await;
    }
}

/// Reports the state of a running node until it stops.
///
/// `systemctl start` returns once the node is ready, or after [`READY_WAIT`]: a node of a new cluster waits for the
/// others, which the same person may start next. It returns sooner if the node waits for `init`.
pub(crate) async fn report(node: Node) {
    let started = Instant::now();
    let mut is_started = false;
    let mut reported = String::new();
    loop {
        let readiness = node.readiness();
        let status = node.status();
        let awaits_init = status.bootstrap == BootstrapStatus::OnlyJoins;
        let state = match &readiness {
            Ok(()) => "ready".to_owned(),
            Err(why) if awaits_init && *why != NotReady::Stopping => AWAITS_INIT.to_owned(),
            Err(NotReady::NoLeader) => match &status.bootstrap {
                BootstrapStatus::Formed(_) => NotReady::NoLeader.to_string(),
                waits => waits.to_string(),
            },
            Err(why) => why.to_string(),
        };
        let wait = if awaits_init { SEEDS_WAIT } else { READY_WAIT };
        if !is_started && (readiness.is_ok() || started.elapsed() >= wait) {
            is_started = true;
            send(&[NotifyState::Ready]);
        }
        if node.liveness().is_ok() {
            send(&[NotifyState::Watchdog]);
        }
        if state != reported {
            send(&[NotifyState::Status(&state)]);
            reported = state;
        }
        if readiness == Err(NotReady::Stopping) {
            return;
        }
        sleep(pause(REPORT_EVERY)).await;
    }
}

/// The pause between two reports: `longest`, or less if the watchdog needs it.
fn pause(longest: Duration) -> Duration {
    watchdog_enabled().map_or(longest, |within| longest.min(within / 3))
}

/// Reports that the process is exiting permanently.
pub(crate) fn stopping() {
    send(&[NotifyState::Stopping]);
}

fn send(states: &[NotifyState<'_>]) {
    static WARNED: Once = Once::new();
    if let Err(error) = notify(states) {
        WARNED.call_once(|| {
            tracing::warn!(%error, "cannot report to systemd, which may kill this process after its timeout");
        });
    }
}

/// How long systemd waits for the next report from a starting node.
const START_MAX: Duration = Duration::from_secs(30);

/// How long `systemctl start` waits for a node that is not ready.
const READY_WAIT: Duration = Duration::from_secs(15);

/// A seed that has a cluster has named it by then.
const SEEDS_WAIT: Duration = Duration::from_secs(3);

const AWAITS_INIT: &str =
    "waiting for a cluster to join. If none exists, start all nodes and run `quoratectl init`";

const REPORT_EVERY: Duration = Duration::from_millis(500);
