//! The link to the event loop of `quorate-tokio`.

use quorate_tokio::WithPermit;

use crate::NodeInput;

impl From<WithPermit<Self>> for NodeInput {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}
