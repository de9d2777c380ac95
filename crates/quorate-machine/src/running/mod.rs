//! The parts of a node that need `quorate-tokio`.

pub(crate) mod dry_runs;

use quorate_tokio::WithPermit;

use crate::effect::NodeInput;

impl From<WithPermit<Self>> for NodeInput {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}
