//! [`Legacy`]: a wrapper that forwards the deprecated methods of `Link` instead of `pools`.

use std::time::Duration;

use quorate_core::{Asked, BoxFuture};
use quorate_dist_state::running::Link;

use crate::support::forward::forward;

#[derive(Debug, Clone)]
pub(crate) struct Legacy<L> {
    pub(crate) link: L,
}

impl<L: Link> Link for Legacy<L> {
    forward!(types, write, read, take_lock, watch, changed, seen, spawn, node_here);
    forward!(fn is_healthy() -> bool);
    forward!(fn drain_grace() -> Duration);
    forward!(fn begin_stop());
    forward!(fn is_stopping() -> bool);
    forward!(fn stopping() -> BoxFuture<'_, ()>);
    forward!(fn delay_stop(max: Duration) -> Box<dyn Send>);
    forward!(fn stop() -> Asked<'_, ()>);
    forward!(fn has_stopped() -> bool);
    forward!(fn stopped() -> Asked<'_, ()>);
}
