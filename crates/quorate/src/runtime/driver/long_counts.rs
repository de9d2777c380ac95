//! [`LongCounts`]: runs the counts of many keys outside of the node's loop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_machine::{Effect, LongCount};
use quorate_tokio::blocking;
use tokio::time::timeout;

use super::effects::{reply, send};
use crate::runtime::inner::Inner;

/// How long a count waits for its turn before it is refused. That also bounds the old states that waiting counts keep
/// in memory.
const TURN_WITHIN: Duration = Duration::from_secs(4);

/// Counts run one at a time, so that they take at most one core from the node. Those that wait for the same prefix share
/// a run.
#[derive(Default)]
pub(super) struct LongCounts(Arc<Queue>);

#[derive(Default)]
struct Queue {
    turn: tokio::sync::Mutex<()>,
    /// Each has a task that waits for the turn.
    waiting: Mutex<BTreeMap<Subject, LongCount>>,
}

type Subject = (Bytes, bool);

impl LongCounts {
    pub(super) fn start(&self, count: LongCount, inner: Arc<Inner>) {
        let subject = count.subject();
        let mut waiting = self.0.waiting.lock();
        if let Some(earlier) = waiting.get_mut(&subject) {
            return earlier.join(count);
        }
        waiting.insert(subject.clone(), count);
        drop(waiting);
        tokio::spawn(Arc::clone(&self.0).serve(subject, inner));
    }
}

impl Queue {
    async fn serve(self: Arc<Self>, subject: Subject, inner: Arc<Inner>) {
        let turn = timeout(TURN_WITHIN, self.turn.lock()).await;
        let count = self.waiting.lock().remove(&subject).expect("only this task removes it");
        let responses = match turn {
            // It fails if the runtime is shutting down, which ends all calls.
            Ok(_turn) => blocking(|| count.run()).await.unwrap_or_default(),
            Err(_) => count.refuse(),
        };
        for response in responses {
            match response {
                Effect::Reply { id, answer } => reply(&inner, id, answer),
                Effect::Send { to, lane, message } => send(&inner, &to, lane, &message),
                effect => unreachable!("a count has no effect but its responses: {effect:?}"),
            }
        }
    }
}
