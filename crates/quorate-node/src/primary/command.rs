//! Runs `failover.command` while this node is the primary.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate::{Lock, Node};
use quorate_core::{BootClock, Clock as _, Instant};
use tokio::time::{sleep, timeout};

use super::processes::Processes;

pub(super) async fn run_while_primary(node: &Node, command: &str) {
    let work = |lock| {
        // A task keeps the guard until the processes have exited, whereas this future is dropped with the role.
        let run = tokio::spawn(run(node.clone(), command.to_owned(), lock));
        async { Ok(run.await??) }
    };
    if let Err(error) = node.failover().try_run(work).await {
        tracing::error!(%error, "failover is not running");
    }
}

/// Runs the command for one epoch. It is an error if the command exits before the role ends.
async fn run(node: Node, command: String, lock: Arc<Lock>) -> io::Result<()> {
    // The next primary can begin a third of the lease after the loss. The other half of that is for the kill.
    let grace = node.failover().lease() / 6;
    let Some(until) = held_until(&lock) else { return Ok(()) };
    tracing::info!(command, "starting failover.command");
    let processes = Processes::start(&command, &lock.token().to_string(), until + grace)?;
    let mut run = Run { lock, processes, grace };

    let Some(is_unhealthy) = run.until(role_ends(&node, &run.lock.clone())).await? else {
        let error = run.unexpected_exit();
        drop(run.processes);
        wait_out_maintenance(&node, &run.lock).await;
        return Err(error);
    };
    tracing::info!("stopping failover.command");
    run.stop(is_unhealthy).await
}

/// Waits for the end of the role, and returns whether a check had found the program unhealthy by then.
async fn role_ends(node: &Node, lock: &Lock) -> bool {
    let health = node.health();
    let mut changes = health.changes();
    let mut is_unhealthy = false;
    loop {
        // These checks are removed just after the role ends, so read them first.
        let fails = health.is_primary_unhealthy();
        let next_change = async {
            is_unhealthy = fails;
            changes.changed().await
        };
        tokio::select! {
            biased;
            () = lock.ends() => return is_unhealthy,
            _ = next_change => {}
        }
    }
}

/// Keeps the role while recoveries are paused, because this node would regain it and restart the program.
async fn wait_out_maintenance(node: &Node, lock: &Lock) {
    let is_paused =
        async || node.failover().status().await.is_ok_and(|it| it.are_recoveries_paused);
    if is_paused().await {
        tracing::warn!("failover.command has exited, and stays stopped until `quoratectl resume`");
    }
    while is_paused().await {
        if timeout(node.failover().lease() / 3, lock.ends()).await.is_ok() {
            return;
        }
    }
}

struct Run {
    // Dropped before the guard, which gives up the role.
    processes: Processes,
    lock: Arc<Lock>,
    /// The time between SIGTERM and SIGKILL for a program that must stop at once.
    grace: Duration,
}

impl Run {
    /// Lets the processes run until `event`. Returns `None` if they exit first.
    async fn until<T>(&mut self, event: impl Future<Output = T>) -> io::Result<Option<T>> {
        tokio::pin!(event);
        while !self.processes.have_exited()? {
            if let Some(until) = held_until(&self.lock) {
                self.processes.extend(until + self.grace);
            }
            if let Ok(output) = timeout(POLL, &mut event).await {
                return Ok(Some(output));
            }
        }
        Ok(None)
    }

    /// A working program may finish for as long as the role lasts. An unhealthy one probably hangs.
    async fn stop(mut self, is_unhealthy: bool) -> io::Result<()> {
        let lock = Arc::clone(&self.lock);
        if is_unhealthy {
            self.processes.terminate();
        } else {
            self.until(timeout(DRAIN, lock.lost())).await?;
            self.processes.terminate();
            self.until(lock.lost()).await?;
        }
        if self.until(sleep(self.grace)).await?.is_some() {
            tracing::warn!("failover.command has not exited after SIGTERM, and is killed");
            self.processes.kill();
            self.until(lock.lost()).await?;
            // The lock outlasts the role. Releasing it now could start the next program before this one is gone.
            self.until(sleep(self.grace)).await?;
        }
        Ok(())
    }

    fn unexpected_exit(&self) -> io::Error {
        io::Error::other(match self.processes.exit_code() {
            Some(0) => {
                "failover.command exited with code 0; if nobody stopped it, keep it in the foreground".to_owned()
            }
            Some(code) => format!("failover.command exited with code {code}"),
            None => "the supervisor of failover.command was killed".to_owned(),
        })
    }
}

/// When the role is lost unless it is extended; `None` if it is lost already.
fn held_until(lock: &Lock) -> Option<Instant> {
    // In this order, a pause of the process can only make the result earlier.
    let now = BootClock.now();
    let left = lock.until().saturating_duration_since(tokio::time::Instant::now());
    (!left.is_zero()).then(|| now + left)
}

/// How often the supervisor is checked and told the deadline.
const POLL: Duration = Duration::from_millis(20);

/// The time between the first 503 of `/primary` and SIGTERM, in which a load balancer stops sending requests.
const DRAIN: Duration = Duration::from_millis(500);
