//! Runs `failover.command` while this node is the primary.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate::internal::{report_program_failure, report_stop_failure};
use quorate::{Lock, Node};
use quorate_supervisor::internal::{ProgramOrder, ProgramSpec};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::failed_stop::keep_role;
use super::supervised::{Supervised, program_spec, run_stop_command};

/// Whether the last stop left nothing behind. Whatever runs one of the two commands holds this mutex until its processes have
/// exited, which can be after the role has returned.
type IsClean = Arc<Mutex<bool>>;

pub(super) async fn run_while_primary(node: &Node) {
    let is_clean = IsClean::new(Mutex::new(true));
    let work = |lock| {
        // A task keeps the guard until the processes have exited, whereas this future is dropped with the role.
        let run = tokio::spawn(run(node.clone(), lock, Arc::clone(&is_clean)));
        async { Ok(run.await??) }
    };
    tokio::select! {
        biased;
        ended = node.failover().try_run(work) => {
            if let Err(error) = ended {
                tracing::error!(%error, "failover is not running");
            }
        }
        () = repeat_failed_stops(node, &is_clean), if node.config().failover.stop.is_some() => {}
    }
}

async fn repeat_failed_stops(node: &Node, is_clean: &IsClean) {
    loop {
        sleep(REPEAT_STOP_EVERY).await;
        if let Ok(mut is_clean) = is_clean.try_lock()
            && !*is_clean
        {
            *is_clean =
                run_stop_command(node.config(), &|text| report_stop_failure(node, text)).await;
        }
    }
}

/// Runs the command for one epoch. It is an error if the program fails before the role ends.
async fn run(node: Node, lock: Arc<Lock>, is_clean: IsClean) -> io::Result<()> {
    let Ok(mut is_run_clean) = timeout(node.failover().lease(), is_clean.lock()).await else {
        return Err(io::Error::other("the last run of failover.command has not ended yet"));
    };
    tracing::info!("starting failover.command");
    let spec = ProgramSpec { lease: node.failover().lease(), ..program_spec(node.config()) };
    let report = |text: &str| report_stop_failure(&node, text);
    let mut program = Supervised::start(&spec, Some(&lock), &report)?;
    let result = match supervise(&node, &lock, &spec, &mut program).await {
        Ok(Ending::StopFailed) => {
            let finish = async move {
                let result = program.finish(ProgramOrder::Stop).await;
                *is_run_clean = program.is_clean();
                // From now on, the stop command is repeated.
                drop(is_run_clean);
                result
            };
            return tokio::join!(finish, keep_role(&node, &lock, until_clean(&is_clean))).0;
        }
        Ok(Ending::Stopped) => Ok(()),
        Err(error) => Err(error),
    };
    *is_run_clean = program.is_clean();
    if result.is_err() {
        // The report can end the role, and an error that is returned after that counts as an interruption. So this
        // read comes first.
        let is_in_maintenance = are_recoveries_paused(&node).await;
        report_program_failure(&node, lock.token());
        if is_in_maintenance {
            wait_out_maintenance(&node, &lock).await;
        }
    }
    result
}

/// How a program has ended that did not fail by itself.
enum Ending {
    Stopped,
    /// It had to stop, but the stop command has failed, or some of its processes remain.
    StopFailed,
}

async fn supervise(
    node: &Node,
    lock: &Lock,
    spec: &ProgramSpec,
    program: &mut Supervised<'_>,
) -> io::Result<Ending> {
    let has_failed_check = async {
        tokio::select! {
            biased;
            () = lock.ends() => false,
            () = check_fails(node) => true,
        }
    };
    match program.until(ProgramOrder::Run, has_failed_check).await? {
        None => program.failure().map_or(Ok(Ending::Stopped), Err),
        Some(true) => {
            tracing::warn!("stopping failover.command, because its check has failed");
            program.finish(ProgramOrder::Abort).await?;
            Err(io::Error::other("the check of failover.command failed"))
        }
        Some(false) => {
            tracing::info!("stopping failover.command");
            program.until(ProgramOrder::Run, sleep(DRAIN)).await?;
            // The last step comes a quarter of the lease after the timeout, and the handover ends a whole lease after it.
            program.until(ProgramOrder::Stop, sleep(spec.stop_timeout + spec.lease / 2)).await?;
            Ok(if program.is_clean() { Ending::Stopped } else { Ending::StopFailed })
        }
    }
}

/// Returns once the stop command has succeeded.
async fn until_clean(is_clean: &IsClean) {
    while !*is_clean.lock().await {
        sleep(CHECK_EVERY).await;
    }
}

/// Returns once a check of the program is unhealthy while recoveries aren't paused.
async fn check_fails(node: &Node) {
    while !node.health().is_primary_unhealthy() || are_recoveries_paused(node).await {
        sleep(CHECK_EVERY).await;
    }
}

/// Keeps the role while recoveries are paused, because this node would regain it and restart the program.
async fn wait_out_maintenance(node: &Node, lock: &Lock) {
    tracing::warn!("failover.command has exited, and stays stopped until `quoratectl resume`");
    while are_recoveries_paused(node).await {
        if timeout(CHECK_EVERY, lock.ends()).await.is_ok() {
            return;
        }
    }
}

async fn are_recoveries_paused(node: &Node) -> bool {
    node.failover().status().await.is_ok_and(|status| status.are_recoveries_paused)
}

const REPEAT_STOP_EVERY: Duration = Duration::from_secs(3);

const CHECK_EVERY: Duration = Duration::from_millis(250);

/// The time between the first 503 of `/primary` and the stop, in which a load balancer stops sending requests.
const DRAIN: Duration = Duration::from_millis(500);
