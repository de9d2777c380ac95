//! [`Role`]: tells the loop that runs the primary's work how long this node has the role.

use quorate_core::{BootClock, Clock as _, Instant, mutant};
use quorate_lock::reached;
use tokio::sync::watch;

/// The state of the role. Unlike a guard, a receiver of it doesn't keep the role alive. Its channel closes when the role
/// is lost or given up.
#[derive(Debug, Clone, Copy)]
pub(super) struct Role {
    /// The end of the lease.
    pub(super) until: Instant,
    /// Whether the work was told to finish or to stop.
    pub(super) is_ending: bool,
}

impl Role {
    /// Whether the role is ending for another reason than the work itself.
    pub(super) fn is_taken_away(&self) -> bool {
        self.is_ending || self.until <= BootClock.now()
    }
}

/// Runs `work`, but drops it if the role is lost or given up first.
pub(super) async fn while_primary<W: Future>(
    role: &watch::Receiver<Role>,
    work: W,
) -> Option<W::Output> {
    let mut closing = role.clone();
    let ended = async {
        tokio::select! {
            biased;
            // After a pause of the process, this task may run before the agent has noticed the loss.
            () = reached(role.clone(), |role| role.until) => {}
            _ = closing.wait_for(|_| false) => {}
        }
    };
    tokio::select! {
        biased;
        () = ended, if !mutant!("program-outlives-role") => None,
        output = work => Some(output),
    }
}
