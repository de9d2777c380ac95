//! [`Responder`]: what the checks and error responses need to know about their server.

use quorate::Config;

use super::meta::Meta;
use crate::memory_budget::MemoryBudget;

/// The API of a node, or that of the jobs in another store.
pub(crate) trait Responder: Send + Sync {
    fn config(&self) -> &Config;

    /// The `meta` of a response.
    fn meta(&self) -> Meta;

    fn memory(&self) -> &MemoryBudget;
}
