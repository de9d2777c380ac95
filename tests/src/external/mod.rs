//! Programs of other projects that the tests start: database servers, Kubernetes and Chromium.

pub(crate) mod browser;
pub(crate) mod postgres;
pub(crate) mod server;
pub(crate) mod slow_proxy;
pub(crate) mod stores;
