//! Superseded calls, so that programs written for them keep working.
#![allow(deprecated)]

use std::time::Duration;

use quorate_core::{Asked, BoxFuture};

use super::lifecycle::{LifecycleHooks, NoHooks};
use super::link::Link;
use super::shutdown_steps::ShutdownSteps;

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
