//! [`LongCounts`]: runs the counts of many keys outside of the node's loop.

use std::sync::Arc;
use std::time::Duration;

use quorate_machine::{Effect, LongCount};
use quorate_tokio::blocking;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::effects::{reply, send};
use crate::runtime::inner::Inner;

/// How long a count waits for its turn before it is refused. That also bounds the old states that waiting counts keep
/// in memory.
const TURN_WITHIN: Duration = Duration::from_secs(4);

/// Counts run one at a time, so that they take at most one core from the node.
#[derive(Default)]
pub(super) struct LongCounts {
    turn: Arc<Mutex<()>>,
}

impl LongCounts {
    pub(super) fn start(&self, count: LongCount, inner: Arc<Inner>) {
        let turn = Arc::clone(&self.turn);
        tokio::spawn(async move {
            let response = match timeout(TURN_WITHIN, turn.lock()).await {
                Ok(_turn) => blocking(|| count.run()).await,
                Err(_) => Ok(count.refuse()),
            };
            match response {
                Ok(Effect::Reply { id, answer }) => reply(&inner, id, answer),
                Ok(Effect::Send { to, lane, message }) => send(&inner, &to, lane, &message),
                Ok(effect) => unreachable!("a count has no effect but its response: {effect:?}"),
                // The runtime is shutting down, which ends all calls.
                Err(_) => {}
            }
        });
    }
}
