//! [`Host`]: the quorate node around an agent.

use std::time::Duration;

use quorate_core::{BoxFuture, FencingToken};

use crate::fitness::Assessment;

/// Connects an agent to the health checks of its node. No method may block.
pub trait Host: Send + 'static {
    /// The node's health right now. The agent asks before each step, because a copy could miss a check that was just added.
    fn assess(&self, lease: Duration, has_other_primary: bool) -> Assessment;

    /// Runs the critical checks again.
    fn recheck(&self) -> BoxFuture<'static, ()>;

    /// Tells the checks in which epoch the program acts as primary, if it does, and whether an operator has paused recoveries.
    fn follow(&mut self, epoch: Option<FencingToken>, are_recoveries_paused: bool);

    /// How long the program may take to finish, if not [`HANDOVER`](crate::HANDOVER).
    fn handover(&self, _lease: Duration) -> Option<Duration> {
        None
    }
}
