//! Routes for orchestrators, monitoring systems and operators: probes, health checks, metrics and events.
//! None of them changes anything.

pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod probes;
