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
use crate::effect::NodeInput;

/// The tag of an ephemeral node: after how many milliseconds without contact it may be replaced.
const EPHEMERAL: &str = "ephemeral";

/// The tag of an ephemeral node that is shutting down: [`DRAINING`], and then [`DRAINED`].
const LEAVING: &str = "leaving";
const DRAINING: &str = "draining";
const DRAINED: &str = "drained";

/// Not a tag, but the order to create a cluster. [`NodeInput`] is exhaustive, so it cannot get a variant for that.
const CREATE: &str = "\0create";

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

/// The inputs of an ephemeral node. Other nodes ignore them.
impl NodeInput {
    /// Creates an empty cluster with this node as its only member, unless gossip knows a node with data. Its log index
    /// and revision start at the Unix time `since_1970` in microseconds, above those of all earlier clusters.
    #[must_use]
    pub fn create_cluster(since_1970: Duration) -> Self {
        Self::Tag { name: CREATE.to_owned(), value: Some(since_1970.as_micros().to_string()) }
    }

    /// The node begins to shut down. It gives up its vote, and keeps serving requests.
    #[must_use]
    pub fn draining() -> Self {
        Self::Tag { name: LEAVING.to_owned(), value: Some(DRAINING.to_owned()) }
    }

    /// The node has finished its work, and asks for its removal. Send [`Stop`](Self::Stop) once it
    /// [has left](crate::NodeMachine::has_left).
    #[must_use]
    pub fn drained() -> Self {
        Self::Tag { name: LEAVING.to_owned(), value: Some(DRAINED.to_owned()) }
    }
}
