//! Tells the other nodes while this one is still copying multi-master data, so that they don't rely on it.

use std::sync::Arc;
use std::time::Duration;

use quorate_machine::NodeInput;
use quorate_machine::internal::COPYING;

use crate::runtime::inner::Inner;

/// Keeps the tag [`COPYING`] up to date for as long as the node has multi-master data open.
pub(crate) fn spawn(inner: &Arc<Inner>) {
    if inner.merged.get().is_some() {
        inner.tasks.spawn("publishing its multi-master progress", publish(Arc::clone(inner)));
    }
}

async fn publish(inner: Arc<Inner>) {
    let tag = |writes: Option<u64>| NodeInput::Tag {
        name: COPYING.to_owned(),
        value: writes.as_ref().map(u64::to_string),
    };
    let mut published = None;
    while let Some(writes) = inner.merged.get().map(|data| data.merged().left_to_copy()) {
        if writes != published {
            inner.send(tag(writes)).await;
            published = writes;
        }
        if tokio::time::timeout(CHECK_EVERY, inner.stop.ended().wait()).await.is_ok() {
            return;
        }
    }
    if published.is_some() {
        inner.send(tag(None)).await;
    }
}

/// As often as the autopilot checks the members.
const CHECK_EVERY: Duration = Duration::from_millis(200);
