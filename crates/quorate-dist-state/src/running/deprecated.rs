//! Superseded calls, so that programs written for them keep working.
#![allow(deprecated)]

use std::time::Duration;

use quorate_core::{Asked, BoxFuture};
use quorate_kv::{Failure, IntoKey, NotDone, Query, ReadLevel, Seen};

use super::State;
use super::lifecycle::{LifecycleHooks, NoHooks};
use super::link::Link;
use super::shutdown_steps::ShutdownSteps;

#[doc(hidden)]
impl<L: Link> State<L> {
    /// Watches all keys that begin with `prefix`: every change that is committed after this call began. To
    /// follow keys from their current values on, begin the watch first, then read them.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Behind`](Failure::Behind) on a witness, which never sees a change.
    #[deprecated(note = "use `Collection::watch`, or `changes` with the revision of a `list`")]
    pub async fn watch<M>(&self, prefix: impl IntoKey<M> + Send) -> Result<L::Watch, L::ReadError> {
        if !self.link.sees_changes() {
            return Err(NotDone::Failed(Failure::Behind).into());
        }
        let (_, seen) = self.read_at(Query::Revision, ReadLevel::Linearizable).await?;
        Ok(self.watch_since(prefix, seen))
    }

    /// Watches all keys that begin with `prefix`, from the first change after `seen`. `seen` is a revision, or
    /// the position that a watch returned at any node.
    #[deprecated(note = "use `changes`, which also reports errors")]
    pub fn watch_since<M>(&self, prefix: impl IntoKey<M>, seen: impl Into<Seen>) -> L::Watch {
        self.link.watch(prefix.into_key(), seen.into())
    }
}

/// The hooks of a link that may override the deprecated methods of [`Link`]. If it doesn't, their defaults lead to the
/// hooks in its pools.
pub(super) struct LinkHooks<L>(pub(super) L);

impl<L: Link> LifecycleHooks for LinkHooks<L> {
    fn is_healthy(&self) -> bool {
        self.0.is_healthy()
    }

    fn claim_drain_grace(&self) -> Duration {
        self.0.drain_grace()
    }

    fn stop_signal(&self) -> std::io::Result<BoxFuture<'static, ()>> {
        self.0.stop_signal()
    }

    fn begin_stop(&self) {
        self.0.begin_stop();
    }

    fn is_stopping(&self) -> bool {
        self.0.is_stopping()
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        self.0.stopping()
    }

    fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        self.0.delay_stop(max)
    }

    fn leave_timeout(&self) -> Duration {
        self.0.leave_timeout()
    }

    fn stop<'a>(&'a self, steps: &'a ShutdownSteps) -> Asked<'a, ()> {
        let stopping = self.0.stop();
        Box::pin(async {
            let stopped = stopping.await;
            // A link without pools can't take these steps itself.
            steps.begin_stop();
            steps.close().await;
            stopped
        })
    }

    fn has_stopped(&self) -> bool {
        self.0.has_stopped()
    }

    fn stopped(&self) -> Asked<'_, ()> {
        self.0.stopped()
    }
}

/// The hooks in the pools of `link`.
pub(super) fn hooks_of(link: &impl Link) -> &dyn LifecycleHooks {
    match link.pools() {
        Some(pools) => pools.lifecycle().hooks(),
        None => &NoHooks,
    }
}
