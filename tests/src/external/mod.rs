//! Programs of other projects that the tests start: database servers, Kubernetes and Chromium.

pub(crate) mod browser;
pub(crate) mod postgres;
pub(crate) mod proxy;
pub(crate) mod server;
pub(crate) mod stores;
