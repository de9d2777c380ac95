//! Ephemeral nodes: every instance has a new name, a new address and an empty disk.
//!
//! Such a node announces itself with gossip tags. The leader derives the voter set from them, and
//! [`Lifecycle`] takes the node itself from its start to its removal. A [`Survey`] decides whether it may create a
//! cluster, or recover one.

mod lifecycle;
pub(crate) mod operator_advice;
mod survey;

use std::time::Duration;

use quorate_core::millis;
use quorate_membership::Tags;

pub(crate) use self::lifecycle::Lifecycle;
pub use self::operator_advice::Remedy;
pub use self::survey::{LEADERLESS_MIN, Report, Response, Survey};

/// The tag of an ephemeral node: after how many milliseconds without contact it may be replaced.
const EPHEMERAL: &str = "ephemeral";

/// The tag of an ephemeral node that is shutting down, with its [`LeavePhase`].
pub(crate) const LEAVING: &str = "leaving";

/// Makes the node with these tags ephemeral. The leader replaces it when it has been unreachable for `replace_after`.
pub fn make_ephemeral(tags: &mut Tags, replace_after: Duration) {
    tags.extra.insert(EPHEMERAL.to_owned(), millis(replace_after).to_string());
}

/// Whether the node with these tags is ephemeral.
#[must_use]
pub fn is_ephemeral(tags: &Tags) -> bool {
    tags.extra.contains_key(EPHEMERAL)
}

pub(crate) fn replace_after(tags: &Tags) -> Option<Duration> {
    tags.extra.get(EPHEMERAL)?.parse().ok().map(Duration::from_millis)
}

pub(crate) fn is_leaving(tags: &Tags) -> bool {
    tags.extra.contains_key(LEAVING)
}

/// How far an ephemeral node has come in its shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeavePhase {
    /// The node gives up its vote, and keeps serving requests.
    Draining,
    /// The node has finished its work, and asks for its removal. Send [`Stop`](crate::NodeInput::Stop) once it
    /// [has left](crate::NodeMachine::has_left).
    Drained,
}

impl LeavePhase {
    pub(crate) const fn tag(self) -> &'static str {
        match self {
            Self::Draining => "draining",
            Self::Drained => "drained",
        }
    }
}
