//! The parts of a node that need `quorate-tokio`.

use quorate_tokio::WithPermit;

use crate::effect::NodeInput;

impl From<WithPermit<Self>> for NodeInput {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}
